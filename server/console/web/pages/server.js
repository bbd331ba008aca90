// One server: how it stands, what it has, and what happened to it.
import { html, useEffect, useState } from '../lib/html.js';
import { may } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { Turn, usePages } from '../lib/list.js';
import { list } from '../lib/mcp.js';
import { Empty, Facts, Loaded, Page, Problem, State, Table } from '../lib/ui.js';
import { columnsOfUse } from '../lib/use.js';
import { ago, bytes, clock, number, plain, plural, summary } from '../lib/words.js';
import { History } from './server-history.js';
import { Review } from './server-review.js';
import { Traffic } from './server-traffic.js';
import { Move, Remove, Standing, stands, Switch, whatNext, where } from './servers-parts.js';

/** @param {{name: string}} props */
export function Server({ name }) {
	const server = useData(`/v1/upstreams/${encodeURIComponent(name)}`, undefined, 5000);
	const u = server.data;
	const gone = async () => void (location.hash = '#/servers');
	return html`<${Page} title=${name} actions=${u && html`<${Move} key=${u.url} of=${u} done=${server.reload} /><${Switch} of=${u} done=${server.reload} /><${Remove} of=${u} done=${gone} />`}>
		<${Loaded} of=${server}>${(u) => html`
			<${Standing} of=${u} />
			${stands(u).is === 'bad' && html`<p>${whatNext(u)}</p>`}
			<${About} of=${u} />
			${may('metrics.show') && html`<${Traffic} name=${name} />`}
			<${Review} of=${u} />
			<${Tools} key=${[u.catalogue?.listed, u.catalogue?.tools, u.catalogue?.held].join()} of=${u} />
			<div class="columns">
				<${Listed} of=${u} member="prompts" title="Prompts" count=${u.catalogue?.prompts} />
				<${Listed} of=${u} member="resources" title="Resources" count=${u.catalogue?.resources} />
				<${Listed} of=${u} member="resourceTemplates" title="Templates of resources" count=${u.catalogue?.templates} />
			</div>
			${u.transport === 'stdio' && html`<${Processes} of=${u} />`}
			<${Pool} name=${name} />
			<${History} of=${u} />`}
		<//>
	<//>`;
}

const sessionModes = { shared: 'shared by all clients', per_principal: 'one for each user', per_session: 'one for each client session', per_call: 'one for each call' };

function About({ of: u }) {
	const c = u.catalogue;
	const facts = [
		u.transport === 'stdio' ? ['Program', plain(u.command)] : ['URL', plain(where(u))],
		...(u.holder ? [['Connections held by', plain(u.holder)]] : []),
		['Revision of MCP', plain(c?.protocol ?? '–')],
		['Is sent', u.credential ? `credential ${u.credential}` : u.secret_ref ? `secret ${u.secret_ref} of the nodes` : 'no credential'],
		['Sessions', sessionModes[u.session_mode || (u.transport === 'stdio' ? 'shared' : 'per_session')] ?? plain(u.session_mode)],
		['What its tools cost a model', c?.tokens ? `about ${plural(c.tokens, 'token')}` : '–'],
		['Changed', clock(u.updated)],
	];
	return html`<${Facts} of=${facts} />`;
}

const unseen = (t) => (t.hidden ? `Clients do not see it: ${plain(t.hidden.by?.subject ?? 'somebody')} hid it ${ago(t.hidden.at)}.` : 'Clients see it when it is approved.');

