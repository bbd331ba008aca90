// A call in a session of revision 2025-11-25, for servers that know nothing newer: only there can they ask the user.
import { at, headers } from './api.js';
import { answerOf, capabilities, post } from './mcp.js';

const revision = '2025-11-25';

/**
 * callInSession opens a session, calls a tool, and ends the session.
 * @param {string} server
 * @param {any} tool
 * @param {any} args
 * @param {{signal: AbortSignal, notified: (method: string, params: any) => void, ask: (method: string, params: any) => Promise<any>, traced?: Record<string, string>}} options traced: headers of the call alone
 * @returns {Promise<import('./mcp.js').Answer & {took: number}>}
 */
export async function callInSession(server, tool, args, { signal, notified, ask, traced }) {
	const opened = await post(server, { jsonrpc: '2.0', id: 1, method: 'initialize', params: {
		protocolVersion: revision, capabilities, clientInfo: { name: 'mcpraft console', version: '1' },
	} }, { signal });
	await answerOf(opened, { signal });
	const session = { 'Mcp-Session-Id': opened.headers.get('Mcp-Session-Id') ?? '', 'MCP-Protocol-Version': revision };
	const tell = (message) => post(server, { jsonrpc: '2.0', ...message }, { headers: session }); // also after the signal has ended
	const cancel = () => void tell({ method: 'notifications/cancelled', params: { requestId: 2 } }).catch(() => {}).finally(end);
	const end = () => fetch(at(`/console/servers/${encodeURIComponent(server)}/mcp`), { method: 'DELETE', keepalive: true, headers: { ...headers(), ...session } }).catch(() => {}); // it expires
	let waited = 0; // for people
	const asked = async ({ id, method, params }) => {
		if (method === 'ping') return tell({ id, result: {} });
		const begun = performance.now();
		const result = await ask(method, params ?? {});
		waited += performance.now() - begun;
		return tell({ id, result });
	};
	signal.addEventListener('abort', cancel, { once: true });
	addEventListener('pagehide', end); // also when the tab is closed
	try {
		await tell({ method: 'notifications/initialized' });
		const begun = performance.now();
		const answer = await post(server, { jsonrpc: '2.0', id: 2, method: 'tools/call', params: { name: tool.name, arguments: args, _meta: { progressToken: 'console' } } }, { headers: { ...session, ...traced }, signal });
		const { result, requestID } = await answerOf(answer, { signal, notified, asked: (message) => void asked(message).catch(() => {}) }); // the call says what came of it
		return { result, requestID, took: performance.now() - begun - waited };
	} finally {
		signal.removeEventListener('abort', cancel);
		removeEventListener('pagehide', end);
		if (!signal.aborted) end();
	}
}
