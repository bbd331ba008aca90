// An MCP client for protocol version 2026-07-28. Requests use the node's MCP frontend, so roles, rate
// limits and the audit log apply as they do to any client.
import { APIError, endSession, nodeURL, path, sessionHeaders } from './api.js';
import { callInSession } from './mcp-session.js';

const protocolVersion = '2026-07-28';
/** The client capabilities. The user responds to sampling requests in place of a model. */
export const capabilities = { elicitation: { form: {}, url: {} }, sampling: {} };

const maxRounds = 20; // of server-to-client requests in one call
const maxPages = 100; // of a list

/**
 * @typedef {{result: any, requestID: string}} Reply
 * @typedef {{signal?: AbortSignal, onNotification?: (method: string, params: any) => void, onRequest?: (message: any) => void, headers?: Record<string, string>, token?: string}} Options
 * @typedef {{signal: AbortSignal, onNotification: (method: string, params: any) => void, prompt: (method: string, params: any) => Promise<any>}} CallOptions prompt returns the user's response to a request from the server
 */

/**
 * request sends a request to a server. Aborting the signal closes the connection, which cancels the request.
 * @param {string} server
 * @param {string} method
 * @param {Record<string, any>} params
 * @param {Options} [options]
 * @returns {Promise<Reply>}
 */
export async function request(server, method, params, options = {}) {
	const _meta = {
		'io.modelcontextprotocol/protocolVersion': protocolVersion,
		'io.modelcontextprotocol/clientInfo': { name: 'mcpraft console', version: '1' },
		'io.modelcontextprotocol/clientCapabilities': capabilities,
		...(options.token && { progressToken: options.token }),
	};
	const response = await post(server, { jsonrpc: '2.0', id: 1, method, params: { ...params, _meta } }, {
		...options, headers: { ...options.headers, ...messageHeaders(method, params.name ?? params.uri) },
	});
	return readReply(response, options);
}

/** messageHeaders returns the headers that mirror a message. @param {string} method @param {string} [name] @returns {Record<string, string>} */
const messageHeaders = (method, name) => ({ 'MCP-Protocol-Version': protocolVersion, 'Mcp-Method': method, ...(name !== undefined && { 'Mcp-Name': headerValue(name) }) });

/** callHeaders returns the MCP headers of a tool call. @param {any} tool @param {any} args */
export const callHeaders = (tool, args) => ({ ...messageHeaders('tools/call', tool.name), ...argumentHeaders(tool.inputSchema, args) });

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
	if (message?.result) return { result: message.result, requestID };
	const error = message?.error ?? { message: `The node responded with ${response.status} ${response.statusText}.` };
	const failure = new APIError(error.message, { code: response.status === 404 ? 'not_found' : String(error.code ?? ''), hint: error.data?.hint ?? error.hint, request_id: error.data?.request_id ?? error.request_id ?? requestID });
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
		return JSON.parse(text);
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

/** headerValue encodes text for an MCP header, in base64 unless it is printable ASCII. @param {string} text */
function headerValue(text) {
	if (/^[\x21-\x7e]([\x20-\x7e\t]*[\x21-\x7e])?$/.test(text) && !/^=\?base64\?.*\?=$/.test(text)) return text;
	let binary = '';
	for (const byte of new TextEncoder().encode(text)) binary += String.fromCharCode(byte);
	return `=?base64?${btoa(binary)}?=`;
}

/**
 * list returns the items of a server's list, from at most maxPages pages.
 * @param {string} server
 * @param {'tools' | 'prompts' | 'resources' | 'resourceTemplates'} member
 * @param {{signal?: AbortSignal, until?: (item: any) => boolean}} [options] until stops after the page with a matching item
 */
export async function list(server, member, { signal, until } = {}) {
	const method = member === 'resourceTemplates' ? 'resources/templates/list' : `${member}/list`;
	const items = [];
	let cursor;
	for (let page = 0; page < maxPages; page++) {
		const { result } = await request(server, method, cursor === undefined ? {} : { cursor }, { signal });
		items.push(...(result[member] ?? []));
		cursor = result.nextCursor;
		if (cursor === undefined || (until && items.some(until))) return items;
	}
	return items;
}

/**
 * callTool calls a tool. If the server requires input, callTool repeats the call with the responses.
 * A legacy server sends its requests during the call, which requires a session.
 * @param {string} server
 * @param {any} tool as the server lists it
 * @param {any} args
 * @param {CallOptions & {trace?: string}} options trace is the ID of the trace that records the call
 * @returns {Promise<Reply & {elapsed: number}>} elapsed is in ms, and excludes the time spent waiting for the user
 */
export async function callTool(server, tool, args, { signal, onNotification, prompt, trace }) {
	const traceHeaders = trace && { Traceparent: `00-${trace}-${randomHex(8)}-01` };
	const { result: discovered } = await request(server, 'server/discover', {}, { signal });
	if (!discovered.supportedVersions?.includes(protocolVersion)) return callInSession(server, tool, args, { signal, onNotification, prompt, traceHeaders });
	const more = { signal, onNotification, headers: { ...argumentHeaders(tool.inputSchema, args), ...traceHeaders }, token: 'console' };
	let params = { name: tool.name, arguments: args };
	let elapsed = 0;
	for (let round = 0; round < maxRounds; round++) {
		const start = performance.now();
		const reply = await request(server, 'tools/call', params, more);
		elapsed += performance.now() - start;
		if (reply.result.resultType !== 'input_required') return { ...reply, elapsed };
		const responses = [];
		for (const [id, input] of Object.entries(reply.result.inputRequests ?? {})) responses.push([id, await prompt(input.method, input.params ?? {})]);
		params = { name: tool.name, arguments: args, inputResponses: Object.fromEntries(responses), requestState: reply.result.requestState };
	}
	throw new APIError(`The server requested input ${maxRounds} times without returning a result.`, { hint: 'Check the logs of the server.' });
}

/** randomHex returns n random bytes in hexadecimal, for trace and span IDs. @param {number} n */
export const randomHex = (n) => Array.from(crypto.getRandomValues(new Uint8Array(n)), (b) => b.toString(16).padStart(2, '0')).join('');

/**
 * argumentHeaders returns the headers for arguments that the schema marks with x-mcp-header.
 * @param {any} schema @param {any} args @param {Record<string, string>} [found]
 * @returns {Record<string, string>}
 */
function argumentHeaders(schema, args, found = {}) {
	for (const [name, property] of Object.entries(schema?.properties ?? {})) {
		const value = Object.hasOwn(args, name) ? args[name] : null;
		if (value === null || value === undefined) continue;
		if (typeof property?.['x-mcp-header'] === 'string') found[`Mcp-Param-${property['x-mcp-header']}`] = headerValue(String(value));
		else if (typeof value === 'object') argumentHeaders(property, value, found);
	}
	return found;
}
