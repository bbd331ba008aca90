// The shell commands that are equivalent to a tool call.
import { html } from '../lib/html.js';
import { me } from '../lib/api.js';
import { command } from '../lib/format.js';
import { callHeaders } from '../lib/mcp.js';
import { Schema } from '../lib/schema.js';
import { Card, Code } from '../ui/basics.js';

const maxBody = 100_000;

/** @param {{server: string, tool: any, args: any}} props */
export function Commands({ server, tool, args }) {
	const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name: tool.name, arguments: args, _meta: {
		'io.modelcontextprotocol/protocolVersion': '2026-07-28', 'io.modelcontextprotocol/clientInfo': { name: 'curl', version: '8' }, 'io.modelcontextprotocol/clientCapabilities': {},
	} } });
	if (body.length > maxBody) return null;
	const url = `${(me.get()?.mcp_url ?? `${location.protocol}//NODE:PORT/mcp`).replace(/\/mcp$/, '')}/servers/${server}/mcp`;
	const headers = Object.entries({ 'Content-Type': 'application/json', Accept: 'application/json, text/event-stream', ...callHeaders(tool, args) });
	return html`<${Card} title="Equivalent command"><div class="stack pad">
		<${Code} text=${command('mcpraft', 'tools', 'call', `${server}__${tool.name}`, ...argumentWords(args, tool.inputSchema))} />
		<details><summary>curl</summary><div class="stack"><${Code} label="curl"
			text=${`${command('curl', url)} -H "Authorization: Bearer $MCPRAFT_TOKEN" ${command(...headers.flatMap(([name, value]) => ['-H', `${name}: ${value}`]), '-d', body)}`} /></div></details>
	</div><//>`;
}

/** argumentWords formats arguments for `mcpraft tools call`. @param {Record<string, any>} args @param {any} inputSchema */
function argumentWords(args, inputSchema) {
	const entries = Object.entries(args);
	if (entries.some(([name]) => !/^[\w.]+$/.test(name))) return ['--json', JSON.stringify(args)];
	const schema = new Schema(inputSchema);
	return entries.map(([name, value]) => (typeof value !== 'object' && schema.names.includes(name) && schema.property(name).kind !== 'json'
		? `${name}=${String(value).startsWith('@') ? '@' : ''}${value}` : `${name}:=${JSON.stringify(value)}`));
}
