// The page of one server.
import { html, useEffect, useState } from '../lib/html.js';
import { can, get, path } from '../lib/api.js';
import { callsHref } from '../lib/calls.js';
import { apiText } from '../lib/cluster.js';
import { useData } from '../lib/data.js';
import { adviceOf, duration, number, plain, plural, relative, sentence } from '../lib/format.js';
import { useMetrics } from '../lib/metrics.js';
import { href, redirect, useQuery } from '../lib/route.js';
import { addressOf, authMethods, authOf, inClients, launchLine, statusOf, toolCount, transports } from '../lib/servers.js';
import { editAction, ManagedBanner, Owner, ownerOf, yamlAction } from '../kinds/actions.js';
import { Button, Menu } from '../ui/actions.js';
import { Banner, Card, Code, Facts, Time } from '../ui/basics.js';
import { endpointOf } from '../ui/connect.js';
import { Loaded, Page, Tabs } from '../ui/page.js';
import { RangePicker, useRange } from '../ui/plot.js';
import { ErrorPlot, LoadPlots, TrafficTiles } from '../ui/traffic.js';
import { Connections } from './connections.js';
import { partsOf } from './overview-attention.js';
import { Access } from './server-access.js';
import { loginAction, otherActions, ServerBadge, testAction } from './server-actions.js';
import { Cache } from './server-cache.js';
import { Prompts, Resources, Tools, TopTools } from './server-catalog.js';
import { Events } from './server-events.js';
import { Files } from './server-files.js';
import { Incompatible } from './server-incompatible.js';
import { Processes } from './server-processes.js';
import { Replicas } from './server-replicas.js';
import { UpdateBanner } from './server-updates.js';

/** @typedef {{server: API.Upstream}} Props */

/** @param {API.Upstream} u */
const tabsOf = (u) => [
	{ name: 'overview', title: 'Overview', View: Summary },
	can('tools.list') && { name: 'tools', title: 'Tools', count: toolCount(u), View: Tools },
	{ name: 'prompts', title: 'Prompts', count: u.catalogue?.prompts, View: Prompts },
	{ name: 'resources', title: 'Resources', count: (u.catalogue?.resources ?? 0) + (u.catalogue?.templates ?? 0), View: Resources },
	{ name: 'access', title: 'Access', View: Access },
	u.login && can('connections.list') && { name: 'connections', title: 'Connections', View: Connections },
	u.transport === 'stdio' && { name: 'processes', title: 'Processes', View: Processes },
	u.transport === 'stdio' && { name: 'files', title: 'Files', View: Files },
	{ name: 'cache', title: 'Cache', View: Cache },
	{ name: 'events', title: 'Events', View: Events },
	{ name: 'settings', title: 'Settings', View: Settings },
].filter((tab) => tab && (!inClients(u) || ['overview', 'tools', 'access', 'events', 'settings'].includes(tab.name))).map((tab) => ({ ...tab, href: `${href('servers', u.alias)}?tab=${tab.name}` }));

/** @param {{name: string}} props */
export function Server({ name }) {
	const [settling, setSettling] = useState(true);
	const server = useData(path`/v1/upstreams/${name}`, undefined, settling ? 1000 : 5000);
	const u = server.data;
	const query = useQuery();
	useEffect(() => setSettling(!!u && (statusOf(u).label === 'Starting' || Date.now() - Date.parse(u.updated) < 10_000)), [u]);
	useEffect(() => { // both kinds of server share the endpoint's namespace
		if (server.error?.code === 'not_found' && can('virtuals.show')) get(path`/v1/virtuals/${name}`).then(() => redirect(href('virtual', name)), () => {});
	}, [server.error?.code]);
	if (!u) return html`<${Page} title=${name}><${Loaded} of=${server} what="the server" /><//>`;
	const tabs = tabsOf(u);
	const tab = tabs.find((t) => t.name === query.tab) ?? tabs[0];
	const actions = html`${tab.name === 'overview' && can('metrics.show') && html`<${RangePicker} />`}<${Button} action=${testAction(u)} /><${Button} action=${editAction('upstream', name)} />
		<${Menu} name=${name} actions=${[loginAction(u), ...otherActions(u)]} />`;
	return html`<${Page} title=${name} avatar=${name[0].toUpperCase()} badge=${html`<${ServerBadge} server=${u} />`} description=${plain(addressOf(u))} actions=${actions}>
		<${Tabs} tabs=${tabs} current=${tab.name} />
		<${Loaded} of=${server} what="the server" /><${StatusBanner} server=${u} /><${UpdateBanner} server=${u} />
		<${ManagedBanner} kind="upstream" name=${name}>You can still disable the server or hide tools here.<//>
		${(tab.name === 'tools' || (tab.name === 'overview' && !u.withhold_incompatible)) && html`<${Incompatible} server=${u} />`}
		<${tab.View} server=${u} />
	<//>`;
}

