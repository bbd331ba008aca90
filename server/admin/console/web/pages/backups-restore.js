// The restore-point picker: the changes near a point in time, and the commands that restore it.
import { html, useEffect, useState } from '../lib/html.js';
import { call, can } from '../lib/api.js';
import { every, useLoad } from '../lib/data.js';
import { clock, command, localTime, plain, sentence, userName } from '../lib/format.js';
import { filterHref } from '../lib/route.js';
import { Banner, Card, Code } from '../ui/basics.js';
import { Field, Segments, Select } from '../ui/inputs.js';
import { Empty, Loaded } from '../ui/page.js';
import { Table } from '../ui/table.js';
import { lanes, Timeline } from './backups-timeline.js';

/**
 * A Point is a time, optionally refined by a log index or a label.
 * @typedef {object} Point
 * @property {number} at
 * @property {number} [index]
 * @property {string} [label]
 * @property {string} [timeline]
 * @property {number} [around] the center of the list of changes that the point was selected from
 * @property {string} [before] the change that follows the point
 */
/** @typedef {{point: Point, pitr: API.PITR, onSelect: (point: Point) => void, reload: () => unknown}} Props */

const day = 86_400_000;
const spans = { '1h': day / 24, '1d': day, '7d': 7 * day, All: 0 };

/** @param {string[]} names */
const optionsOf = (names) => names.map((value) => ({ value, label: value }));

/** timestamp formats a time for a command. @param {number} at */
const timestamp = (at) => new Date(at).toISOString().replace(/\.\d+/, '');

/** @param {{pitr: API.PITR, now: number, backups: API.Backup[], labels: API.PITRLabel[], reload: () => unknown}} props */
export function RestorePicker({ pitr, now, backups, labels, reload }) {
	const [point, setPoint] = useState(null);
	const all = lanes(pitr, now);
	const oldest = Math.min(...all.flatMap((lane) => lane.segments.map((s) => s.from)));
	const [span, setSpan] = useState(now - oldest > day ? '1d' : 'All');
	if (!all.length) return html`<${Card} title="Restore points"><${Empty} icon="clock" title="No restore points yet">The first backup is in progress.<//><//>`;
	const marks = [...backups.map((b) => ({ at: Date.parse(b.at), kind: 'backup', name: b.id })), ...labels.map((l) => ({ at: Date.parse(l.at), kind: 'label', name: l.name }))];
	const selectTime = (/** @type {string} */ text) => text && setPoint({ at: new Date(text).getTime() });
	const selectLabel = (/** @type {string} */ name) => {
		const label = labels.find((l) => l.name === name);
		setPoint(label && { at: Date.parse(label.at), index: label.index, timeline: label.timeline, label: name });
	};
	const props = { point, pitr, onSelect: setPoint, reload };
	return html`<${Card} title="Restore points" aside=${html`<${Segments} label="Time range" options=${optionsOf(Object.keys(spans))} value=${span} onChange=${setSpan} />`}><div class="stack pad">
			<${Timeline} lanes=${all} from=${spans[span] ? now - spans[span] : oldest} to=${now} marks=${marks} value=${point?.at ?? now} onChange=${(at) => setPoint({ at })} />
			<div class="filters">
				<${Field} label="Restore to time">${(attributes) => html`<input class="input" ...${attributes} type="datetime-local" step="1" value=${point ? localTime(point.at) : undefined} onChange=${(e) => selectTime(e.target.value)} />`}<//>
				${labels.length > 0 && html`<${Field} label="Restore to label">${(attributes) => html`<${Select} ...${attributes} value=${point?.label ?? ''} onChange=${selectLabel}
					options=${[{ value: '', label: 'None' }, ...labels.map((l) => ({ value: l.name, label: plain(l.name) }))]} />`}<//>`}
			</div>
			${!point && html`<small>Select a point to see the changes near it and the commands that restore it.</small>`}
		</div><//>
		${point && html`<div class=${can('pitr.timeline') ? 'cols even start' : 'stack'}>${can('pitr.timeline') && html`<${Changes} ...${props} />`}
			<${Card} title="Restore this point"><div class="stack pad"><${timelinesOf(point, pitr).length ? Steps : Unavailable} ...${props} /></div><//></div>`}`;
}

/** timelinesOf returns the timelines on which a point is restorable. @param {Point} point @param {API.PITR} pitr */
function timelinesOf(point, pitr) {
	if (point.index) return pitr.restorable.filter((r) => (point.timeline ?? r.timeline) === r.timeline && r.first <= point.index && point.index <= r.last).map((r) => r.timeline);
	const covers = (/** @type {import('./backups-timeline.js').Segment} */ s) => s.kind === 'restorable' && s.from <= point.at && point.at < s.to + 1000; // the API rounds to seconds
	return lanes(pitr, Date.now()).filter((lane) => lane.segments.some(covers)).map((lane) => lane.timeline);
}

/** changeName formats the name of a Raft command: "5 CreateSession" becomes "5 × create session". @param {string} name */
const changeName = (name) => plain(name).replace(/^(\d+) /, '$1 × ').replace(/\b(?:[A-Z][a-z]+)+\b/, (words) => words.replace(/\B[A-Z]/g, ' $&').toLowerCase());

/** Changes reads the archive, and reads it again after the point has been archived. @param {Props} props */
function Changes({ point, pitr, onSelect }) {
	const [window, setWindow] = useState('1m');
	const around = point.around ?? point.at;
	const archived = point.around !== undefined || timelinesOf(point, pitr).length > 0;
	const changes = useLoad(`${around} ${window} ${archived}`, () => call('POST', '/v1/pitr/timeline', { body: { around: new Date(around).toISOString(), window } }));
	const items = changes.data?.items ?? [];
	const windows = ['1m', '10m', '1h', '12h'].map((value) => ({ value, label: `±${value}` }));
	return html`<${Card} title="Changes near ${clock(around)}" aside=${html`<${Segments} label="Time window" options=${windows} value=${window} onChange=${setWindow} />`}
		footer=${items.length > 0 && can('audit.read') && html`<a class="link" href=${filterHref('audit', { since: timestamp(Date.parse(items[0].at)), until: timestamp(Date.parse(items.at(-1).at) + 1000) })}>View audit events</a>`}>
		<${Loaded} of=${changes} what="changes" inCard>${() => (!items.length ? html`<${Empty} title="No archived changes">Widen the time window, or select another point.<//>`
			: html`<${Table} label="Changes" limit=${10} items=${items} id=${(c) => `${c.timeline} ${c.index} ${c.name}`} columns=${[
				{ title: 'Time', cell: (c) => html`<time datetime=${c.at}>${clock(c.at)}</time>` },
				{ title: 'Change', style: 'text', cell: (c) => html`${sentence(changeName(c.name))}<small>${userName(c.by)}</small>` },
				{ title: 'Restore point', style: 'num', cell: (c) => html`<button type="button" class="link" aria-label="Select before change ${c.index}"
					onClick=${() => onSelect({ at: Date.parse(c.at), index: c.index - 1, timeline: c.timeline, around, before: changeName(c.name) })}>Select before</button>` },
			]} />`)}<//>
	<//>`;
}

