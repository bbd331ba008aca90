// Backups: what would be lost now, what can be gone back to, and how that is known.
import { html, useState } from '../lib/html.js';
import { call, may } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { Long } from '../lib/list.js';
import { Command, Do, Empty, Facts, Loaded, Page, State, Table } from '../lib/ui.js';
import { ago, bytes, clock, command, plain, span } from '../lib/words.js';
import { Band, lanes, ranges } from './backups-band.js';
import { Moment } from './backups-moment.js';

export default function Backups() {
	const status = useData('/v1/backup/status', undefined, 30_000); // looks into the destination, which may cost
	const backups = useData(may('backups.list') ? '/v1/backups' : '');
	const labels = useData(may('pitr.labels') ? '/v1/pitr/labels' : '', undefined, 60_000);
	const reload = () => Promise.all([status.reload(), backups.reload(), labels.reload()]);
	if (status.error?.code === 'precondition_failed') return html`<${Page} title="Backups"><${NoDestination} /><//>`;
	return html`<${Page} title="Backups" actions=${status.data && html`<${Actions} done=${reload} />`}>
		<${Loaded} of=${status}>${(s) => html`
			<${Health} of=${s} />
			<${Time} pitr=${s.pitr} now=${status.at} backups=${backups.data?.items ?? []} labels=${labels.data?.items ?? []} reload=${reload} />
			<h2>Labels</h2>
			<${Labels} of=${labels} done=${reload} />
			<h2>Backups</h2>
			<${Loaded} of=${backups}>${({ items }) => html`<${List} items=${items.toReversed()} done=${reload} />`}<//>
			<${Command} line="mcpraft backup status" />`}<//>
	<//>`;
}

function NoDestination() {
	return html`<${Empty}>There is no destination for backups. With one, every change is archived within ten seconds, a backup is taken every six hours, and any moment of the last seven days can be gone back to.<//>
		<h2>Name a destination</h2>
		<p>It is a folder, usually of a mounted file server, or an S3 bucket. Put it into the configuration of every node, and start them again one after the other. <code>mcpraft dev</code> takes such a file by <code>--config</code>.</p>
		<pre>backup:
  destination: {type: local, path: /backup}</pre>
		<p>Then see whether everything works there:</p>
		<${Command} line="mcpraft backup test-destination" />
		<p>Until then, a snapshot saves the whole state in a file:</p>
		<${Command} line="mcpraft snapshot save nightly.snapshot" />`;
}

function Health({ of: s }) {
	const lag = s.pitr.lag_seconds;
	const gaps = s.pitr.gaps ?? [];
	const drill = s.drilled;
	return html`<p class="health ${s.pitr.problem || !s.pitr.enabled || gaps.length ? 'bad' : 'good'}">
			${lag > 0 ? `If every node were lost now, the changes of the last ${span(Math.max(1000, lag * 1000))} would be lost.` : 'If every node were lost now, no change would be lost.'}
			${drill ? ` A recovery takes ${drill.took_ms < 1000 ? 'less than a second' : `about ${span(drill.took_ms)}`}, besides copying: it was rehearsed ${ago(drill.at)}.` : ' No recovery was rehearsed yet.'}</p>
		${s.pitr.problem && html`<p class="problem">${plain(s.pitr.problem)}</p>`}
		${gaps.length > 0 && html`<ul>${gaps.map((g) => html`<li><${State} is="bad">Gap:<//> ${plain(g.text)}</li>`)}</ul>`}
		<${Facts} of=${[
			['Destination', plain(s.pitr.destination)],
			['Newest backup', s.pitr.backup_at && `${clock(s.pitr.backup_at)} (${ago(s.pitr.backup_at)})`],
			['Last verified', s.verified && `${clock(s.verified.at)}, ${levels[s.verified.level]}`],
			['Next backup', s.next_backup && clock(s.next_backup)],
			['Next verification', s.next_verify && clock(s.next_verify)],
		]} />`;
}

/** Time is the band with what can be restored, and the moment that was picked on it. */
function Time({ pitr, now, backups, labels, reload }) {
	const [point, pick] = useState(null);
	const all = lanes(pitr, now);
	const oldest = Math.min(...all.flatMap((l) => l.pieces.map((p) => p.from)));
	const [range, setRange] = useState(() => (now - oldest > ranges[1].ms ? ranges[1] : ranges[3]));
	if (!all.length) return html`<${Empty}>Nothing can be restored yet: the first backup is on its way.<//>`;
	const from = range.ms ? now - range.ms : oldest;
	const marks = [...backups.map((b) => ({ at: Date.parse(b.at), kind: 'backup', name: b.id })), ...labels.map((l) => ({ at: Date.parse(l.at), kind: 'label', name: l.name }))];
	const typed = (/** @type {Event} */ e) => {
		const at = new Date(/** @type {HTMLInputElement} */ (e.target).value).getTime();
		if (at) pick({ at });
	};
	return html`<h2>Pick a moment to go back to</h2>
		<div class="filters">
			<label>Show <select value=${range.title} onChange=${(e) => setRange(ranges.find((r) => r.title === e.target.value))}>${ranges.map((r) => html`<option value=${r.title}>${r.ms ? `the last ${r.title}` : r.title}</option>`)}</select></label>
			<label>Moment <input type="datetime-local" step="1" value=${point && local(point.at)} onChange=${typed} /></label>
			${labels.length > 0 && html`<label>Label <select value=${point?.label ?? ''} onChange=${(e) => pick(atLabel(labels.find((l) => l.name === e.target.value)))}>
				<option value="">–</option>${labels.map((l) => html`<option value=${l.name}>${plain(l.name)}</option>`)}</select></label>`}
		</div>
		<${Band} lanes=${all} from=${from} to=${now} marks=${marks} value=${point?.at ?? now} pick=${(at) => pick({ at })} />
		${point && html`<${Moment} of=${point} pitr=${pitr} pick=${pick} reload=${reload} />`}`;
}

