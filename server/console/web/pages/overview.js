// The Overview page: the endpoint, cluster health, traffic, and everything that needs attention.
import { html, useEffect } from '../lib/html.js';
import { can } from '../lib/api.js';
import { pendingApprovals } from '../lib/approvals.js';
import { callsHref, linkToCalls } from '../lib/calls.js';
import { apiText, cluster, clusterProblems } from '../lib/cluster.js';
import { useAll } from '../lib/data.js';
import { number, plain, plural, sentence, userName } from '../lib/format.js';
import { useMetrics } from '../lib/metrics.js';
import { docs, filterHref, href } from '../lib/route.js';
import { needsAttention, statusOf } from '../lib/servers.js';
import { useStore } from '../lib/store.js';
import { denialText, errorsOf, trafficColumns } from '../lib/traffic.js';
import { createAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Card, Icon, Meter } from '../ui/basics.js';
import { Connect } from '../ui/connect.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { RangePicker, useRange } from '../ui/plot.js';
import { HealthBadge, nodeRole, nodeStatus } from '../ui/status.js';
import { Table } from '../ui/table.js';
import { ErrorPlot, LoadPlots, total, TrafficTiles } from '../ui/traffic.js';

const maxRows = 5;

export default function Overview() {
	const status = useStore(cluster);
	const range = useRange();
	const metrics = useMetrics(range);
	const servers = useAll(can('upstreams.list') && '/v1/upstreams', { states: true }, 30_000);
	const items = servers.data?.items;
	const withErrors = metrics.data?.servers.filter((use) => use.has_errors).map((use) => use.name).sort().join() ?? '';
	useEffect(() => void (items && servers.reload()), [withErrors]); // the list must not lag behind the tiles
	const attention = html`<${Attention} status=${status.data} servers=${servers} />`;
	const description = items && `${plural(items.length, 'server')} and ${plural(items.reduce((sum, u) => sum + (u.catalogue?.tools ?? 0), 0), 'tool')}.`;
	return html`<${Page} title="Overview" description=${description ?? 'The state of the gateway.'} actions=${html`${can('metrics.show') && html`<${RangePicker} />`}<${Button} style="primary" action=${createAction('upstream')} />`}>
		${items?.length === 0 && html`<${Card}><${Empty} icon="server" tone="info" title="No servers yet" actions=${html`<${Button} action=${createAction('upstream')} />`}>
			Add an MCP server, and then create an API token to connect a client.<//><//>`}
		<div class="cols">
			<${Card} title="Connect a client" aside=${html`<a class="link" href=${docs('guides/clients.md')} target="_blank" rel="noreferrer">Client setup guide</a><${Button} action=${createAction('token')} />`}>
				<div class="stack pad"><${Connect} /></div><//>
			${can('cluster.status') ? html`<${Nodes} status=${status} />` : attention}
		</div>
		${can('metrics.show') && html`<${Loaded} of=${metrics} what="metrics">${(m) => html`
			<${TrafficTiles} metrics=${m} range=${range} />
			<div class="cols"><${ErrorPlot} metrics=${m} range=${range} />${attention}</div>
			<div class="cols"><${TopTools} tools=${m.tools} /><${Denials} denials=${m.denials} /></div>
			<${LoadPlots} metrics=${m} range=${range} />
			${m.users?.length > 0 && html`<${TopUsers} users=${m.users} />`}`}<//>`}
		${!metrics.data && can('cluster.status') && attention}
	<//>`;
}

/** @param {{status: import('../lib/data.js').Data<API.ClusterStatus>}} props */
const Nodes = ({ status }) => html`<${Card} title="Cluster" aside=${status.data && html`<${HealthBadge} status=${status.data} />`}>
	<${Loaded} of=${status} what="the cluster status" inCard>${(/** @type {API.ClusterStatus} */ s) => html`<ul class="list">${s.members.map((m) => {
		const { tone, icon, label } = nodeStatus(m);
		return html`<li><a class="row" href=${href('cluster', m.node)}><${Icon} name=${icon ?? tone} style="${tone} tone" />
			<div class="grow"><b>${m.node}</b> <span class="muted">· ${nodeRole(m)}${tone !== 'ok' && `, ${label.toLowerCase()}`}</span></div>
			<small class="num">${m.node === s.leader ? `Term ${s.term}` : `Lag ${number(m.lag)}`}</small></a></li>`;
	})}</ul>`}<//>
<//>`;

