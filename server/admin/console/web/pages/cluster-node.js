// One node: details, resource usage, components and logs.
import { html } from '../lib/html.js';
import { can } from '../lib/api.js';
import { apiText } from '../lib/cluster.js';
import { useData } from '../lib/data.js';
import { bytes, clock, command, number, plain, plural, sentence } from '../lib/format.js';
import { href, setQuery, useQuery } from '../lib/route.js';
import { timeSeries } from '../lib/samples.js';
import { Menu } from '../ui/actions.js';
import { Badge, Banner, Card, Facts, Tag, Time } from '../ui/basics.js';
import { Segments } from '../ui/inputs.js';
import { Empty, Loaded, Page, Tabs } from '../ui/page.js';
import { Plot, RangePicker, useRange } from '../ui/plot.js';
import { isAbsent, NodeBadge, nodeRole } from '../ui/status.js';
import { Table } from '../ui/table.js';
import { nodeActions } from './cluster-actions.js';
import { memoryPercent, useNodeHistory } from './cluster-history.js';

/** @typedef {{member: API.MemberStatus}} Props */

const sections = [
	{ name: 'overview', title: 'Overview', needs: 'cluster.status', View: Overview },
	{ name: 'components', title: 'Components', needs: 'workers', View: Components },
	{ name: 'logs', title: 'Logs', needs: 'logs.show', View: Logs },
];

/** @param {{name: string, status: API.ClusterStatus}} props */
export function NodePage({ name, status }) {
	const { tab } = useQuery();
	const member = status.members.find((m) => m.node === name && m.state !== 'replaced');
	if (!member) return html`<${Page} title=${name}><${Card}><${Empty} icon="cluster" title="Node not found" actions=${html`<a class="btn" href=${href('cluster')}>View nodes</a>`}>The cluster has no node with this name. It may have been removed.<//><//><//>`;
	const tabs = sections.filter((s) => can(s.needs)).map((s) => ({ ...s, href: `${href('cluster', name)}?tab=${s.name}` }));
	const current = tabs.find((t) => t.name === tab) ?? sections[0];
	const reachable = !isAbsent(member);
	return html`<${Page} title=${name} badge=${html`<${NodeBadge} node=${member} /><${Tag}>${nodeRole(member)}<//>`} description=${member.detail && apiText(member.detail)}
		actions=${html`${reachable && current.name === 'overview' && can('metrics.show') && html`<${RangePicker} />`}<${Menu} name=${name} actions=${nodeActions(member, status)} />`}>
		${member.alarms?.map((alarm) => html`<${Banner} tone="warn" title="Alarm:">${plain(alarm)}<//>`)}
		${reachable ? html`<${Tabs} tabs=${tabs} current=${current.name} /><${current.View} member=${member} />`
			: html`<${Card}><${Empty} icon="bad" tone="bad" title="Cannot reach ${name}" command="systemctl status mcpraft; journalctl -u mcpraft -n 50">Metrics and logs come from the node. Check the process on its host.<//><//>`}
	<//>`;
}

/** @param {Props} props */
const overviewFacts = ({ member }) => [['Role', nodeRole(member)], ['Version', member.version], ['Lag', Number.isFinite(member.lag) ? plural(member.lag, 'entry', 'entries') : '–'], ['Applied index', number(member.applied_index)]];

/** @param {Props} props */
function Overview({ member }) {
	const status = useData(can('status') && '/v1/status', { node: member.node }, 5000);
	/** @type {API.Status | undefined} */
	const s = status.data;
	const self = s?.members?.find((m) => m.node === s.node && m.reachable);
	return html`${s?.checks?.filter((c) => !c.ok).map((c) => html`<${Banner} tone="bad" title="The ${c.name} check failed.">${apiText(c.detail)}<//>`)}
		${status.error && html`<${Loaded} of=${status} what="the node status" />`}
		<div class="cols even">
			<${Card} title="Details"><${Facts} of=${[...overviewFacts({ member }), ['Started', s && html`<${Time} at=${s.started} />`]]} /><//>
			<${Card} title="Network and storage"><${Facts} of=${[
				['Admin address', member.admin_addr],
				['MCP address', self?.mcp_addr],
				['Peer address', self?.peer_addr],
				['Messages', s && `${number(s.messages_10s)} in the last 10 s`],
				['Data size', s && bytes(s.disk_bytes)],
				['State digest', s?.digest && html`<code>${s.digest}</code>`],
			]} /><//>
		</div>
		${can('metrics.show') && html`<${Plots} node=${member.node} />`}`;
}

/** @param {{node: string}} props */
function Plots({ node }) {
	const range = useRange();
	const history = useNodeHistory(range, node);
	return html`<${Loaded} of=${history} what="metrics">${() => {
		const samples = history.data.samples.get(node) ?? [];
		if (!samples.length) return html`<${Card}><${Empty} icon="clock" title="No metrics yet">${apiText(history.data.problems.get(node) ?? 'The node records a sample every 5 seconds.')}<//><//>`;
		const { times, values } = timeSeries(samples, (s) => s.timestamp, range.step);
		const shared = { times, seconds: range.seconds };
		const { system } = samples.at(-1);
		const percent = (/** @type {number} */ n) => number(n, '%');
		const throughput = (/** @type {number} */ n) => (Number.isFinite(n) ? `${bytes(n)}/s` : '–');
		return html`<div class="cols even">
			<${Plot} ...${shared} title="Messages per second" series=${[{ label: 'Messages', values: values((s) => s.app.messages.rate) }]} />
			<${Plot} ...${shared} title="Committed entries not yet applied" series=${[{ label: 'Entries', values: values((s) => Math.max(s.raft.committed_index - s.raft.applied_index, 0)) }]} />
			<${Plot} ...${shared} title="CPU" format=${percent} series=${[{ label: 'Used', values: values((s) => s.system.cpu) }]} />
			<${Plot} ...${shared} title="Memory" format=${percent} series=${[{ label: `Used of ${bytes(system.memory_total)}`, values: values((s) => memoryPercent(s.system)) }]} />
			<${Plot} ...${shared} title="Disk" format=${percent} series=${[{ label: `Used of ${bytes(system.disk_total)}`, values: values((s) => s.system.disk) }]} />
			<${Plot} ...${shared} title="Network" format=${throughput} series=${[{ label: 'Received', values: values((s) => s.system.network?.in) }, { label: 'Sent', values: values((s) => s.system.network?.out) }]} />
		</div>`;
	}}<//>`;
}

