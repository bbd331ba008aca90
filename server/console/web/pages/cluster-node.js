// One node of the cluster: how it is, what its machine gives it, its parts and its newest log lines.
import { html, useState } from '../lib/html.js';
import { may } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { Plot } from '../lib/plot.js';
import { overTime } from '../lib/samples.js';
import { Command, Empty, Facts, Loaded, NodeState, Page, State, Table } from '../lib/ui.js';
import { ago, bytes, clock, command, number, plain, plural } from '../lib/words.js';

/** @param {{name: string, cluster: API.ClusterStatus, actions: (member: API.MemberStatus) => any}} props */
export function Node({ name, cluster, actions }) {
	const member = cluster.members.find((m) => m.node === name && m.state !== 'replaced');
	const status = useData(member && member.state !== 'unreachable' && may('status') ? '/v1/status' : '', { node: name }, 5000);
	if (!member) {
		return html`<${Page} title=${name}><p><a href="#/cluster">All nodes</a></p>
			<${Empty}>The cluster has no node of this name. It may have been removed.<//><//>`;
	}
	if (member.state === 'unreachable') {
		return html`<${Page} title=${name} actions=${actions(member)}>
			<p><a href="#/cluster">All nodes</a></p>
			<p><${NodeState} of=${member} why /></p>
			<p>What it measures and logs is told by the node itself. See on its machine whether it runs, and why not:</p>
			<${Command} line="systemctl status mcpraft; journalctl -u mcpraft -n 50" />
		<//>`;
	}
	return html`<${Page} title=${name} actions=${actions(member)}>
		<p><a href="#/cluster">All nodes</a></p>
		<p><${NodeState} of=${member} why /></p>
		${member.alarms?.length > 0 && html`<ul class="problem">${member.alarms.map((a) => html`<li>${plain(a)}</li>`)}</ul>`}
		${may('status') && html`<${Loaded} of=${status}>${(s) => html`<${About} of=${s} member=${member} />`}<//>`}
		${may('metrics.show') && html`<${Numbers} node=${name} />`}
		${may('workers') && html`<${Parts} node=${name} addr=${member.admin_addr} />`}
		${may('logs.show') && html`<${Log} node=${name} />`}
	<//>`;
}

function About({ of: s, member }) {
	const failing = (s.checks ?? []).filter((c) => !c.ok);
	return html`${failing.length > 0 && html`<ul>${failing.map((c) => html`<li><${State} is="bad">${c.name}:<//> ${plain(c.detail)}</li>`)}</ul>`}
		<${Facts} of=${[
			['Role', `${member.role}${member.voter ? '' : ', no vote'}`],
			['Version', s.version],
			['Started', `${clock(s.started)} (${ago(s.started)})`],
			['Behind by', member.lag === null ? '–' : plural(member.lag, 'change')],
			['Applied up to', number(s.applied_index)],
			['Messages in the last 10 s', number(s.messages_10s)],
			['State on disk', bytes(s.disk_bytes)],
			['Admin port', member.admin_addr],
			['MCP port', s.members?.find((m) => m.node === s.node && m.reachable)?.mcp_addr],
			['Peer port', s.members?.find((m) => m.node === s.node && m.reachable)?.peer_addr],
			['Digest of its state', s.digest && html`<code>${s.digest}</code>`],
		]} />`;
}

