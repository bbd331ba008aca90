// Tool calls in a session of protocol version 2025-11-25. A legacy server needs a session to send requests to the client.
import { sessionHeaders } from './api.js';
import { readReply, capabilities, post, serverURL } from './mcp-http.js';

const protocolVersion = '2025-11-25';

/**
 * callInSession opens a session, calls a tool, and ends the session.
 * @param {string} server
 * @param {any} tool
 * @param {any} args
 * @param {import('./mcp-http.js').CallOptions & {traceHeaders?: Record<string, string>}} options traceHeaders applies only to the call
 * @returns {Promise<import('./mcp-http.js').Reply & {elapsed: number}>}
 */
export async function callInSession(server, tool, args, { signal, onNotification, prompt, traceHeaders }) {
	const opened = await post(server, { jsonrpc: '2.0', id: 1, method: 'initialize', params: {
		protocolVersion, capabilities, clientInfo: { name: 'mcpraft console', version: '1' },
	} }, { signal });
	await readReply(opened, { signal });
	const session = { 'Mcp-Session-Id': opened.headers.get('Mcp-Session-Id') ?? '', 'MCP-Protocol-Version': protocolVersion };
	const send = (message) => post(server, { jsonrpc: '2.0', ...message }, { headers: session }); // ignores the signal, so that it can send a cancellation
	const cancel = () => void send({ method: 'notifications/cancelled', params: { requestId: 2 } }).catch(() => {}).finally(end);
	const end = () => fetch(serverURL(server), { method: 'DELETE', keepalive: true, headers: { ...sessionHeaders(), ...session } }).catch(() => {}); // the session expires anyway
	let waited = 0; // for the user
	const respond = async ({ id, method, params }) => {
		if (method === 'ping') return send({ id, result: {} });
		const start = performance.now();
		const result = await prompt(method, params ?? {});
		waited += performance.now() - start;
		return send({ id, result });
	};
	signal.addEventListener('abort', cancel, { once: true });
	addEventListener('pagehide', end); // closing the tab also ends the session
	try {
		await send({ method: 'notifications/initialized' });
		const start = performance.now();
		const response = await post(server, { jsonrpc: '2.0', id: 2, method: 'tools/call', params: { name: tool.name, arguments: args, _meta: { progressToken: 'console' } } }, { headers: { ...session, ...traceHeaders }, signal });
		const { result, requestID } = await readReply(response, { signal, onNotification, onRequest: (message) => void respond(message).catch(() => {}) }); // the call reports any failure
		return { result, requestID, elapsed: performance.now() - start - waited };
	} finally {
		signal.removeEventListener('abort', cancel);
		removeEventListener('pagehide', end);
		if (!signal.aborted) end();
	}
}