/** Steps lists the commands of a restore. The console cannot run them, because all nodes must be stopped. @param {Props} props */
function Steps({ point, pitr }) {
	const target = point.label ? ['--to-label', point.label] : point.index ? ['--to-index', String(point.index)] : ['--to-time', timestamp(point.at)];
	if (!point.label && new Set(pitr.restorable.map((r) => r.timeline)).size > 1) target.push('--timeline', point.timeline ?? timelinesOf(point, pitr).at(-1));
	const restore = command('mcpraft', 'pitr', 'restore', ...target, '--config', '/etc/mcpraft/mcpraft.yaml');
	return html`<p>The cluster returns to its state ${point.label ? html`at the label <b>${plain(point.label)}</b>` : html`${point.before && html`before <b>${point.before}</b> `}at <b>${clock(point.at)}</b>`}.
			${' '}All later changes are reverted. A restore does not modify the backups, so you can repeat it with another point.</p>
		<ol class="steps">
			<li>Stop every node and move its data aside. Do not delete the data.<${Code} text="systemctl stop mcpraft && mcpraft offline move-aside --config /etc/mcpraft/mcpraft.yaml" /></li>
			<li>On one node, preview the restore.<${Code} text="${restore} --dry-run" /></li>
			<li>On the same node, run the restore. It prompts for the cluster name and verifies every digest.<${Code} text=${restore} /></li>
			<li>Start this node and wait until it is ready. Then start the other nodes, which copy its state.<${Code} text="systemctl start mcpraft && mcpraft status" /></li>
			<li>Revoke any tokens that were revoked after the restore point.</li>
		</ol>
		<small>The commands use the default paths of the packages.</small>`;
}

/** Unavailable offers the nearest restorable points, and polls while the point is being archived. @param {Props} props */
function Unavailable({ point, pitr, onSelect, reload }) {
	const ends = pitr.restorable.flatMap((r) => [{ at: Date.parse(r.from), index: r.first, timeline: r.timeline }, { at: Date.parse(r.until), index: r.last, timeline: r.timeline }]).sort((a, b) => a.at - b.at);
	const [earlier, later] = [ends.findLast((e) => e.at <= point.at), ends.find((e) => e.at > point.at)];
	const pending = !later && !pitr.problem && point.at <= Date.now();
	useEffect(() => (pending ? every(3000, reload) : undefined), [pending]);
	return html`<${Banner} tone=${pending ? 'info' : 'warn'} title="This point cannot be restored${pending ? ' yet' : ''}.">${pending && 'It is usually archived within seconds.'}<//>
		<div class="row wrap">Nearest restore points: ${[earlier, later].filter(Boolean).map((end) => html`<button type="button" class="btn" onClick=${() => onSelect(end)}>${clock(end.at)}</button>`)}</div>`;
}
