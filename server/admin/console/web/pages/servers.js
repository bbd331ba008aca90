// The list of servers. #/servers/NAME is one server, and #/servers/NAME/TOOL runs a tool.
import { html } from '../lib/html.js';
import { useAll } from '../lib/data.js';
import { number, plain, sentence } from '../lib/format.js';
import { href } from '../lib/route.js';
import { addressOf, authMethods, authOf, needsAttention, statusOf, toolCount } from '../lib/servers.js';
import { trafficColumns, useTraffic } from '../lib/traffic.js';
import { createAction, editAction, exportAction, ownerColumn } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { openDialog } from '../ui/dialog.js';
import { Empty, Page } from '../ui/page.js';
import { RangePicker, useRange } from '../ui/plot.js';
import { List } from '../ui/table.js';
import { loginAction, otherActions, ServerBadge, testAction } from './server-actions.js';
import { UpdateBadge, useUpdates } from './server-updates.js';
import { Server } from './server.js';
import { ToolRunner } from './tool.js';

/** @param {{path: string[]}} props */
export default function Servers({ path: [server, tool] }) {
	if (tool !== undefined) return html`<${ToolRunner} key="${server}/${tool}" server=${server} name=${tool} />`;
	return server === undefined ? html`<${ServerList} />` : html`<${Server} key=${server} name=${server} />`;
}

const groups = [
	{ value: 'healthy', label: 'Healthy', has: (u) => statusOf(u).tone === 'ok' },
	{ value: 'attention', label: 'Needs attention', has: needsAttention },
	{ value: 'disabled', label: 'Disabled', has: (u) => u.disabled },
];

const importAction = { label: 'Import', needs: 'upstreams.put', run: async () => openDialog((await import('../kinds/server-import.js')).Import) };

function ServerList() {
	const servers = useAll('/v1/upstreams', { states: true }, 5000);
	const traffic = useTraffic('servers', useRange());
	const updates = useUpdates(servers.data?.items ?? []);
	const buttons = html`<${Button} action=${importAction} /><${Button} style="primary" action=${createAction('upstream')} />`;
	return html`<${Page} title="Servers" description="Upstream MCP servers that clients reach through the gateway." actions=${buttons}>
		<${List} of=${servers} label="Servers" noun="server" command="mcpraft upstreams ls" id=${(u) => u.alias} sortBy="Server" groups=${groups}
			filterLabel="Filter by name or URL" text=${(u) => `${u.alias} ${addressOf(u)} ${statusOf(u).label}`} toolbar=${html`<div class="row end wide">${traffic && html`<${RangePicker} />`}<${Button} action=${exportAction('upstream')} /></div>`}
			empty=${html`<${Empty} icon="server" tone="info" title="No servers yet" actions=${buttons} command="mcpraft upstreams add NAME URL">Add an MCP server to make its tools available to clients.<//>`}
			actions=${(u) => [editAction('upstream', u.alias), testAction(u), loginAction(u), ...otherActions(u)]}
			columns=${[
				{ title: 'Server', sort: (u) => u.alias, cell: (u) => html`<div class="row"><span class="avatar wide" aria-hidden="true">${u.alias[0].toUpperCase()}</span>
					<div><a href=${href('servers', u.alias)}><b>${u.alias}</b></a><small class="cut">${plain(addressOf(u))}</small></div></div>` },
				{ title: 'Status', sort: (u) => statusOf(u).label, cell: (u) => html`<${ServerBadge} server=${u} /><${UpdateBadge} update=${updates.get(u.alias)} /><small class="cut">${sentence(statusOf(u).reason)}</small>` },
				{ title: 'Authentication', style: 'extra', cell: (u) => (u.secret_ref ? 'Node credential' : authMethods[authOf(u)][0]) },
				{ title: 'Tools', style: 'num wide', sort: (u) => toolCount(u) ?? 0, cell: (u) => number(toolCount(u)) },
				...(traffic ? trafficColumns((u) => traffic.get(u.alias)) : []),
				ownerColumn('upstream', (u) => u.alias),
			]} />
	<//>`;
}