/** @param {{status?: API.ClusterStatus, servers: import('../lib/data.js').Data<{items: API.Upstream[]}>}} props */
function Attention({ status, servers }) {
	const failing = (servers.data?.items ?? []).filter(needsAttention).map((u) => ({ name: u.alias, ...statusOf(u) })).sort((a, b) => a.tone.localeCompare(b.tone));
	const pending = useStore(pendingApprovals);
	const problems = status ? clusterProblems(status) : [];
	const row = (link, tone, icon, content) => html`<li><a class="row" href=${link}><span class="avatar ${tone}"><${Icon} name=${icon} /></span><div class="grow">${content}</div><${Icon} name="right" style="muted" /></a></li>`;
	return html`<${Card} title="Needs attention" aside=${failing.length > maxRows && html`<a class="link" href="#/servers?show=attention">All ${number(failing.length)} servers</a>`}>
		<ul class="list">${problems.map((p) => row('#/cluster', 'warn', 'cluster', apiText(p)))}
			${failing.slice(0, maxRows).map((s) => row(href('servers', s.name), s.tone, s.icon ?? s.tone,
				html`<b>${s.name}</b> ${/^(Needs|Has) /.test(s.label) ? '' : 'is '}${s.label.toLowerCase()}<small class="cut">${sentence(s.reason)}</small>`))}
			${pending > 0 && row(href('approvals'), 'warn', 'approval', html`<b>${plural(pending, 'call')}</b> ${pending === 1 ? 'needs' : 'need'} approval`)}</ul>
		${can('upstreams.list') && html`<${Loaded} of=${servers} what="servers" inCard>${() => !problems.length && !failing.length && !pending && html`<${Empty} icon="check" title="No open problems">No node or server reports a problem.<//>`}<//>`}
	<//>`;
}

const none = (/** @type {string} */ what) => html`<p class="pad muted">No ${what} in the last minute.</p>`;

/** @param {{tools: API.UseNumbers[]}} props */
const TopTools = ({ tools }) => html`<${Card} title="Top tools" aside=${can('tools.list') && html`<a class="link" href="#/tools">All tools</a>`}>${!tools.length ? none('tool calls')
	: html`<${Table} label="Top tools" items=${tools} id=${(t) => t.name} sortBy="Calls/min" limit=${maxRows} columns=${[
		{ title: 'Tool', cell: (t) => (t.name === '_other' ? 'Other tools' : html`<a class="cut block" href=${href('servers', t.name.split('__')[0])}><code>${plain(t.name)}</code></a>`) },
		...trafficColumns((t) => t).map((c, i) => (i ? c : { ...c, style: 'num' })),
	]} />`}<//>`;

/** @param {{denials: API.UseNumbers[]}} props */
const Denials = ({ denials }) => html`<${Card} title="Denials by reason" aside=${can('audit.read') && html`<a class="link" href=${filterHref('audit', { outcome: 'refused' })}>Audit log</a>`}>${!denials.length ? none('denials')
	: html`<${Table} label="Denials by reason" items=${denials} id=${(d) => d.name} columns=${[
		{ title: 'Reason', style: 'text', cell: (d) => sentence(denialText(d.name)) },
		{ title: 'Per minute', style: 'num', cell: (d) => html`<${Meter} tone="deny" percent=${(100 * d.calls) / total(denials, (o) => o.calls)} />${linkToCalls(number(d.calls), d.name !== 'token' && { show: 'denied', denial: d.name })}` },
	]} />`}<//>`;

/** @param {{users: API.UseNumbers[]}} props */
function TopUsers({ users }) {
	const link = (/** @type {string} */ user) => (can('audit.read') ? callsHref({ user: `user:${user}` }) : filterHref('sessions', { user }));
	const count = (/** @type {string} */ title, /** @type {(use: API.UseNumbers) => number} */ of, show = '') => ({
		title, style: show ? 'num wide' : 'num', sort: of, cell: (u) => linkToCalls(number(of(u)), of(u) > 0 && u.name !== '_other' && { show, user: `user:${u.name}` }),
	});
	return html`<${Card} title="Top users"><${Table} label="Top users" items=${users} id=${(u) => u.name} sortBy="Requests/min" limit=${maxRows} columns=${[
		{ title: 'User', cell: ({ name }) => (name === '_other' ? 'Other users' : html`<a class="cut block" href=${link(name)}>${userName(name)}</a>`) },
		count('Requests/min', (u) => u.calls), count('Errors/min', errorsOf, 'errors'), count('Denied/min', (u) => u.denied, 'denied'),
	]} /><//>`;
}
