// An MCP client for protocol version 2026-07-28. Requests use the node's MCP frontend, so roles, rate
// limits and the audit log apply as they do to any client.
import { APIError } from './api.js';
import { capabilities, post, readReply } from './mcp-http.js';
import { callInSession } from './mcp-session.js';

const protocolVersion = '2026-07-28';
const legacyServer = '-32000'; // the error of server/discover at an endpoint that needs a session
const maxRounds = 20; // of server-to-client requests in one call
const maxPages = 100; // of a list

/** @typedef {import('./mcp-http.js').Reply} Reply */
/** @typedef {import('./mcp-http.js').Options} Options */
/** @typedef {import('./mcp-http.js').CallOptions} CallOptions */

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
	const cursors = new Set();
	let cursor;
	for (let page = 0; page < maxPages; page++) {
		const { result } = await request(server, method, cursor === undefined ? {} : { cursor }, { signal });
		if (cursors.has(result.nextCursor)) break; // the server repeats a page
		cursors.add(result.nextCursor);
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
	if (!(await isModern(server, signal))) return callInSession(server, tool, args, { signal, onNotification, prompt, traceHeaders });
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

/** isModern reports whether a server works without a session. @param {string} server @param {AbortSignal} signal */
async function isModern(server, signal) {
	try {
		const { result } = await request(server, 'server/discover', {}, { signal });
		return Boolean(result.supportedVersions?.includes(protocolVersion));
	} catch (error) {
		if (error instanceof APIError && error.code === legacyServer) return false;
		throw error;
	}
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
