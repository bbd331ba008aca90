// MCP of revision 2026-07-28, spoken to the node's own front: roles, limits and audit hold here as for
// every client.
import { at, end, Failure, headers } from './api.js';
import { callInSession } from './mcp-session.js';

const revision = '2026-07-28';
/** What the page can be asked: its user answers, also in the place of a model. */
export const capabilities = { elicitation: { form: {}, url: {} }, sampling: {} };

const maxRounds = 20; // of questions in one call
const maxPages = 100; // of a list

/**
 * @typedef {{result: any, requestID: string}} Answer
 * @typedef {{signal?: AbortSignal, notified?: (method: string, params: any) => void, asked?: (message: any) => void, headers?: Record<string, string>, token?: string}} Options
 */

/**
 * request asks a server. Ending the signal cancels: of a call that has been hung up on nobody waits for the answer.
 * @param {string} server
 * @param {string} method
 * @param {Record<string, any>} params
 * @param {Options} [options]
 * @returns {Promise<Answer>}
 */
export async function request(server, method, params, options = {}) {
	const _meta = {
		'io.modelcontextprotocol/protocolVersion': revision,
		'io.modelcontextprotocol/clientInfo': { name: 'mcpraft console', version: '1' },
		'io.modelcontextprotocol/clientCapabilities': capabilities,
		...(options.token && { progressToken: options.token }),
	};
	const answer = await post(server, { jsonrpc: '2.0', id: 1, method, params: { ...params, _meta } }, {
		...options, headers: { ...options.headers, ...repeated(method, params.name ?? params.uri) },
	});
	return answerOf(answer, options);
}

/** repeated are the headers that say again what is in a message. @param {string} method @param {string} [name] @returns {Record<string, string>} */
const repeated = (method, name) => ({ 'MCP-Protocol-Version': revision, 'Mcp-Method': method, ...(name !== undefined && { 'Mcp-Name': headerValue(name) }) });

/** headersOf are all that a call of a tool needs. */
export const headersOf = (tool, args) => ({ ...repeated('tools/call', tool.name), ...argumentsIn(tool.inputSchema, args) });

/** post sends a message. @param {string} server @param {any} message @param {Options} options */
export async function post(server, message, options) {
	const send = { ...headers(), ...options.headers, 'Content-Type': 'application/json', Accept: 'application/json, text/event-stream' };
	try {
		return await fetch(at(`/console/servers/${encodeURIComponent(server)}/mcp`), { method: 'POST', headers: send, signal: options.signal, body: JSON.stringify(message) });
	} catch (error) {
		if (options.signal?.aborted) throw error;
		throw new Failure('This node does not answer.', { hint: `It may have stopped, or your network is gone.${message.method === 'tools/call' ? ' The tool may have run.' : ''}` });
	}
}

/** answerOf is the result in what came, after all that came before it was passed on; an error is thrown. @param {Response} answer @param {Options} options @returns {Promise<Answer>} */
export async function answerOf(answer, options) {
	const requestID = answer.headers.get('X-Request-Id') ?? '';
	const message = await last(answer, options);
	if (message?.result) return { result: message.result, requestID };
	const error = message?.error ?? { message: `The node answered ${answer.status} ${answer.statusText}.` };
	const failure = new Failure(error.message, { code: answer.status === 404 ? 'not_found' : String(error.code ?? ''), hint: error.data?.hint ?? error.hint, request_id: error.data?.request_id ?? error.request_id ?? requestID });
	if (answer.status === 401) end(failure);
	throw failure;
}

/** last is the response in an answer. @param {Response} answer @param {Options} options */
async function last(answer, { notified, asked, signal }) {
	try {
		if (!answer.headers.get('Content-Type')?.startsWith('text/event-stream')) return parsed(await answer.text());
		for await (const data of events(answer.body)) {
			const message = parsed(data);
			if (message?.method && message.id !== undefined) asked?.(message);
			else if (message?.method) notified?.(message.method, message.params ?? {});
			else if (message) return message;
		}
	} catch (error) {
		if (signal?.aborted) throw error;
	}
	throw new Failure('The connection broke before the answer came.', { hint: 'What was asked may have been done: check before you repeat it.' });
}

