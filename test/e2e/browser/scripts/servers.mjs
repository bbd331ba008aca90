// MCP servers for the browser tests. Each one runs until the process exits.
import { once } from 'node:events';
import http from 'node:http';

/** Markup that sets a global variable if a page interprets it. */
export const markup = '<img src=x onerror="globalThis.broken=1">';

/** @typedef {{path: string, query: URLSearchParams, body: string, headers: http.IncomingHttpHeaders, origin: string}} Request */
/** @typedef {{status?: number, headers?: Record<string, string>, json?: unknown, text?: string}} Reply text replaces the encoding of json */

/** listen starts an HTTP server, and returns its origin. @param {(request: Request) => Reply | Promise<Reply>} handle */
export async function listen(handle) {
	const server = http.createServer(async (request, response) => {
		let body = '';
		for await (const chunk of request) body += chunk;
		const url = new URL(request.url, `http://${request.headers.host}`);
		const { status = 200, headers, json, text } = await handle({ path: url.pathname, query: url.searchParams, body, headers: request.headers, origin: url.origin });
		response.writeHead(status, { ...(json && { 'Content-Type': 'application/json' }), ...headers }).end(text ?? JSON.stringify(json));
	}).listen(0, '127.0.0.1').unref();
	await once(server, 'listening');
	return `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`;
}

/** mcp responds to one MCP request. @param {Request} request @param {{name?: string, tools: object[], result?: object}} server @returns {Reply} */
export function mcp({ body }, { name = 'test', tools, result = { content: [{ type: 'text', text: 'ok' }] } }) {
	const message = body && JSON.parse(body);
	if (!message || message.id === undefined) return { status: message ? 202 : 405 };
	const results = { initialize: { protocolVersion: '2025-11-25', capabilities: { tools: {} }, serverInfo: { name, version: '1' }, instructions: name }, ping: {}, 'tools/list': { tools }, 'tools/call': result };
	return { json: { jsonrpc: '2.0', id: message.id, ...(results[message.method] ? { result: results[message.method] } : { error: { code: -32601, message: name } }) } };
}

/** tool returns a definition. @param {string} name @param {string} [description] @param {object} [inputSchema] */
export const tool = (name, description = name, inputSchema = { type: 'object' }) => ({ name, description, inputSchema });

/** hostileServer returns the URL of a server whose texts contain markup, and whose schemas are huge or recursive. */
export async function hostileServer() {
	const script = `${markup}<script>globalThis.broken=1</script>`;
	const wide = 'W'.repeat(3000);
	const recursive = { type: 'object', properties: { again: { $ref: '#/$defs/loop' } } };
	const tools = Object.entries({
		markup: { type: 'object', properties: { '</label><script>': { type: 'string', title: script, enum: [script, 'b'], default: 'b' } } },
		loop: { ...recursive, $defs: { loop: recursive } },
		many: { type: 'object', properties: Object.fromEntries(Array.from({ length: 1500 }, (_, i) => [`p${i}`, { type: 'string' }])) },
	}).map(([name, schema]) => ({ ...tool(name, `${script} ${wide}`, schema), title: script }));
	const content = [
		{ type: 'text', text: `\u202e${script}\u001b[31m${wide}` },
		{ type: 'resource_link', uri: 'javascript:globalThis.broken=1', name: script },
		{ type: 'image', data: Buffer.from(`<svg xmlns="http://www.w3.org/2000/svg" onload="globalThis.broken=1">${script}</svg>`).toString('base64'), mimeType: 'image/svg+xml' },
		{ type: script },
	];
	return `${await listen((request) => mcp(request, { name: script, tools, result: { content, structuredContent: { [script]: script } } }))}/mcp`;
}

/** oauthServer returns the URL of a server that requires OAuth. Its provider approves every request. */
export async function oauthServer() {
	return `${await listen((request) => {
		const { path, query, origin } = request;
		if (path.startsWith('/.well-known/oauth-protected-resource')) return { json: { resource: `${origin}/mcp`, authorization_servers: [origin] } };
		if (path === '/.well-known/oauth-authorization-server') {
			return { json: {
				issuer: origin, authorization_endpoint: `${origin}/authorize`, token_endpoint: `${origin}/token`, registration_endpoint: `${origin}/register`,
				response_types_supported: ['code'], code_challenge_methods_supported: ['S256'], token_endpoint_auth_methods_supported: ['none'],
			} };
		}
		if (path === '/register') return { status: 201, json: { ...JSON.parse(request.body), client_id: 'gateway' } };
		if (path === '/authorize') return { status: 302, headers: { Location: `${query.get('redirect_uri')}?${new URLSearchParams({ code: 'a+b c', state: query.get('state') })}` } };
		if (path === '/token') return new URLSearchParams(request.body).get('code') === 'a+b c' ? { json: { access_token: 'granted', token_type: 'Bearer' } } : { status: 400, json: { error: 'invalid_grant' } };
		if (path !== '/mcp') return { status: 404 };
		if (request.headers.authorization !== 'Bearer granted') return { status: 401, headers: { 'WWW-Authenticate': `Bearer resource_metadata="${origin}/.well-known/oauth-protected-resource"` } };
		return mcp(request, { tools: [tool('read_note')] });
	})}/mcp`;
}
