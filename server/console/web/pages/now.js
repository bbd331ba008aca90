// Now: is the cluster well, who uses it, which tool is slow, what to do next.
import { html, useEffect, useState } from '../lib/html.js';
import { get, may, silentSince } from '../lib/api.js';
import { cluster, worded } from '../lib/cluster.js';
import { every } from '../lib/data.js';
import { addressOf } from '../lib/list.js';
import { Plot } from '../lib/plot.js';
import { late, merged, overTime, terms } from '../lib/samples.js';
import { useStore } from '../lib/store.js';
import { Command, Empty, Loaded, NodeState, Page, Table } from '../lib/ui.js';
import { columnsOfUse, errorsOf } from '../lib/use.js';
import { bytes, clock, number, plain, plural, took } from '../lib/words.js';
import { Signals } from './now-signals.js';

const ranges = [{ minutes: 5, step: 5 }, { minutes: 15, step: 5 }, { minutes: 60, step: 30 }];

export default function Now() {
	const status = useStore(cluster);
	const [range, setRange] = useState(ranges[0]);
	const numbers = useNumbers(range);
	const alike = status.error && status.error.code === numbers.error?.code; // one of the two says it
	return html`<${Page} title="Now" actions=${html`<label>Last <select value=${range.minutes} onChange=${(e) => setRange(ranges.find((r) => r.minutes === Number(e.target.value)))}>
		${ranges.map((r) => html`<option value=${r.minutes}>${r.minutes} minutes</option>`)}</select></label>`}>
		<${Loaded} of=${status}>${(now) => html`<${Health} of=${now} at=${status.at} />`}<//>
		${may('metrics.show') && (numbers.data || (status.data && !alike)) && html`<${Loaded} of=${alike ? { ...numbers, error: null } : numbers}>${(all) => html`
			<${Signals} of=${all} />
			<${Plots} of=${all} range=${range} />
			<div class="columns">
				<section><${Tools} of=${all.tools} /></section>
				${all.users && html`<section><h2>Users of the last minute</h2><${Users} of=${all.users} /></section>`}
			</div>`}<//>`}
		${status.data && html`<h2>Nodes</h2><${Nodes} of=${status.data} numbers=${numbers.data?.nodes ?? []} />
			<p class="aside">The same on a terminal:</p><${Command} line="mcpraft top" />`}
	<//>`;
}

/** Health shows the state of the cluster, with a link for each problem. @param {{of: API.ClusterStatus, at: number}} props */
function Health({ of, at }) {
	if (useStore(silentSince)) return html`<p class="health">The cluster's health is unknown. At ${clock(at)}, ${of.problems.length ? `${plural(of.problems.length, 'thing')} needed attention` : 'it was healthy'}.</p>`;
	const starting = (of.upstreams_starting ?? []).map((w) => ` ${worded(w)}.`);
	if (!of.problems.length) return html`<p class="health good"><strong>Cluster healthy.</strong> ${plural(of.members.filter((m) => m.state === 'ready').length, 'node')} ready.${starting}</p>`;
	return html`<section class="health bad"><h2>${plural(of.problems.length, 'thing')} need${of.problems.length === 1 ? 's' : ''} attention</h2>
		<ul>${of.problems.map((p) => html`<li>${worded(p)}. ${wayTo(p, of)}</li>`)}</ul>${starting.length > 0 && html`<p>${starting}</p>`}</section>`;
}

function wayTo(problem, of) {
	const server = of.upstreams_failing?.find((name) => problem.startsWith(`upstream ${name} is `));
	if (server) return html`<a href="#/servers/${encodeURIComponent(server)}">See what happened to it</a>`;
	const node = of.members.find((m) => problem.startsWith(`${m.node} `) || problem.startsWith(`${m.node}:`));
	return node && html`<a href="#/cluster/${encodeURIComponent(node.node)}">See this node</a>`;
}

/**
 * useNumbers keeps the newest numbers of all nodes: the whole range once, then only what is new.
 * @param {{minutes: number, step: number}} range
 * @returns {import('../lib/data.js').Data<API.Numbers & {terms: import('../lib/samples.js').Term[], late: {node: string, from: string}[]}>}
 */
function useNumbers(range) {
	const [state, set] = useState({ data: undefined, error: null, at: 0, reload: null });
	useEffect(() => {
		if (!may('metrics.show')) return;
		let known = { cluster: [], terms: [], late: null };
		let left = false;
		const reload = async () => {
			try {
				const told = await get('/v1/metrics', { since: known.cluster.at(-1)?.timestamp ?? `${range.minutes}m`, step: `${range.step}s` });
				known = { ...told, cluster: merged(known.cluster, told.cluster, range.minutes * 60), terms: terms(known.terms, told.nodes), late: known.late ?? late(told, range.step) };
				if (!left) set({ data: known, error: null, at: Date.now(), reload });
			} catch (error) {
				if (!left) set((old) => ({ ...old, error, reload }));
			}
		};
		reload();
		const end = every(10_000, reload); // two samples at a time: each request costs the node
		return () => ((left = true), end());
	}, [range]);
	return state;
}

