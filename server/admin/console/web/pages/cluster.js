// The cluster: quorum, leader, lag and alarms.
import { html } from '../lib/html.js';
import { apiText, cluster, clusterProblems } from '../lib/cluster.js';
import { latency, number, plain, plural, relative } from '../lib/format.js';
import { href } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { Button } from '../ui/actions.js';
import { Badge, Banner, Card, Facts, Meter, Tile } from '../ui/basics.js';
import { Loaded, Page } from '../ui/page.js';
import { Plot, RangePicker, useRange } from '../ui/plot.js';
import { isAbsent, NodeBadge, nodeRole } from '../ui/status.js';
import { Table } from '../ui/table.js';
import { addNodeAction, nodeActions, transferAction } from './cluster-actions.js';
import { RecentEvents } from './cluster-events.js';
import { commitRate, memoryPercent, raftSeries, useNodeHistory } from './cluster-history.js';
import { NodePage } from './cluster-node.js';

/** @typedef {{status: API.ClusterStatus, history: import('./cluster-history.js').History | undefined}} Props */

/** @param {{path: string[]}} props */
export default function Cluster({ path: [node] }) {
	const status = useStore(cluster);
	if (!status.data) return html`<${Page} title=${node ?? 'Cluster'}><${Loaded} of=${status} what="the cluster status" /><//>`;
	return node ? html`<${NodePage} key=${node} name=${node} status=${status.data} />` : html`<${Summary} of=${status} />`;
}

/** quorumOf counts the voters. A voter that is not ready can still vote. @param {API.ClusterStatus} status */
function quorumOf(status) {
	const voters = status.members.filter((m) => m.voter);
	return { voters, quorum: Math.floor(voters.length / 2) + 1, reachable: voters.filter((m) => m.state === 'ready' || m.state === 'not ready').length };
}

/** @param {API.ClusterStatus} status */
function describe(status) {
	const { voters, quorum, reachable } = quorumOf(status);
	if (reachable < quorum) return `The cluster has no quorum. Changes are disabled until ${plural(quorum - reachable, 'more voter is', 'more voters are')} reachable.`;
	if (!status.leader) return 'A majority of the voters is reachable, but the cluster has no leader.';
	if (reachable > quorum) return `The cluster has a quorum and can tolerate the failure of ${plural(reachable - quorum, reachable < voters.length ? 'more voter' : 'voter')}.`;
	return `The cluster has a quorum but cannot tolerate ${reachable < voters.length ? 'another failure.' : 'a failure. Use three voters for high availability.'}`;
}

/** @param {{of: import('../lib/data.js').Data<API.ClusterStatus>}} props */
function Summary({ of }) {
	const status = of.data;
	const range = useRange();
	const metrics = useNodeHistory(range);
	const history = metrics.data;
	const actions = html`${(history || metrics.error) && html`<${RangePicker} />`}
		<${Button} style="wide" action=${quorumOf(status).voters.length > 1 && transferAction(status)} /><${Button} style="primary" action=${addNodeAction} />`;
	return html`<${Page} title="Cluster" description=${describe(status)} actions=${actions}>
		<${Loaded} of=${of} what="the cluster status" />
		${clusterProblems(status).map((problem) => html`<${Banner} tone="warn">${apiText(problem)}<//>`)}
		<${Tiles} status=${status} history=${history} />
		<${Nodes} status=${status} history=${history} />
		${(history || metrics.error) && html`<${Loaded} of=${metrics} what="metrics">${() => html`<${Plots} history=${history} range=${range} />`}<//>`}
		<div class="cols even"><${RecentEvents} terms=${history?.terms ?? []} />
			<${Card} title="Details"><${Facts} of=${[
				['Name', plain(status.cluster)],
				['Cluster ID', html`<code>${status.cluster_id}</code>`],
				['Cluster version', status.cluster_version],
				['Timeline', html`<code>${status.timeline}</code>`],
			]} /><//></div>
	<//>`;
}