const atLabel = (l) => l && { at: Date.parse(l.at), index: l.index, timeline: l.timeline, label: l.name };

/** local is a time as a field of type datetime-local wants it. @param {number} at */
const local = (at) => new Date(at - new Date(at).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);

const levels = { files: 'every byte', decode: 'every byte and record', drill: 'by a rehearsed recovery' };

function Actions({ done }) {
	const [label, setLabel] = useState('');
	const [reason, setReason] = useState('');
	return html`
		${may('pitr.label') && html`<${Do} label="Label this moment…" run=${async () => (await call('POST', '/v1/pitr/labels', { body: { name: label } }), await done())} done="This moment has a name."
			ask=${html`<label>Name to go back to <input value=${label} onInput=${(e) => setLabel(e.target.value)} placeholder="before-upgrade" autocomplete="off" /></label>`}
			command=${command('mcpraft', 'pitr', 'label', label || 'NAME')} />`}
		${may('backups.run') && html`<${Do} label="Back up now…" run=${async () => (await call('POST', '/v1/backups', { body: { reason } }), await done())} done="The backup is complete and checked."
			ask=${html`<label>Reason, kept with it (optional) <input value=${reason} onInput=${(e) => setReason(e.target.value)} autocomplete="off" /></label>`}
			command=${command('mcpraft', 'backup', 'run', ...(reason ? ['--reason', reason] : []))} />`}`;
}

function Labels({ of, done }) {
	return html`<${Loaded} of=${of}>${({ items }) => (items.length ? html`<${Table} label="Labels" items=${items} id=${(l) => l.name} columns=${[
		{ title: 'Name', cell: (l) => plain(l.name) },
		{ title: 'Moment', cell: (l) => html`<time>${clock(l.at)}</time>` },
		{ title: 'By', cell: (l) => plain(l.by ?? '–') },
		{ title: 'Archived', cell: (l) => (l.archived ? 'yes' : 'not yet') },
		...(may('pitr.unlabel') ? [{ title: 'Change', cell: (l) => html`<${Do} label="Forget…" about=${l.name} ask="The name goes, the moment stays."
			run=${async () => (await call('DELETE', `/v1/pitr/labels/${encodeURIComponent(l.name)}`), await done())} done="${l.name} is forgotten." command=${command('mcpraft', 'pitr', 'label', l.name, '--remove')} />` }] : []),
	]} />` : html`<${Empty}>No moment has a name. Give one before an upgrade or a big change.<//>`)}<//>`;
}

function List({ items, done }) {
	if (!items.length) return html`<${Empty}>There is no backup yet.<//>`;
	return html`<${Long} items=${items}>${(some) => html`<${Table} label="Backups" items=${some} id=${(b) => b.id} columns=${[
		{ title: 'State of', cell: (b) => html`<time>${clock(b.at)}</time>` },
		{ title: 'Reason', cell: (b) => plain(b.reason ?? '–') },
		{ title: 'Stored', number: true, cell: (b) => bytes(b.stored_bytes) },
		{ title: 'Encrypted', cell: (b) => (b.cipher === 'none' ? 'no' : 'yes') },
		{ title: 'Verified', cell: (b) => (b.damage ? html`<${State} is="bad">${plain(b.damage)}<//>` : b.checked ? html`<${State} is=${b.checked.problem ? 'bad' : 'good'}>${plain(b.checked.problem || `${levels[b.checked.level]}, ${ago(b.checked.at)}`)}<//>` : 'not yet') },
		{ title: 'Kept', cell: (b) => (b.hold ? `for good: ${plain(b.hold.reason || 'no reason given')}` : 'as the retention says') },
		...(may('backups.verify') ? [{ title: 'Change', cell: (b) => html`<${Verify} of=${b} done=${done} />` }] : []),
	]} />`}<//>`;
}

function Verify({ of, done }) {
	const [level, setLevel] = useState('drill');
	return html`<${Do} label="Verify…" about=${`the backup of ${clock(of.at)}`} run=${async () => (await call('POST', `/v1/backups/${encodeURIComponent(of.id)}/verify`, { body: { level } }), await done())}
		done="The backup is as it should be." command=${command('mcpraft', 'backup', 'verify', of.id, '--level', level)}
		ask=${html`<label>How <select value=${level} onChange=${(e) => setLevel(e.target.value)}>
			<option value="drill">rehearse a recovery</option><option value="decode">read every record</option><option value="files">compare every byte with its checksum</option></select></label>`} />`;
}
