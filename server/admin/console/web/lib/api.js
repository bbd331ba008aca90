// The admin API client, and the state of the connection to the node that serves the page.
import { parse } from './exact.js';
import { issuers, learnNames, names } from './format.js';
import { forPeople } from './problems.js';
import { store } from './store.js';

const root = new URL('../', document.baseURI); // a proxy can add a path prefix
const keyName = 'mcpraft-console-key';
const staleAfterMs = 10_000;
const readTimeoutSeconds = 3; // how long the node waits for a leader
const unreachableAfterMs = 2 * readTimeoutSeconds * 1000; // a node that hangs never closes the connection

/** The signed-in user, or null. @type {import('./store.js').Store<API.Me | null>} */
export const me = store(null);

/** The error that ended the browser session, or null. @type {import('./store.js').Store<APIError | null>} */
export const sessionError = store(null);

/** The time at which the node stopped responding, or 0. */
export const unreachableSince = store(0);

/** The time at which the cluster lost its leader, or 0. */
export const leaderlessSince = store(0);

/** The time of the node's data if the data is stale, or 0. */
export const staleSince = store(0);

/** The progress of the trial for which a change waits, or ''. */
export const trialProgress = store('');

let abandoned = 0;

/** abandonTrials ends the changes that wait for a trial, so that they are not saved. */
export const abandonTrials = () => void abandoned++;

/** An APIError is an error response. The code is 'offline' if the node does not respond. */
export class APIError extends Error {
	/** @param {string} message @param {{hint?: string, code?: string, request_id?: string, details?: Record<string, string>}} [more] */
	constructor(message, more = {}) {
		const shown = forPeople(message, more.hint ?? '', more.code ?? '', more.details ?? {});
		super(shown.message);
		this.original = message;
		this.hint = shown.hint;
		this.code = more.code ?? '';
		this.requestID = more.request_id ?? '';
		this.details = more.details ?? {};
	}
}

/** can reports whether the user is allowed to use an operation on at least one resource. @param {string} operation */
export const can = (operation) => me.get()?.may.includes(operation) ?? false;

/** sessionHeaders returns the headers that prove that a request comes from this page. */
export const sessionHeaders = () => ({ 'Mcpraft-Console': localStorage.getItem(keyName) ?? '' });