function Numbers({ node }) {
	const numbers = useData('/v1/metrics', { node, since: '1h', step: '30s' }, 30_000);
	return html`<h2>The last hour</h2><${Loaded} of=${numbers}>${(all) => {
		/** @type {API.Sample[]} */
		const samples = all.nodes[0]?.samples ?? [];
		if (!samples.length) return html`<${Empty}>${plain(all.nodes[0]?.problem ?? 'It has measured nothing yet.')}<//>`;
		const { times, of } = overTime(samples, (s) => s.system.timestamp, 30);
		const hour = { times, back: 3600 };
		const percent = (n) => number(n, ' %');
		const flow = (n) => (n === undefined || n === null ? '–' : `${bytes(n)}/s`);
		return html`<div class="plots">
			<${Plot} ...${hour} title="Messages a second" series=${[{ label: 'messages', values: of((s) => s.app.messages.rate) }]} />
			<${Plot} ...${hour} title="Changes that wait to be applied" series=${[{ label: 'changes', values: of((s) => Math.max(s.raft.committed_index - s.raft.applied_index, 0)) }]} />
			<${Plot} ...${hour} title="Processor" show=${percent} series=${[{ label: 'in use', values: of((s) => s.system.cpu) }]} />
			<${Plot} ...${hour} title="Memory, of ${bytes(samples.at(-1).system.memory_total)}" show=${percent} series=${[{ label: 'in use', values: of(({ system: s }) => (s.memory_total && s.memory ? (100 * s.memory) / s.memory_total : undefined)) }]} />
			<${Plot} ...${hour} title="Disk, of ${bytes(samples.at(-1).system.disk_total)}" show=${percent} series=${[{ label: 'in use', values: of((s) => s.system.disk) }]} />
			<${Plot} ...${hour} title="Network" show=${flow} series=${[{ label: 'in', values: of((s) => s.system.network?.in) }, { label: 'out', values: of((s) => s.system.network?.out) }]} />
		</div>`;
	}}<//>`;
}

const working = { waiting: 'wait', running: 'good', stopped: 'off', failed: 'bad', stuck: 'bad' };

/** Parts is the supervision tree. It opens by itself if something in it is not as it should be. */
function Parts({ node, addr }) {
	const tree = useData('/v1/workers', { node }, 10_000);
	return html`<h2>Parts</h2><${Loaded} of=${tree}>${(root) => {
		const parts = flat(root, 0);
		const down = parts.filter((p) => working[p.state] === 'bad');
		const restarts = parts.reduce((sum, p) => sum + p.restarts, 0);
		return html`<details open=${down.length > 0}>
			<summary>${plural(parts.length, 'part')}, ${down.length ? `${down.length} not running` : 'all well'}; ${restarts ? plural(restarts, 'restart') : 'none was ever restarted'}</summary>
			<${Table} label="Parts" items=${parts} id=${(p) => p.id} columns=${[
				{ title: 'Part', cell: (p) => html`<span style=${{ paddingLeft: `${p.depth}rem` }}>${p.name}</span>` },
				{ title: 'State', cell: (p) => html`<${State} is=${working[p.state] ?? 'wait'}>${p.state ?? '–'}<//>` },
				{ title: 'Restarts', number: true, cell: (p) => number(p.restarts) },
				{ title: 'Since', cell: (p) => ago(p.since) },
				{ title: 'Last failure', cell: (p) => plain(p.last_failure ?? '–') },
			]} />
			<${Command} line=${command('mcpraft', 'workers', 'tree', '--addr', addr)} />
		</details>`;
	}}<//>`;
}

const flat = (part, depth, above = '') => {
	const id = `${above}/${part.name}`;
	return [{ ...part, depth, id }, ...(part.children ?? []).flatMap((child) => flat(child, depth + 1, id))];
};

const levels = { ERROR: 'bad', WARN: 'wait', INFO: 'good', DEBUG: 'off' };

function Log({ node }) {
	const [level, setLevel] = useState('info');
	const log = useData('/v1/logs', { node, level, limit: 100 }, 5000);
	return html`<h2>Log</h2>
		<label>Lines from <select value=${level} onChange=${(e) => setLevel(e.target.value)}>${['debug', 'info', 'warn', 'error'].map((l) => html`<option>${l}</option>`)}</select> on</label>
		<${Loaded} of=${log}>${({ lines }) => (lines.length ? html`<${Table} label="Log" items=${lines.toReversed()} id=${(l) => String(l.number)} columns=${[
			{ title: 'Time', cell: (l) => html`<time>${clock(l.line.time)}</time>` },
			{ title: 'Level', cell: (l) => html`<${State} is=${levels[l.line.level] ?? 'off'}>${l.line.level.toLowerCase()}<//>` },
			{ title: 'Message', cell: (l) => html`${plain(l.line.msg)} <span class="aside">${more(l.line)}</span>` },
		]} />` : html`<${Empty}>Nothing since the node was started.<//>`)}<//>
		<${Command} line=${command('mcpraft', 'logs', node)} />`;
}

/** more is what a line says besides its message. */
const more = ({ time, level, msg, self, ...rest }) => plain(Object.entries(rest).map(([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`).join('  '));
