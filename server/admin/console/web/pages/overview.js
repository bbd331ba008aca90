// The Overview page: everything that needs attention, then traffic, the endpoint and cluster health.
import { html, useEffect } from '../lib/html.js';
import { can } from '../lib/api.js';
import { callsHref, linkToCalls } from '../lib/calls.js';
import { cluster } from '../lib/cluster.js';
import { useAll } from '../lib/data.js';
import { number, plain, plural, sentence, userName } from '../lib/format.js';
import { useMetrics } from '../lib/metrics.js';
import { docs, filterHref, href } from '../lib/route.js';
import { toolCount } from '../lib/servers.js';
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
import { ErrorPlot, isQuiet, LoadPlots, total, TrafficTiles } from '../ui/traffic.js';
import { Attention } from './overview-attention.js';

const maxRows = 5;

export default function Overview() {
	const status = useStore(cluster);
	const range = useRange();
	const metrics = useMetrics(range);
	const servers = useAll(can('upstreams.list') && '/v1/upstreams', { states: true }, 10_000);
	const items = servers.data?.items;
	const withErrors = metrics.data?.servers.filter((use) => use.has_errors).map((use) => use.name).sort().join() ?? '';
	useEffect(() => void (items && servers.reload()), [withErrors]); // the list must not lag behind the tiles
	const description = items && `${plural(items.length, 'server')} and ${plural(items.reduce((sum, u) => sum + (toolCount(u) ?? 0), 0), 'tool')}.`;
	return html`<${Page} title="Overview" description=${description ?? 'The state of the gateway.'} actions=${html`${can('metrics.show') && html`<${RangePicker} />`}<${Button} style="primary" action=${createAction('upstream')} />`}>
		<${Attention} status=${status} servers=${servers} />
		${items?.length === 0 && html`<${Card}><${Empty} icon="server" tone="info" title="No servers yet" actions=${html`<${Button} action=${createAction('upstream')} />`}>
			Add an MCP server, and then create an API token to connect a client.<//><//>`}
		${can('metrics.show') && html`<${Loaded} of=${metrics} what="metrics">${(m) => html`
			<${TrafficTiles} metrics=${m} range=${range} />
			${!isQuiet(m) && html`<div class=${m.denials.length ? 'cols' : ''}><${ErrorPlot} metrics=${m} range=${range} />${m.denials.length > 0 && html`<${Denials} metrics=${m} />`}</div>`}`}<//>`}
		<div class=${can('cluster.status') ? 'cols' : ''}>
			<${Card} title="Connect a client" aside=${html`<a class="link" href=${docs('guides/clients.md')} target="_blank" rel="noreferrer">Client setup guide</a><${Button} action=${createAction('token')} />`}>
				<div class="stack pad"><${Connect} /></div><//>
			${can('cluster.status') && html`<${Nodes} status=${status} />`}
		</div>
		${metrics.data && html`${metrics.data.tools.length > 0 && html`<${TopTools} metrics=${metrics.data} />`}<${LoadPlots} metrics=${metrics.data} range=${range} />
			${metrics.data.users?.length > 0 && html`<${TopUsers} metrics=${metrics.data} />`}`}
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

/** @typedef {{metrics: import('../lib/metrics.js').Metrics}} Props */

/** @param {Props} props */
const TopTools = ({ metrics: { tools, period } }) => html`<${Card} title="Top tools" aside=${can('tools.list') && html`<a class="link" href="#/tools">All tools</a>`}>
	<${Table} label="Top tools" items=${tools} id=${(t) => t.name} sortBy="Calls" limit=${maxRows} columns=${[
		{ title: 'Tool', cell: (t) => (t.name === '_other' ? 'Other tools' : html`<a class="cut block" href=${href('servers', t.name.split('__')[0])}>${t.name.endsWith('___other') ? `Other tools of ${t.name.split('__')[0]}` : html`<code>${plain(t.name)}</code>`}</a>`) },
		...trafficColumns((t) => ({ ...t, period })).map((c, i) => (i ? c : { ...c, style: 'num' })),
	]} /><//>`;

/** @param {Props} props */
const Denials = ({ metrics: { denials, period } }) => html`<${Card} title="Denials by reason" aside=${can('audit.read') && html`<a class="link" href=${filterHref('audit', { outcome: 'refused' })}>Audit log</a>`}>
	<${Table} label="Denials by reason" items=${denials} id=${(d) => d.name} columns=${[
		{ title: 'Reason', style: 'text', cell: (d) => sentence(denialText(d.name)) },
		{ title: 'Requests', style: 'num', cell: (d) => html`<${Meter} tone="deny" percent=${(100 * d.calls) / total(denials, (o) => o.calls)} />${linkToCalls(number(d.calls), d.name !== 'token' && { show: 'denied', denial: d.name, ...period })}` },
	]} /><//>`;

/** @param {Props} props */
function TopUsers({ metrics: { users, period } }) {
	const link = (/** @type {string} */ user) => (can('audit.read') ? callsHref({ user: `user:${user}` }) : filterHref('sessions', { user }));
	const count = (/** @type {string} */ title, /** @type {(use: API.UseNumbers) => number} */ of, show = '') => ({
		title, style: show ? 'num wide' : 'num', sort: of, cell: (u) => linkToCalls(number(of(u)), of(u) > 0 && u.name !== '_other' && { show, user: `user:${u.name}`, ...period }),
	});
	return html`<${Card} title="Top users"><${Table} label="Top users" items=${users} id=${(u) => u.name} sortBy="Requests" limit=${maxRows} columns=${[
		{ title: 'User', style: 'text', cell: ({ name }) => (name === '_other' ? 'Other users' : html`<a href=${link(name)}>${userName(name)}</a>`) },
		count('Requests', (u) => u.calls), count('Errors', errorsOf, 'errors'), count('Denied', (u) => u.denied, 'denied'),
	]} /><//>`;
}