function parsed(text) {
	try {
		return JSON.parse(text);
	} catch {
		return null;
	}
}

/**
 * events gives the data of each server-sent event. Pieces of a line are put together once, at its end: one of 20 MB
 * comes in hundreds.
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

/** headerValue is a text as the headers of MCP hold it: in base64 if it is not plain. @param {string} text */
function headerValue(text) {
	if (/^[\x21-\x7e]([\x20-\x7e\t]*[\x21-\x7e])?$/.test(text) && !/^=\?base64\?.*\?=$/.test(text)) return text;
	let binary = '';
	for (const byte of new TextEncoder().encode(text)) binary += String.fromCharCode(byte);
	return `=?base64?${btoa(binary)}?=`;
}

/**
 * list gives all items of a list of a server, and whether there are more than anybody reads.
 * @param {string} server
 * @param {'tools' | 'prompts' | 'resources' | 'resourceTemplates'} member
 * @param {{signal?: AbortSignal, until?: (item: any) => boolean}} [options] until ends it at an item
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
 * callTool calls a tool, and answers what the server asks back by making the call again with the answers. Servers of
 * older revisions ask in the middle of a call, which needs a session.
 * @param {string} server
 * @param {any} tool as the server lists it
 * @param {any} args
 * @param {{signal: AbortSignal, notified: (method: string, params: any) => void, ask: (method: string, params: any) => Promise<any>, trace?: string}} options trace: the id of one that the call is to be recorded in
 * @returns {Promise<Answer & {took: number}>} took: ms, without the time that people took to answer
 */
export async function callTool(server, tool, args, { signal, notified, ask, trace }) {
	const traced = trace && { Traceparent: `00-${trace}-${randomHex(8)}-01` };
	const { result: says } = await request(server, 'server/discover', {}, { signal });
	if (!says.supportedVersions?.includes(revision)) return callInSession(server, tool, args, { signal, notified, ask, traced });
	const more = { signal, notified, headers: { ...argumentsIn(tool.inputSchema, args), ...traced }, token: 'console' };
	let params = { name: tool.name, arguments: args };
	let took = 0;
	for (let round = 0; round < maxRounds; round++) {
		const begun = performance.now();
		const answer = await request(server, 'tools/call', params, more);
		took += performance.now() - begun;
		if (answer.result.resultType !== 'input_required') return { ...answer, took };
		const answers = [];
		for (const [id, question] of Object.entries(answer.result.inputRequests ?? {})) answers.push([id, await ask(question.method, question.params ?? {})]);
		params = { name: tool.name, arguments: args, inputResponses: Object.fromEntries(answers), requestState: answer.result.requestState };
	}
	throw new Failure(`The server has asked ${maxRounds} times, and still does not answer.`, { hint: 'It may ask for ever: its log may say why.' });
}

/** randomHex is so many random bytes, as ids of traces and spans are written. @param {number} n */
export const randomHex = (n) => Array.from(crypto.getRandomValues(new Uint8Array(n)), (b) => b.toString(16).padStart(2, '0')).join('');

/**
 * argumentsIn are the headers of arguments that a tool wants repeated there (x-mcp-header).
 * @returns {Record<string, string>}
 */
function argumentsIn(schema, args, found = {}) {
	for (const [name, property] of Object.entries(schema?.properties ?? {})) {
		const value = Object.hasOwn(args, name) ? args[name] : null;
		if (value === null || value === undefined) continue;
		if (typeof property?.['x-mcp-header'] === 'string') found[`Mcp-Param-${property['x-mcp-header']}`] = headerValue(String(value));
		else if (typeof value === 'object') argumentsIn(property, value, found);
	}
	return found;
}