const componentTones = { waiting: 'info', running: 'ok', stopped: 'off', failed: 'bad', stuck: 'bad' };

/** flatten lists a supervision tree depth first. @param {API.Worker} worker @param {string[]} [parents] @returns {(API.Worker & {path: string[]})[]} */
function flatten(worker, parents = []) {
	const path = [...parents, worker.name];
	return [{ ...worker, path }, ...(worker.children ?? []).flatMap((child) => flatten(child, path))];
}

/** Components shows the node's supervision tree. @param {Props} props */
function Components({ member }) {
	const tree = useData('/v1/workers', { node: member.node }, 10_000);
	return html`<${Loaded} of=${tree} what="components">${(root) => {
		const all = flatten(root);
		const failed = all.filter((c) => componentTones[c.state] === 'bad');
		const footer = html`<small class="grow">${plural(all.length, 'component')}, ${plural(all.reduce((sum, c) => sum + c.restarts, 0), 'restart')}</small><code class="muted wide">${command('mcpraft', 'workers', 'tree', '--addr', member.admin_addr)}</code>`;
		return html`${failed.length > 0 && html`<${Banner} tone="bad" title="${plural(failed.length, 'component is', 'components are')} not running:">${plain(failed.map((c) => c.name).join(', '))}<//>`}
			<${Card} footer=${footer}><${Table} label="Components" items=${all} id=${(c) => c.path.join('/')} columns=${[
				{ title: 'Component', cell: (c) => html`${c.path.slice(1).map(() => html`<span class="indent"></span>`)}${plain(c.name)}` },
				{ title: 'Status', cell: (c) => (c.state ? html`<${Badge} tone=${componentTones[c.state] ?? 'info'}>${sentence(c.state)}<//>` : '–') },
				{ title: 'Restarts', style: 'num', cell: (c) => number(c.restarts) },
				{ title: 'Since', style: 'wide', cell: (c) => html`<${Time} at=${c.since} />` },
				{ title: 'Last failure', style: 'text', cell: (c) => plain(c.last_failure ?? '–') },
			]} /><//>`;
	}}<//>`;
}

const levelTones = { DEBUG: 'off', INFO: 'info', WARN: 'warn', ERROR: 'bad' };
const levels = ['debug', 'info', 'warn', 'error'].map((value) => ({ value, label: sentence(value) }));

/** attributesOf formats the attributes of a log line. @param {Record<string, unknown>} line */
const attributesOf = ({ time, level, msg, self, ...attributes }) => plain(Object.entries(attributes).map(([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`).join(' '));

/** Logs shows the node's latest log lines. @param {Props} props */
function Logs({ member }) {
	const { level = 'info' } = useQuery();
	const log = useData('/v1/logs', { node: member.node, level, limit: 100 }, 5000);
	return html`<${Card} title="Logs" aside=${html`<${Segments} label="Minimum level" options=${levels} value=${level} onChange=${(value) => setQuery({ level: value })} />`}
		footer=${html`<small class="grow">The latest 100 lines</small><code class="muted wide">${command('mcpraft', 'logs', member.node)}</code>`}>
		<${Loaded} of=${log} what="logs" inCard>${({ lines }) => (!lines.length ? html`<${Empty} icon="file" title="No log lines">The node has logged nothing at this level since it started.<//>`
			: html`<${Table} label="Logs" items=${lines.toReversed()} id=${(l) => String(l.number)} columns=${[
				{ title: 'Time', cell: ({ line }) => html`<time datetime=${line.time}>${clock(line.time)}</time>` },
				{ title: 'Level', cell: ({ line }) => html`<${Badge} tone=${levelTones[line.level] ?? 'off'}>${sentence(line.level.toLowerCase())}<//>` },
				{ title: 'Message', style: 'text fill', cell: ({ line }) => html`${plain(line.msg)} <code class="muted">${attributesOf(line)}</code>` },
			]} />`)}<//>
	<//>`;
}
