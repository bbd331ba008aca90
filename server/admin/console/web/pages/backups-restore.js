// The restore-point picker: the changes near a point in time, and the commands that restore it.
import { html, useEffect, useState } from '../lib/html.js';
import { call, can } from '../lib/api.js';
import { every, useLoad } from '../lib/data.js';
import { clock, localTime, plain, sentence, userName } from '../lib/format.js';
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
 * @property {boolean} [latest]
 * @property {string} [timeline]
 * @property {number} [around] the center of the list of changes that the point was selected from
 * @property {string} [before] the change that follows the point
 */
/** @typedef {{point: Point, pitr: API.PITR, onSelect: (point: Point) => void}} Props */

const day = 86_400_000;
const spans = { '1h': day / 24, '1d': day, '7d': 7 * day, All: 0 };

/** @param {string[]} names */
const optionsOf = (names) => names.map((value) => ({ value, label: value }));

/** timestamp formats a time for a command. @param {number} at */
const timestamp = (at) => new Date(at).toISOString().replace(/\.\d+/, '');

/** @param {{pitr: API.PITR, now: number, backups: API.Backup[], labels: API.PITRLabel[]}} props */
export function RestorePicker({ pitr, now, backups, labels }) {
	const [point, setPoint] = useState(null);
	const [timeline, setTimeline] = useState('');
	const all = lanes(pitr, now);
	const oldest = Math.min(...all.flatMap((lane) => lane.segments.map((s) => s.from)));
	const [span, setSpan] = useState(now - oldest > day ? '1d' : 'All');
	if (!all.length) {
		return html`<${Card} title="Restore points">${pitr.problem ? html`<${Empty} icon="warn" title="The restore points cannot be read">See the problem above.<//>`
			: html`<${Empty} icon="clock" title="No restore points yet">The first restore point appears after the next backup.<//>`}<//>`;
	}
	const marks = [...backups.map((b) => ({ at: Date.parse(b.at), kind: 'backup', name: b.id })), ...labels.map((l) => ({ at: Date.parse(l.at), kind: 'label', name: l.name }))];
	const selectAt = (/** @type {number} */ at) => setPoint({ at, timeline: timeline || undefined });
	const selectTime = (/** @type {string} */ text) => text && selectAt(new Date(text).getTime());
	const selectTimeline = (/** @type {string} */ value) => {
		setTimeline(value);
		setPoint(point && { at: point.at, timeline: value || undefined });
	};
	const selectLabel = (/** @type {string} */ name) => {
		const label = labels.find((l) => l.name === name);
		setPoint(label && { at: Date.parse(label.at), index: label.index, timeline: label.timeline, label: name });
	};
	return html`<${Card} title="Restore points" aside=${html`<${Segments} label="Time range" options=${optionsOf(Object.keys(spans))} value=${span} onChange=${setSpan} />`}><div class="stack pad">
			<${Timeline} lanes=${all} from=${spans[span] ? now - spans[span] : oldest} to=${now} marks=${marks} value=${point?.at ?? now} onChange=${selectAt} />
			<div class="filters">
				<${Field} label="Restore to time">${(attributes) => html`<input class="input" ...${attributes} type="datetime-local" step="1" value=${point ? localTime(point.at) : undefined} onChange=${(e) => selectTime(e.target.value)} />`}<//>
				${all.length > 1 && html`<${Field} label="Timeline">${(attributes) => html`<${Select} ...${attributes} value=${timeline} onChange=${selectTimeline}
					options=${[{ value: '', label: 'Automatic' }, ...optionsOf(all.map((lane) => lane.timeline))]} />`}<//>`}
				${labels.length > 0 && html`<${Field} label="Restore to label">${(attributes) => html`<${Select} ...${attributes} value=${point?.label ?? ''} onChange=${selectLabel}
					options=${[{ value: '', label: 'None' }, ...labels.map((l) => ({ value: l.name, label: plain(l.name) }))]} />`}<//>`}
			</div>
			${!point && html`<small>Select a point to see the changes near it and the commands that restore it.</small>`}
		</div><//>
		${point && html`<${Selected} point=${point} pitr=${pitr} onSelect=${setPoint} />`}`;
}

/** changeName formats the name of a Raft command: "5 CreateSession" becomes "5 × create session", and "PutUpstream upstream crm" becomes "put upstream crm". @param {string} name */
const changeName = (name) => plain(name).replace(/^(\d+) /, '$1 × ').replace(/\b(?:[A-Z][a-z]+)+\b/, (words) => words.replace(/\B[A-Z]/g, ' $&').toLowerCase()).replace(/\b([a-z]+) \1(?= |$)/, '$1');

/** Changes reads the archive, and reads it again after the point has been archived. @param {{point: Point, archived: boolean, onSelect: (point: Point) => void}} props */
function Changes({ point, archived, onSelect }) {
	const [window, setWindow] = useState('1m');
	const around = point.around ?? point.at;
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

/** Selected shows the node's plan for a point, and requests it again until the point is archived. @param {Props} props */
function Selected({ point, pitr, onSelect }) {
	const { at, index, label, latest, timeline } = point;
	const body = { timeline, ...(label ? { label } : index ? { index } : latest ? { latest } : { time: new Date(at).toISOString() }) };
	const plan = useLoad(JSON.stringify(body), () => call('POST', '/v1/pitr/plan', { body }));
	const missing = plan.error?.code === 'not_found';
	useEffect(() => (missing ? every(3000, plan.reload) : undefined), [missing, point]);
	return html`<div class=${can('pitr.timeline') ? 'cols even start' : 'stack'}>
		${can('pitr.timeline') && html`<${Changes} point=${point} archived=${point.around !== undefined || !missing} onSelect=${onSelect} />`}
		<${Card} title="Restore this point"><div class="stack pad">${plan.error
			? html`<${Banner} tone="warn" title="This point cannot be restored.">${sentence(plain(plan.error.message))}<//>
				<div class="row wrap"><button type="button" class="btn" onClick=${() => onSelect({ at: Date.now(), latest: true, timeline: timeline ?? pitr.timeline })}>Select the latest point</button></div>`
			: html`<${Loaded} of=${plan} what="restore point">${() => html`<${Steps} point=${point} plan=${plan.data} />`}<//>`}</div><//>
	</div>`;
}

/** Steps lists the commands of a restore. The console cannot run them, because all nodes must be stopped. @param {{point: Point, plan: API.RestorePoint}} props */
function Steps({ point, plan }) {
	return html`<p>The cluster returns to its state ${point.label ? html`at the label <b>${plain(point.label)}</b>, ` : point.before && html`before <b>${point.before}</b>, `}
			at index <b>${plan.index}</b>, written <b><time datetime=${plan.at}>${clock(Date.parse(plan.at))}</time></b>.
			${' '}Later revocations and the audit log are preserved. A restore does not modify the backups, so you can repeat it with another point.</p>
		<ol class="steps">${plan.steps.map((s) => html`<li>${s.text}<${Code} text=${s.command} /></li>`)}</ol>
		<small>The commands use the default paths of the packages.</small>`;
}