/** nodeURL returns the URL of a path on this node's admin port. @param {string} path */
export const nodeURL = (path) => new URL(path.replace(/^\//, ''), root);

/** path is a template tag that escapes each value as a path segment. @param {TemplateStringsArray} parts @param {...(string | number)} values */
export const path = (parts, ...values) => String.raw(parts, ...values.map(encodeURIComponent));

let lastResponse = 0;

/**
 * call sends a request and returns the decoded response, or throws an APIError. After a write, it
 * waits until this node has applied the change. It repeats a write while the node runs its trial.
 * @param {string} method
 * @param {string} route such as /v1/status
 * @param {{query?: Record<string, unknown>, body?: unknown, revision?: number, moveCredentials?: boolean, signal?: AbortSignal, onStep?: (step: string) => void}} [options] revision sets If-Match, and onStep receives the progress of a long operation
 * @returns {Promise<any>}
 */
export async function call(method, route, options = {}) {
	const before = abandoned;
	let waiting = false;
	try {
		for (;;) {
			try {
				return await send(method, route, options);
			} catch (error) {
				if (!error.details?.trial || abandoned !== before) throw error;
				waiting = true;
				trialProgress.set(`${error.details.trial}: ${error.details.progress}`);
			}
		}
	} finally {
		if (waiting) trialProgress.set('');
	}
}

/** @type {typeof call} */
async function send(method, route, options) {
	const url = nodeURL(route);
	for (const [name, value] of Object.entries(options.query ?? {})) {
		if (value !== undefined && value !== '') url.searchParams.set(name, String(value));
	}
	const isRead = method === 'GET';
	const headers = {
		...sessionHeaders(),
		...(isRead ? { 'Mcpraft-Timeout': `${readTimeoutSeconds}s` } : { Prefer: 'wait=1' }),
		...(options.revision && { 'If-Match': `"${options.revision}"` }),
		...(options.moveCredentials && { 'Mcpraft-Move-Credentials': 'true' }),
		...(options.body !== undefined && { 'Content-Type': 'application/json' }),
	};
	const signal = AbortSignal.any([options.signal, isRead && AbortSignal.timeout(unreachableAfterMs)].filter(Boolean));
	const sent = Date.now();
	let response, text;
	try {
		response = await fetch(url, { method, headers, body: JSON.stringify(options.body), signal });
		text = options.onStep ? await followSteps(response, options.onStep) : await response.text();
	} catch (error) {
		throw options.signal?.aborted ? error : noResponse(sent, isRead);
	}
	const type = response.headers.get('Content-Type') ?? '';
	if (response.status >= 502 && !type.startsWith('application/json')) throw noResponse(sent, isRead); // from a proxy
	lastResponse = Date.now();
	unreachableSince.set(0);
	if (response.headers.has('Mcpraft-Staleness')) {
		const age = Number(response.headers.get('Mcpraft-Staleness'));
		staleSince.set(age > staleAfterMs ? Math.round((Date.now() - age) / 1000) * 1000 : 0);
	}
	if (!response.ok) throw errorOf(response, text, route);
	if (!isRead) await waitUntilApplied(response.headers);
	const result = type === 'application/x-ndjson' ? resultOfStream(text) : text && parse(text);
	learnNames(result?.names);
	return result;
}

/** followSteps reports the progress lines of a response, and returns its last line. @param {Response} response @param {(step: string) => void} onStep */
async function followSteps(response, onStep) {
	const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
	let text = '';
	for (;;) {
		const { value, done } = await reader.read();
		if (done) return text;
		const lines = (text + value).split(/(?<=\n)/);
		text = lines.at(-1);
		const line = lines.findLast((candidate) => candidate.startsWith('{"bytes":') && candidate.endsWith('\n'));
		if (line) onStep(JSON.parse(line).step ?? '');
	}
}

/** noResponse marks the node as unreachable, unless it has responded to another request since. @param {number} sent @param {boolean} isRead */
function noResponse(sent, isRead) {
	const hint = isRead ? 'Retry the request.' : 'Check whether the change took effect before you repeat it.';
	if (lastResponse > sent) return new APIError('The node did not respond to this request.', { hint });
	if (!unreachableSince.get()) unreachableSince.set(sent);
	return new APIError('Cannot reach this node.', { code: 'offline', hint: `The node or your network is down. ${hint}` });
}

/** @param {Response} response @param {string} text @param {string} route */
function errorOf(response, text, route) {
	let body;
	try {
		body = JSON.parse(text).error;
	} catch {
		// The response is not from the node.
	}
	const error = new APIError(body?.message ?? `The node responded with ${response.status} ${response.statusText}.`, body);
	if (response.status === 401) endSession(error);
	if (response.status === 403 && me.get() && route !== '/v1/me') loadMe().catch(() => {}); // the user's roles may have changed
	return error;
}

/** endSession returns to the sign-in page after the node has rejected the session. @param {APIError} error */
export function endSession(error) {
	if (!me.get()) return;
	sessionError.set(error);
	me.set(null);
}

/** @param {Headers} headers */
async function waitUntilApplied(headers) {
	const index = headers.get('Mcpraft-Index');
	if (index) await get('/v1/me', { min_index: index, timeline: headers.get('Mcpraft-Timeline') ?? '' }).catch(() => {});
}

/** resultOfStream returns the result of a long-running operation, which follows its progress lines. @param {string} text */
function resultOfStream(text) {
	const last = parse(text.trimEnd().split('\n').pop());
	if (last.error) throw new APIError(last.error.message, last.error);
	return last.result;
}

/**
 * get reads a route. If the node cannot reach a leader, get returns the node's local data, and
 * staleSince reports the age of that data.
 * @param {string} route @param {Record<string, unknown>} [query] @param {AbortSignal} [signal]
 */
export async function get(route, query, signal) {
	const result = await read(route, query, signal);
	if (typeof result?.next === 'string' && result.next && result.next === (query?.after ?? query?.cursor)) {
		throw new APIError('cannot read the list: its pages do not advance', { hint: 'check that no proxy caches responses or drops the query' });
	}
	return result;
}

/** read implements get. @param {string} route @param {Record<string, unknown>} [query] @param {AbortSignal} [signal] */
async function read(route, query, signal) {
	const local = () => call('GET', route, { query: { ...query, consistency: 'any' }, signal });
	if (route.startsWith('/v1/backup') || !route.startsWith('/v1/')) return call('GET', route, { query, signal }); // not replicated state
	if (leaderlessSince.get() || staleSince.get()) return local();
	try {
		return await call('GET', route, { query, signal });
	} catch (error) {
		if (!['stale', 'no_leader', 'timeout'].includes(error.code)) throw error;
		return local();
	}
}

/** signIn starts a browser session with an API token, or with a code from `mcpraft console`. @param {{token?: string, code?: string}} proof */
export async function signIn(proof) {
	const { key } = await call('POST', '/console/signin', { body: proof });
	localStorage.setItem(keyName, key);
	names.clear(); // the next user may not be allowed to see them
	sessionError.set(null);
	await loadMe();
}

/** signOut ends the browser session on every node. The cookie is useless without the key, so it works while the node is down. */
export async function signOut() {
	const failure = await call('POST', '/console/signout').then(() => null, (error) => error);
	localStorage.removeItem(keyName);
	sessionError.set(failure);
	me.set(null);
}

/** loadMe updates the user's identity and permissions. */
export async function loadMe() {
	const key = localStorage.getItem(keyName);
	const user = key && (await get('/v1/me'));
	if (user && !me.get()) { // without the names, pages show the providers' URLs
		const identity = await call('GET', '/v1/access/whoami', { query: { consistency: 'any' } }).catch(() => null);
		for (const [name, id] of Object.entries(identity?.issuers ?? {})) issuers.set(name, id);
	}
	if (user && key === localStorage.getItem(keyName) && JSON.stringify(user) !== JSON.stringify(me.get())) me.set(user);
}
