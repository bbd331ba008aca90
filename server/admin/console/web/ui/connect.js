// The MCP endpoint, and the configuration that connects a client to it.
import { html, useState } from '../lib/html.js';
import { can, me, path } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { command } from '../lib/format.js';
import { Banner, Code } from './basics.js';
import { CloseButton, Dialog, Warnings } from './dialog.js';
import { Segments } from './inputs.js';

/** endpointOf returns the URL of the aggregate endpoint, or of one server. It is undefined if the node has no MCP listener. @param {string} [server] */
export const endpointOf = (server) => (server ? me.get()?.mcp_url?.replace(/\/mcp$/, `/servers/${server}/mcp`) : me.get()?.mcp_url);

const json = (/** @type {unknown} */ value) => JSON.stringify(value, null, 2);

/** @type {{label: string, help: string, config: (name: string, url: string, headers?: {Authorization: string}) => string}[]} */
const clients = [
	{ label: 'Claude Code', help: 'Run this command.', config: (name, url, headers) => command('claude', 'mcp', 'add', '--transport', 'http', name, url, ...(headers ? ['--header', `Authorization: ${headers.Authorization}`] : [])) },
	{ label: 'Cursor', help: 'Add this entry to ~/.cursor/mcp.json.', config: (name, url, headers) => json({ mcpServers: { [name]: { url, headers } } }) },
	{ label: 'VS Code', help: 'Add this entry to mcp.json.', config: (name, url, headers) => json({ servers: { [name]: { type: 'http', url, headers } } }) },
	{ label: 'Codex', help: 'Add this entry to ~/.codex/config.toml.', config: (name, url, headers) => `[mcp_servers.${name}]\nurl = "${url}"${headers ? `\nhttp_headers = { Authorization = "${headers.Authorization}" }` : ''}` },
	{ label: 'Other', help: 'Configure a Streamable HTTP server with these settings.', config: (_, url, headers) => `URL: ${url}${headers ? `\nAuthorization: ${headers.Authorization}` : ''}` },
];

/** Connect shows an endpoint and the configuration for each client. @param {{server?: string, token?: string}} props */
export function Connect({ server, token }) {
	const [label, setLabel] = useState(clients[0].label);
	const url = endpointOf(server);
	if (!url) return html`<p class="muted">This node has no MCP listener. Open the console on another node.</p>`;
	const client = clients.find((c) => c.label === label);
	const signsIn = !token && me.get().sign_in;
	return html`<div class="field"><span>MCP endpoint</span><${Code} label="endpoint" text=${url} /></div>
		<div class="field"><div class="row wrap"><${Segments} label="Client" options=${clients.map((c) => ({ value: c.label, label: c.label }))} value=${label} onChange=${setLabel} /></div>
			<${Code} label="configuration" text=${client.config(server ?? 'mcpraft', url, signsIn ? undefined : { Authorization: `Bearer ${token ?? 'TOKEN'}` })} />
			<small>${client.help} ${signsIn ? 'The client opens a browser to sign in.' : !token && 'Replace TOKEN with an API token.'}</small></div>`;
}

/** NewToken is the dialog that shows a token's secret once. @param {{name: string, token: string, warning?: string}} props */
export function NewToken({ name, token, warning }) {
	const stored = useData(can('tokens.show') && path`/v1/tokens/${name}`).data;
	return html`<${Dialog} title="API token ${name}" style="large">
		<${Warnings} of=${[warning]} />
		<${Banner} tone="warn" title="Copy the token now.">The cluster stores only its hash, so you cannot see it again.<//>
		<div class="field"><span>Token</span><${Code} label="token" text=${token} /></div><${Connect} token=${token} />
		${stored?.delegated ? !warning && html`<small>This token cannot sign in to the portal or use personal accounts, because someone else created it for its user.</small>`
			: stored && endpointOf() && html`<div class="field"><span>Portal</span><${Code} label="portal address" text=${endpointOf().replace(/mcp$/, 'portal')} />
				<small>The token's user can sign in there to see their tools, and why a call failed.</small></div>`}<${CloseButton} label="Done" />
	<//>`;
}