/** @param {Props} props */
function Tiles({ status, history }) {
	const { voters, quorum } = quorumOf(status);
	const elected = history?.terms.find((t) => t.changed && t.term === status.term);
	const rate = commitRate(history?.samples.get(status.leader) ?? []);
	const slowest = voters.filter((m) => Number.isFinite(m.lag)).sort((a, b) => b.lag - a.lag)[0];
	const alarmed = status.members.filter((m) => m.alarms?.length);
	const unreachable = status.members.some(isAbsent);
	return html`<div class="tiles">
		<${Tile} title="Healthy voters" value=${voters.filter((m) => m.state === 'ready').length} unit="of ${voters.length}">A quorum requires ${quorum}<//>
		<${Tile} title="Leader" value=${status.leader || 'None'}>Term ${number(status.term)}${elected && `, elected ${relative(elected.at * 1000)}`}<//>
		<${Tile} title="Commit index" value=${number(Math.max(...status.members.map((m) => m.committed_index ?? 0)) || undefined)}>${rate === undefined ? 'Highest of all nodes' : `${number(rate)} commits/s`}<//>
		<${Tile} title="Max voter lag" value=${number(slowest?.lag)} unit=${slowest?.lag === 1 ? 'entry' : 'entries'}>${slowest?.lag ? `On ${slowest.node}` : slowest && `All ${unreachable ? 'reachable ' : ''}voters are up to date`}<//>
		<${Tile} title="Alarms" value=${alarmed.flatMap((m) => m.alarms).length}>On ${alarmed.map((m) => m.node).join(', ') || `all ${unreachable ? 'reachable ' : ''}nodes`}<//>
	</div>`;
}

/** @param {Props} props */
function Nodes({ status, history }) {
	const live = (/** @type {API.MemberStatus} */ m) => !isAbsent(m) && m.state !== 'replaced';
	const leads = (/** @type {API.MemberStatus} */ m) => live(m) && m.node === status.leader;
	const usage = (/** @type {string} */ title, /** @type {(system: API.Sample['system'] | undefined) => number | undefined} */ of) => history && { title, style: 'wide', cell: (/** @type {API.MemberStatus} */ m) => {
		const percent = live(m) ? of(history.samples.get(m.node)?.at(-1)?.system) : undefined;
		return Number.isFinite(percent) ? html`<${Meter} percent=${percent} tone=${percent >= 90 ? 'warn' : undefined} />${number(Math.round(percent), '%')}` : '–';
	} };
	return html`<${Card} title="Nodes" aside=${html`<code class="muted wide">mcpraft cluster members</code>`}>
		<${Table} label="Nodes" items=${status.members} id=${(m) => (m.state === 'replaced' ? `${m.node} (replaced)` : m.node)} actions=${(m) => nodeActions(m, status)} columns=${[
			{ title: 'Node', cell: (m) => html`<a href=${href('cluster', m.node)}><b>${m.node}</b></a><small class="wide">${[m.admin_addr, m.version].filter(Boolean).join(' · ')}</small><small class="narrow">${nodeRole(m)}</small>` },
			{ title: 'Status', cell: (m) => html`<span title=${m.detail && apiText(m.detail)}><${NodeBadge} node=${m} /></span>` },
			{ title: 'Role', style: 'wide', cell: (m) => (leads(m) ? html`<${Badge} tone="info" icon="leader">Leader<//>` : nodeRole(m)) },
			{ title: 'Applied index', style: 'num extra', cell: (m) => number(live(m) ? m.applied_index : undefined) },
			{ title: 'Lag', style: 'num', cell: (m) => (leads(m) ? html`<span class="muted">–</span>` : number(m.lag)) },
			usage('CPU', (s) => s?.cpu), usage('Memory', memoryPercent), usage('Disk', (s) => s?.disk),
		]} /><//>`;
}

/** @param {{history: import('./cluster-history.js').History, range: import('../ui/plot.js').Range}} props */
function Plots({ history, range }) {
	const { times, lag, commitP50, commitP99 } = raftSeries(history.samples, range.step);
	if (!times.length) return null;
	const shared = { times, seconds: range.seconds, terms: history.terms };
	const hasLatency = commitP99.some((v) => v !== null);
	return html`<div class=${hasLatency ? 'cols even' : 'stack'}>
		<${Plot} ...${shared} title="Replication lag (entries)" series=${[...history.samples.keys()].map((node) => ({ label: node, values: lag(node) }))} />
		${hasLatency && html`<${Plot} ...${shared} title="Commit latency" format=${latency} series=${[{ label: 'p99', values: commitP99 }, { label: 'p50', values: commitP50 }]} />`}
	</div>`;
}
