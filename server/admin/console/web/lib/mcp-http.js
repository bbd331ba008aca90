// The HTTP transport of the console's MCP clients, for both protocol eras.
import { APIError, endSession, nodeURL, path, sessionHeaders } from './api.js';
import { parse } from './exact.js';

/** The client capabilities. The user responds to sampling requests in place of a model. */
export const capabilities = { elicitation: { form: {}, url: {} }, sampling: {} };

/**
 * @typedef {{result: any, requestID: string}} Reply
 * @typedef {{signal?: AbortSignal, onNotification?: (method: string, params: any) => void, onRequest?: (message: any) => void, headers?: Record<string, string>, token?: string}} Options
 * @typedef {{signal: AbortSignal, onNotification: (method: string, params: any) => void, prompt: (method: string, params: any) => Promise<any>}} CallOptions prompt returns the user's response to a request from the server
 */

/** serverURL returns the console's MCP endpoint for a server. @param {string} server */
export const serverURL = (server) => nodeURL(path`/console/servers/${server}/mcp`);

/** post sends a message. @param {string} server @param {any} message @param {Options} options */
export async function post(server, message, options) {
	const headers = { ...sessionHeaders(), ...options.headers, 'Content-Type': 'application/json', Accept: 'application/json, text/event-stream' };
	try {
		return await fetch(serverURL(server), { method: 'POST', headers, signal: options.signal, body: JSON.stringify(message) });
	} catch (error) {
		if (options.signal?.aborted) throw error;
		throw new APIError('Cannot reach this node.', { hint: `The node or your network is down.${message.method === 'tools/call' ? ' The tool may have run.' : ''}` });
	}
}

/** readReply returns the result in a response, or throws an APIError. @param {Response} response @param {Options} options @returns {Promise<Reply>} */
export async function readReply(response, options) {
	const requestID = response.headers.get('X-Request-Id') ?? '';
	const message = await readMessages(response, options);
	const gatewayError = message?.result?._meta?.['io.github.mcpraft/error'];
	if (message?.result && !gatewayError) return { result: message.result, requestID };
	const error = gatewayError ?? message?.error ?? { message: `The node responded with ${response.status} ${response.statusText}.` };
	const failure = new APIError(String(error.message), { code: response.status === 404 ? 'not_found' : String(error.code ?? ''), hint: String(error.data?.hint ?? error.hint ?? ''), request_id: error.data?.request_id ?? error.request_id ?? requestID });
	failure.message = failure.original; // it can be the text of a server
	if (response.status === 401) endSession(failure);
	throw failure;
}

/** readMessages dispatches notifications and requests, and returns the JSON-RPC response. @param {Response} response @param {Options} options */
async function readMessages(response, { onNotification, onRequest, signal }) {
	try {
		if (!response.headers.get('Content-Type')?.startsWith('text/event-stream')) return parseJSON(await response.text());
		for await (const data of events(response.body)) {
			const message = parseJSON(data);
			if (message?.method && message.id !== undefined) onRequest?.(message);
			else if (message?.method) onNotification?.(message.method, message.params ?? {});
			else if (message) return message;
		}
	} catch (error) {
		if (signal?.aborted) throw error;
	}
	throw new APIError('The connection closed before the response arrived.', { hint: 'Check whether the request took effect before you repeat it.' });
}

/** parseJSON returns null for invalid JSON. @param {string} text */
function parseJSON(text) {
	try {
		return parse(text);
	} catch {
		return null;
	}
}

/**
 * events yields the data of each server-sent event. It joins the pieces of a line only once, because
 * a line of 20 MB arrives in hundreds of pieces.
 * @param {ReadableStream<Uint8Array>} body
 */
async function* events(body) {
	const reader = body.pipeThrough(/** @type {ReadableWritablePair<string, any>} */ (new TextDecoderStream())).getReader();
	let pieces = [];
	let data = [];
	for (;;) {
		const { value, done } = await reader.read();
		if (done) return;
		const lines = value.split('\n');
		for (const [i, piece] of lines.entries()) {
			pieces.push(piece);
			if (i === lines.length - 1) break;
			const line = pieces.join('').replace(/\r$/, '');
			pieces = [];
			if (line.startsWith('data:')) data.push(line.slice(line[5] === ' ' ? 6 : 5));
			if (line === '' && data.length) {
				yield data.join('\n');
				data = [];
			}
		}
	}
}