function Tools({ of: u }) {
	const tools = usePages(may('tools.list') ? '/v1/tools' : '', { server: u.alias }, { ms: 15_000 });
	const { data: numbers } = useData(may('metrics.show') ? '/v1/metrics' : '', { since: '1s' }, 10_000);
	const use = numbers && new Map(numbers.tools.map((t) => [t.name, t]));
	if (!may('tools.list')) return null;
	return html`<h2>Tools</h2><${Loaded} of=${tools}>${({ items }) => (items.length
		? html`<${Table} label="Tools" items=${items} id=${(t) => t.name} columns=${[
			{ title: 'Tool', cell: (t) => html`<span class="name">${t.hidden || t.held ? plain(t.own) : html`<a href="#/servers/${u.alias}/${encodeURIComponent(t.own)}">${plain(t.own)}</a>`}</span>` },
			{ title: 'What it does', cell: (t) => html`<div>${summary(t.description || t.title)}${(t.hidden || t.held) && html`<div><${State} is="off">${unseen(t)}<//></div>`}</div>` },
			...(use ? columnsOfUse((t) => use.get(`${u.alias}__${t.own}`)) : []),
			{ title: 'Tokens', number: true, cell: (t) => number(t.tokens) },
		]} /><${Turn} of=${tools} />`
		: html`<${Empty}>${u.disabled ? 'It is switched off: nobody sees what it has.' : u.catalogue?.listed ? 'It lists no tools that anybody may see.' : 'They are shown when it has answered.'}<//>`)}
	<//>`;
}

/** Listed are the prompts or resources that the user may use, asked of the server over MCP when somebody wants to see them. */
function Listed({ of: u, member, title, count }) {
	const [open, setOpen] = useState(false);
	const [got, set] = useState({ items: null, error: null });
	const load = () => list(u.alias, member).then((items) => set({ items, error: null }), (error) => set({ items: null, error }));
	useEffect(() => void (open && load()), [open]);
	if (!count) return null;
	return html`<details onToggle=${(e) => setOpen(e.target.open)}><summary>${title} (${number(count)})</summary>
		${got.error && html`<${Problem} error=${got.error} retry=${load} />`}
		${got.items && html`<ul>${got.items.slice(0, 500).map((i) => html`<li><code>${plain(i.uri ?? i.uriTemplate ?? i.name)}</code> ${summary(typeof i.description === 'string' ? i.description : i.title)}</li>`)}</ul>`}
		${got.items?.length > 500 && html`<p class="aside">${number(got.items.length - 500)} more are not shown.</p>`}
	</details>`;
}

function doing(p) {
	if (p.problem) return ['bad', p.problem];
	if (p.starting) return ['wait', `starting${p.said ? `: ${p.said}` : ''}`];
	if (p.standby) return ['off', p.ready ? 'stands by, ready' : 'stands by'];
	if (!p.pid) return [p.failures ? 'bad' : 'off', 'does not run'];
	return p.failures ? ['wait', `runs again, after ${plural(p.failures, 'failure')}`] : ['good', 'runs'];
}

function Processes({ of: u }) {
	const running = u.processes ?? [];
	const log = useData(may('upstreams.logs') ? `/v1/upstreams/${u.alias}/logs` : '', { lines: 200 }, 5000);
	return html`<h2>Processes</h2>
		${running.length ? html`<${Table} label="Processes" items=${running} id=${(p) => `${p.node} ${p.slot} ${p.standby}`} columns=${[
			{ title: 'Node', cell: (p) => html`<a href="#/cluster/${encodeURIComponent(p.node)}">${p.node}</a>` },
			{ title: 'State', cell: (p) => html`<${State} is=${doing(p)[0]}>${plain(doing(p)[1])}<//>` },
			{ title: 'Started', cell: (p) => ago(p.since) },
			{ title: 'Restarts', number: true, cell: (p) => number(p.restarts ?? 0) },
			{ title: 'Memory', number: true, cell: (p) => bytes(p.resident_bytes) },
			{ title: 'The one before', cell: (p) => plain(p.last_exit ?? '–') },
		]} />` : html`<${Empty}>None runs: one is started when somebody needs it.<//>`}
		${may('upstreams.logs') && html`<h3>What they have written</h3><${Loaded} of=${log}>${(l) => html`
			${(l.missing ?? []).map((m) => html`<p class="aside">${plain(m.node)}: ${plain(m.problem)}</p>`)}
			${l.lines?.length ? html`<pre tabindex="0" aria-label="Output of its processes">${l.lines.map((line) => `${clock(line.at)} ${line.node} ${plain(line.text)}\n`)}</pre>` : html`<${Empty}>Nothing yet.<//>`}`}
		<//>`}`;
}

/** Pool is how the node that answers stands with the server: each node has a pool of its own. */
function Pool({ name }) {
	const { data } = useData(may('pools.list') ? '/v1/pools' : '', {}, 5000);
	const pool = data?.items.find((p) => p.alias === name);
	return pool && html`<h2>Connections of ${data.node}</h2><${Facts} of=${[
		['Calls now', `${number(pool.in_use)} of ${number(pool.size + pool.max_overflow)}`],
		['Calls that wait for a place', number(pool.waiting)],
		['Calls that got none', number(pool.refused)],
		['Open connections', number(pool.connections ?? pool.processes ?? 0)],
	]} />`;
}
