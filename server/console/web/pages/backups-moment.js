// One moment to go back to: what was changed around it and by whom, and the commands that go back.
import { html, useEffect, useState } from '../lib/html.js';
import { call, may } from '../lib/api.js';
import { every } from '../lib/data.js';
import { addressOf, Long } from '../lib/list.js';
import { Command, Empty, Problem, Table } from '../lib/ui.js';
import { clock, command, plain } from '../lib/words.js';
import { lanes } from './backups-band.js';

/**
 * A Point is a time; more exactly an index or a label. `around` is where its changes were looked for, `before` the change in front
 * of which it is.
 * @typedef {{at: number, index?: number, label?: string, timeline?: string, around?: number, before?: string}} Point
 */

/** Moment @param {{of: Point, pitr: API.PITR, pick: (p: Point) => void, reload: () => unknown}} props */
export function Moment({ of, pitr, pick, reload }) {
	return html`<section class="columns">
		<div><h2>Changes around ${clock(of.around ?? of.at)}</h2>${may('pitr.timeline') && html`<${Changes} around=${of.around ?? of.at} archived=${of.around !== undefined || restorableOn(of, pitr).length > 0} pick=${pick} />`}</div>
		<div><h2>Go back to it</h2><${Way} of=${of} pitr=${pitr} pick=${pick} reload=${reload} /></div>
	</section>`;
}

/** seconds is a time as commands take it. @param {number} at */
const seconds = (at) => new Date(at).toISOString().replace(/\.\d+/, '');