/** StatusBanner shows the problems that the node reports, or else explains a status other than Healthy. @param {Props} props */
function StatusBanner({ server: u }) {
	const { tone, icon, label, reason, since } = statusOf(u);
	const began = since ? ` since ${relative(since)}` : '';
	if (!u.attention) return reason && html`<${Banner} tone=${tone} icon=${icon} title="${label}${began}.">${apiText(reason)}.<//>`;
	const link = (/** @type {string} */ tab, /** @type {string} */ text) => html`<a href="${href('servers', u.alias)}?tab=${tab}">${text}</a>`;
	const shortcuts = {
		upstream_down: u.transport === 'stdio' && link('processes', 'View its logs'),
		upstream_errors: can('audit.read') && html`<a href=${callsHref({ show: 'errors', server: u.alias })}>View the calls</a>`,
		upstream_files: link('files', 'View the files'),
		upstream_override: link('tools', 'View the tools'),
		upstream_review: link('tools', 'Review definitions'),
	};
	return u.attention.map((p) => {
		const part = partsOf(p);
		return html`<${Banner} tone=${part.tone} icon=${part.icon} title="${sentence(part.state.replace(/^is /, ''))}${p.kind === 'upstream_down' ? began : ''}.">
			${sentence(part.reason, [u.alias])}. ${adviceOf(p)} ${p.command && html`<code>${p.command}</code>`}${' '}
			${u.state === 'needs login' ? html`<${Button} action=${loginAction(u)} />` : shortcuts[p.kind]}<//>`;
	});
}

/** @param {Props} props */
function Summary({ server }) {
	const range = useRange();
	const metrics = useMetrics(range, server.alias);
	const props = metrics.data && { metrics: metrics.data, range, server: server.alias };
	const endpoint = !inClients(server) && endpointOf(server.alias);
	return html`${can('metrics.show') && html`<${Loaded} of=${metrics} what="metrics">${() => html`<${TrafficTiles} ...${props} />`}<//>`}
		<${Replicas} server=${server} />
		<div class="cols">
			<div class="stack">${can('tools.list') && html`<${TopTools} server=${server} />`}${props && html`<${ErrorPlot} ...${props} />`}<${Events} server=${server} brief /></div>
			<div class="stack">
				${endpoint && html`<${Card} title="Endpoint" aside=${html`<a class="link" href="#/overview">Connect a client</a>`}>
					<div class="field pad"><${Code} label="endpoint" text=${endpoint} /><small>Clients at this URL see only this server.</small></div><//>`}
				<${Details} server=${server} />
			</div>
		</div>
		${props && html`<${LoadPlots} ...${props} />`}`;
}

const sessionModes = { shared: 'Shared by all clients', per_principal: 'Isolated per user', per_session: 'Isolated per client session', per_call: 'Isolated per call' };
const reviewModes = { report: 'Changes are reported', changes: 'Changes require review', everything: 'All require review', off: 'Not reviewed' };

/** @param {Props} props */
function Details({ server: u }) {
	const pools = useData(can('pools.list') && !inClients(u) && '/v1/pools', undefined, 10_000).data;
	const pool = pools?.items.find((p) => p.alias === u.alias);
	const virtuals = u.dependents?.virtuals ?? [];
	const owner = ownerOf('upstream', u.alias);
	return html`<${Card} title="Details"><${Facts} of=${[
		['Transport', transports[u.transport]],
		['Command', u.last_seen?.command && html`<code>${plain(u.last_seen.command)}</code>`],
		['Protocol version', !inClients(u) && plain(u.catalogue?.protocol ?? '–')],
		['Authentication', u.secret_ref ? `Node credential ${u.secret_ref}` : authOf(u) === 'credential' ? `Credential ${u.credential}` : authMethods[authOf(u)][0]],
		['Sessions', inClients(u) ? 'Each client has its own process' : sessionModes[u.session_mode || (u.transport === 'stdio' ? 'shared' : 'per_session')]],
		['Connection holder', u.holder],
		['Definitions', reviewModes[u.pin || 'report']],
		['In flight', pool && `${number(pool.in_use)} of ${number(pool.size + pool.max_overflow)} on ${pools.node}`],
		['Queued', pool && `${number(pool.waiting)}, with ${number(pool.refused)} rejected`],
		['Connections', pool && plural(pool.connections ?? pool.processes ?? 0, 'open connection')],
		['Virtual servers', virtuals.length > 0 && virtuals.map((v, i) => html`${i > 0 && ', '}<a class="link" href=${href('virtual', v)}>${v}</a>`)],
		['Managed by', owner && html`<${Owner} of=${owner} />`],
		['Updated', html`<${Time} at=${u.updated} />`],
	]} /><//>`;
}