function Plots({ of: numbers, range }) {
	const { times, of } = overTime(/** @type {API.AppSample[]} */ (numbers.cluster), (s) => s.timestamp, range.step);
	const all = { times, back: range.minutes * 60, marks: numbers.terms.filter((t) => t.changed && t.at >= times[0]) };
	return html`<div class="plots">
		<${Plot} ...${all} title="Messages per second" series=${[{ label: 'messages', values: of((s) => s.messages.rate) }]} />
		<${Plot} ...${all} title="Latency" show=${took} series=${[{ label: 'p50', values: of((s) => s.p50_ms) }, { label: 'p99', values: of((s) => s.p99_ms) }]} />
		<${Plot} ...${all} title="Errors and denials per second" series=${[
			{ label: 'errors', color: 1, values: of((s) => s.error_rate && Math.max(0, s.error_rate - (s.denial_rate ?? 0))) },
			{ label: 'denied', color: 2, values: of((s) => s.denial_rate) },
		]} />
		<${Plot} ...${all} title="Sessions" series=${[{ label: 'sessions', values: of((s) => s.sessions) }]} />
	</div>
	${numbers.nodes.filter((n) => n.problem).map((n) => html`<p class="aside">What ${n.node} does is missing here: ${plain(n.problem)}.</p>`)}
	${numbers.late.filter((n) => Date.parse(n.from) / 1000 > times[0]).map((n) => html`<p class="aside">What ${n.node} did before it was started, at ${clock(n.from)}, is missing here.</p>`)}`;
}

/** @param {{of: API.ClusterStatus, numbers: API.NodeNumbers[]}} props */
function Nodes({ of, numbers }) {
	const newest = (/** @type {API.MemberStatus} */ m) => numbers.find((n) => n.node === m.node)?.samples.at(-1);
	return html`<${Table} label="Nodes" items=${of.members} id=${(m) => m.node + m.state} columns=${[
		{ title: 'Node', cell: (m) => html`<a href="#/cluster/${encodeURIComponent(m.node)}">${m.node}</a>` },
		{ title: 'State', cell: (m) => html`<${NodeState} of=${m} />` },
		{ title: 'Role', cell: (m) => `${m.role}${m.voter ? '' : ', no vote'}` },
		{ title: 'Version', cell: (m) => m.version ?? '–' },
		{ title: 'Lag', number: true, cell: (m) => number(m.lag) },
		{ title: 'Messages/s', number: true, cell: (m) => number(newest(m)?.app.messages.rate) },
		{ title: 'CPU', number: true, cell: (m) => number(newest(m)?.system.cpu, ' %') },
		{ title: 'Memory', number: true, cell: (m) => bytes(newest(m)?.system.memory) },
		{ title: 'Disk', number: true, cell: (m) => number(newest(m)?.system.disk, ' %') },
	]} />`;
}

const most = 8; // tools and users that are shown

/** @type {{name: string, by: (a: API.UseNumbers, b: API.UseNumbers) => number}[]} */
const orders = [
	{ name: 'the slowest', by: (a, b) => (b.p99_ms ?? 0) - (a.p99_ms ?? 0) },
	{ name: 'the busiest', by: (a, b) => b.calls - a.calls },
	{ name: 'those that fail', by: (a, b) => errorsOf(b) - errorsOf(a) },
];

/** @param {{of: API.UseNumbers[]}} props */
function Tools({ of }) {
	const [order, set] = useState(0);
	const named = (/** @type {API.UseNumbers} */ { name }) => (name === '_other' ? 'all others'
		: may('upstreams.show') ? html`<a href="#/servers/${encodeURIComponent(name.split('__')[0])}">${plain(name)}</a>` : plain(name));
	return html`<div class="heading"><h2>Tools of the last minute</h2>
			${of.length > 1 && html`<label>First <select value=${order} onChange=${(e) => set(Number(e.target.value))}>${orders.map((o, i) => html`<option value=${i}>${o.name}</option>`)}</select></label>`}</div>
		${of.length ? html`<${Table} label="Tools" items=${of.toSorted(orders[order].by).slice(0, most)} id=${(t) => t.name} columns=${[{ title: 'Tool', cell: named }, ...columnsOfUse((t) => t)]} />`
			: html`<${Empty}>None was called.${may('upstreams.list') && html` You can try one on the page of its <a href="#/servers">server</a>.`}<//>`}`;
}

/** @param {{of: API.UseNumbers[]}} props */
function Users({ of }) {
	if (!of.length) return html`<${Empty} command="mcpraft connect claude-code">Nobody has sent a request. This connects a client of yours:<//>`;
	const named = (/** @type {API.UseNumbers} */ { name }) => (name === '_other' ? 'all others'
		: html`<a href=${may('audit.read') ? addressOf('audit', { user: `user:${name}` }) : addressOf('sessions', { user: name })} title=${plain(name)}>${plain(name.slice(name.indexOf('#') + 1))}</a>`);
	return html`<${Table} label="Users" items=${of.slice(0, most)} id=${(u) => u.name} columns=${[
		{ title: 'User', cell: named },
		{ title: 'Requests/min', number: true, cell: (u) => number(u.calls) },
		{ title: 'Errors/min', number: true, cell: (u) => number(errorsOf(u)) },
		{ title: 'Denied/min', number: true, cell: (u) => number(u.denied) },
	]} />`;
}