/** Changes are read from the archive: again when that has come to have the moment. */
function Changes({ around, archived, pick }) {
	const [window, setWindow] = useState('1m');
	const [state, set] = useState({ items: null, error: null });
	const ask = async (/** @type {AbortSignal} */ signal) => {
		set({ items: null, error: null });
		try {
			const { items } = await call('POST', '/v1/pitr/timeline', { body: { around: new Date(around).toISOString(), window }, signal });
			set({ items, error: null });
		} catch (error) {
			if (!signal?.aborted) set({ items: null, error });
		}
	};
	useEffect(() => {
		const asking = new AbortController();
		ask(asking.signal);
		return () => asking.abort();
	}, [around, window, archived]);
	const { items, error } = state;
	return html`<label>Up to <select value=${window} onChange=${(e) => setWindow(e.target.value)}>
			${[['1m', 'a minute'], ['10m', '10 minutes'], ['1h', 'an hour'], ['12h', '12 hours']].map(([value, text]) => html`<option value=${value}>${text}</option>`)}
		</select> before and after it</label>
		${error && html`<${Problem} error=${error} retry=${() => ask(undefined)} />`}
		${items?.length === 0 && html`<${Empty}>Nobody changed anything then, as far as it is archived. Look further, or pick another moment.<//>`}
		${items?.length > 0 && html`<${Long} key=${around + window} items=${items}>${(some) => html`<${Table} label="Changes" items=${some} id=${(c) => c.timeline + c.index + c.name} columns=${[
			{ title: 'When', cell: (c) => html`<time>${clock(c.at)}</time>` },
			{ title: 'What', cell: (c) => plain(inWords(c.name)) },
			{ title: 'Who', cell: (c) => plain(c.by?.replace(/^mcpraft#/, '') ?? '–') },
			{ title: 'Go back', cell: (c) => html`<button type="button" aria-label="To before it: change ${c.index}" onClick=${() => pick({ at: Date.parse(c.at), index: c.index - 1, timeline: c.timeline, around, before: inWords(c.name) })}>To before it</button>` },
		]} />`}<//>
		${may('audit.read') && html`<p class="aside"><a href=${addressOf('audit', { since: seconds(Date.parse(items[0].at)), until: seconds(Date.parse(items.at(-1).at) + 1000) })}>What the audit log has of them</a></p>`}`}`;
}

/** inWords takes the name of a command apart: "5 CreateSession" is "5 × create session". @param {string} name */
const inWords = (name) => name.replace(/^(\d+) /, '$1 × ').replace(/\b([A-Z][a-z]+)([A-Z][a-z]+)*\b/, (words) => words.replace(/\B[A-Z]/g, (c) => ` ${c}`).toLowerCase());

/** restorableOn are the timelines on which a point can be restored. @param {Point} of @param {API.PITR} pitr */
function restorableOn(of, pitr) {
	if (of.index) return pitr.restorable.filter((s) => (of.timeline ?? s.timeline) === s.timeline && s.first <= of.index && of.index <= s.last).map((s) => s.timeline);
	const whole = (/** @type {{kind: string, from: number, to: number}} */ p) => p.kind === 'whole' && p.from <= of.at && of.at < p.to + 1000; // times are told in whole seconds
	return lanes(pitr, Date.now()).filter((lane) => lane.pieces.some(whole)).map((lane) => lane.timeline);
}

/** Way is how to go back: what the console cannot do, since the nodes are stopped for it. */
function Way({ of, pitr, pick, reload }) {
	const on = restorableOn(of, pitr);
	if (!on.length) return html`<${Nearest} of=${of} pitr=${pitr} pick=${pick} reload=${reload} />`;
	const timelines = new Set(pitr.restorable.map((s) => s.timeline));
	const to = of.label ? ['--to-label', of.label] : of.index ? ['--to-index', String(of.index)] : ['--to-time', seconds(of.at)];
	if (timelines.size > 1 && !of.label) to.push('--timeline', of.timeline ?? on.at(-1));
	const restore = command('mcpraft', 'pitr', 'restore', ...to, '--config', '/etc/mcpraft/mcpraft.yaml');
	return html`<p>The cluster will be as it was ${of.label ? html`at the label <strong>${of.label}</strong>` : html`${of.before && html`before <strong>${plain(of.before)}</strong> `}at <strong>${clock(of.at)}</strong>`}. What was changed since is undone.
			Nothing touches the destination: you can begin again with another moment.</p>
		<ol>
			<li>On every node: stop it, and move its data away. Do not delete it.<${Command} line="systemctl stop mcpraft && mv /var/lib/mcpraft /var/lib/mcpraft.before" /></li>
			<li>On one node: see what will be restored, and what is undone.<${Command} line="${restore} --dry-run" /></li>
			<li>There, do it. You type the name of the cluster, <code>mcpraft</code> compares every digest.<${Command} line=${restore} /></li>
			<li>Start that node, and wait until it is ready. Then start the others: they take everything from it.<${Command} line="systemctl start mcpraft && mcpraft status" /></li>
			<li>Revoke again the tokens that were revoked after that moment.</li>
		</ol>
		<p class="aside">Paths are those of the packages: put yours in their place.</p>`;
}

/** Nearest says why a moment cannot be restored and which ones beside it can. */
function Nearest({ of, pitr, pick, reload }) {
	const ends = (pitr.restorable ?? []).flatMap((s) => [{ at: Date.parse(s.from), index: s.first, timeline: s.timeline }, { at: Date.parse(s.until), index: s.last, timeline: s.timeline }]);
	const before = ends.filter((e) => e.at <= of.at).sort((a, b) => b.at - a.at)[0];
	const after = ends.filter((e) => e.at > of.at).sort((a, b) => a.at - b.at)[0];
	const soon = !after && !pitr.problem && of.at <= Date.now();
	useEffect(() => (soon ? every(3000, reload) : undefined), [soon]);
	return html`<p><strong>This moment cannot be restored${soon ? ' yet: it is archived within seconds' : ''}.</strong></p>
		${(before || after) && html`<p>The nearest that can: ${[before, after].filter(Boolean).map((e) => html`<button type="button" onClick=${() => pick(e)}>${clock(e.at)}</button> `)}</p>`}`;
}