/** @param {Props} props */
function Settings({ server: u }) {
	const list = (/** @type {object | undefined} */ object) => Object.entries(object ?? {}).filter(([, v]) => v && v !== '0s').map(([key, v]) => `${key.replaceAll('_', ' ')} ${duration(String(v))}`).join(', ');
	const orDefault = (/** @type {string | undefined} */ text) => (text && text !== '0s' ? sentence(duration(text)) : 'Default');
	return html`<${Card} title="Settings" aside=${html`<${Button} action=${yamlAction('upstream', u.alias)} />`}><${Facts} of=${[
		['Address', plain(addressOf(u))],
		['Runs as', u.package && html`<code>${plain(launchLine(u))}</code>`],
		['Installation', u.installation?.nodes?.map((n) => `${n.node}: ${plain(n.problem ?? 'installed')}`).join('; ')],
		[u.balance ? 'Other URLs' : 'Fallback URLs', plain(u.fallback_urls?.join(', '))],
		['Load balancing', { urls: 'Over the URLs', dns: 'Over the addresses in DNS' }[u.balance]],
		['Weights', u.weights?.join(', ')],
		['Origin', u.origin && `${u.origin.name}@${u.origin.version} from ${u.origin.source ?? 'a file'}`],
		['Request timeout', orDefault(u.request_timeout)],
		['Failover timeout', orDefault(u.failover_timeout)],
		['Protocol version', !inClients(u) && (u.protocol_version || 'Detected')],
		['Health check', inClients(u) ? 'None' : sentence(list(u.health_check)) || 'Default'],
		['Pool', sentence(list(u.pool)) || 'Default'],
		['Recovery', u.transport === 'stdio' && sentence(u.recovery || 'restart')],
		['Files', u.transport === 'stdio' && sentence(u.files || 'not tracked')],
		['Home', u.home === 'node' && 'The home of the node or the command, which all users share'],
		['Downloads', u.files === 'keep' && sentence(u.downloads || 'on, unless the server has had a shared key or has a guardrail')],
		['Last move', u.last_move && html`From ${u.last_move.from} to ${u.last_move.to}, <${Time} at=${u.last_move.at} />`],
		['Required sandbox', u.transport === 'stdio' && sentence(u.require_sandbox || 'off')],
		['Incompatible tools', u.withhold_incompatible ? 'Withheld' : 'Listed'],
		['Client certificate', u.client_credential],
		['Fixed headers', u.header_credential && `Credential ${u.header_credential}`],
		['Event webhooks', u.event_webhooks && 'Allowed; their events bypass roles, guardrails and offboarding'],
		['Identity header', plain(u.identity_header)],
		['Forwarded headers', plain(u.forward_headers?.join(', '))],
		['Metadata', plain(Object.entries(u.metadata ?? {}).map((entry) => entry.join('=')).join(', '))],
	]} /><//>`;
}
