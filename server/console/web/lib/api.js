// The admin API, as the signed-in user of this page. What every page needs to know of the node that
// answers is here, too.
import { store } from './store.js';

const root = new URL('../', document.baseURI); // of the node's admin port, also behind a path of a proxy
const keyName = 'mcpraft-console-key';

/** Who is signed in (GET /v1/me); null: nobody. @type {import('./store.js').Store<API.Me | null>} */
export const me = store(null);

/** Why the node has ended the session of this page; null: it has not. @type {import('./store.js').Store<Failure | null>} */
export const ended = store(null);

/** Since when the node has not answered; 0: it does. */
export const silentSince = store(0);

/** Since when no leader is known; 0: there is one. */
export const leaderlessSince = store(0);

/** From when that is what the node shows, if it may be old; 0: it is current. */
export const shownFrom = store(0);

const oldAfter = 10_000; // ms without word from the leader
const readWithin = 3; // seconds that the node may wait, for a leader that is not there, say: what it has is shown then
const silentAfter = 2 * readWithin * 1000; // a node that hangs, or is behind a network that is gone, refuses nothing

/** Failure is why something could not be done, in the words of the node. */
export class Failure extends Error {
	/** @param {string} message @param {{hint?: string, code?: string, request_id?: string, retryable?: boolean}} more */
	constructor(message, more = {}) {
		super(message);
		this.hint = more.hint ?? '';
		this.code = more.code ?? '';
		this.requestID = more.request_id ?? '';
	}
}

/** may reports whether the user may use an operation on something; pages hide what nobody may. @param {string} operation */
export const may = (operation) => me.get()?.may.includes(operation) ?? false;

/** headers are what shows that a request comes from this page. */
export const headers = () => ({ 'Mcpraft-Console': localStorage.getItem(keyName) ?? '' });

/** at is the address of a path of this node's admin port. @param {string} path */
export const at = (path) => new URL(path.replace(/^\//, ''), root);

/**
 * call asks the node. What it answers with an error is thrown as a Failure.
 * @param {string} method
 * @param {string} path such as /v1/status
 * @param {{query?: Record<string, unknown>, body?: unknown, headers?: Record<string, string>, signal?: AbortSignal}} [options]
 * @returns {Promise<any>}
 */
export async function call(method, path, options = {}) {
	const address = at(path);
	for (const [name, value] of Object.entries(options.query ?? {})) {
		if (value !== undefined && value !== '') address.searchParams.set(name, String(value));
	}
	const send = { ...headers(), ...options.headers };
	const reads = method === 'GET';
	if (reads) send['Mcpraft-Timeout'] = `${readWithin}s`;
	if (options.body !== undefined) send['Content-Type'] = 'application/json';
	const signal = AbortSignal.any([options.signal, reads && AbortSignal.timeout(silentAfter)].filter(Boolean));
	const asked = Date.now();
	let answer, text;
	try {
		answer = await fetch(address, { method, headers: send, body: options.body === undefined ? undefined : JSON.stringify(options.body), signal });
		text = await answer.text();
	} catch (error) {
		throw options.signal?.aborted ? error : silence(asked, reads);
	}
	if (answer.status >= 502 && !answer.headers.get('Content-Type')?.startsWith('application/json')) throw silence(asked, reads); // a proxy in front of it says so
	heard = Date.now();
	silentSince.set(0);
	const age = Number(answer.headers.get('Mcpraft-Staleness') ?? 0);
	if (answer.headers.has('Mcpraft-Staleness')) shownFrom.set(age > oldAfter ? Math.round((Date.now() - age) / 1000) * 1000 : 0);
	if (!answer.ok) throw failureOf(answer, text, path);
	if (!reads) await caughtUp(answer.headers);
	return answer.headers.get('Content-Type') === 'application/x-ndjson' ? lastLine(text) : text && JSON.parse(text);
}

let heard = 0; // when the node has last answered

/** silence notes that what was asked at that time has no answer. The node is gone unless it has answered something else since. */
function silence(/** @type {number} */ asked, /** @type {boolean} */ reads) {
	if (heard > asked) return new Failure('The node has not answered this request.', { hint: reads ? 'It answers others: try again.' : 'Look whether it was done before you repeat it.' });
	if (!silentSince.get()) silentSince.set(asked);
	return new Failure('This node does not answer.', { code: 'silent', hint: `It may have stopped, or your network is gone.${reads ? '' : ' Look whether it was done before you repeat it.'}` });
}

/** failureOf is the error in an answer. Some say that the user's rights are no longer what the page thinks. */
function failureOf(/** @type {Response} */ answer, /** @type {string} */ text, /** @type {string} */ path) {
	let error;
	try {
		error = JSON.parse(text).error;
	} catch {
		// it is not of the node
	}
	const failure = new Failure(error?.message ?? `The node answered ${answer.status} ${answer.statusText}.`, error);
	if (answer.status === 401) end(failure);
	if (answer.status === 403 && me.get() && path !== '/v1/me') whoAmI().catch(() => {}); // the failure says enough
	return failure;
}

/** end forgets a session that the node no longer takes. @param {Failure} why */
export function end(why) {
	if (!me.get()) return;
	ended.set(why);
	me.set(null);
}

// caughtUp waits until this node, which may not be the leader, has applied a change: what is read next shows it.
async function caughtUp(told) {
	const index = told.get('Mcpraft-Index');
	if (index) await get('/v1/me', { min_index: index, timeline: told.get('Mcpraft-Timeline') ?? '' }).catch(() => {});
}

// What takes its time is answered line by line: how far it is, and last {"result": …} or {"error": …}.
function lastLine(text) {
	const last = JSON.parse(text.trimEnd().split('\n').pop());
	if (last.error) throw new Failure(last.error.message, last.error);
	return last.result;
}

/**
 * get reads. Where the node cannot tell what is newest, because there is no leader or it does not hear it, what it
 * has is better than nothing: `shownFrom` says how old that may be.
 * @param {string} path @param {Record<string, unknown>} [query] @param {AbortSignal} [signal]
 */
export async function get(path, query, signal) {
	const lax = () => call('GET', path, { query: { ...query, consistency: 'any' }, signal });
	if (path.startsWith('/v1/backup') || !path.startsWith('/v1/')) return call('GET', path, { query, signal }); // not read from the replica
	if (leaderlessSince.get() || shownFrom.get()) return lax(); // without waiting to hear that again
	try {
		return await call('GET', path, { query, signal });
	} catch (error) {
		if (!['stale', 'no_leader', 'timeout'].includes(error.code)) throw error;
		return lax();
	}
}

/** signIn begins a session with a token, or with a code of mcpraft console. @param {{token?: string, code?: string}} by */
export async function signIn(by) {
	const { key } = await call('POST', '/console/signin', { body: by });
	localStorage.setItem(keyName, key);
	ended.set(null);
	await whoAmI();
}

export async function signOut() {
	await call('POST', '/console/signout').catch(() => {}); // the key is what counts
	localStorage.removeItem(keyName);
	me.set(null);
}

/** whoAmI finds out whether the session of this browser is still good, and for what. */
export async function whoAmI() {
	const key = localStorage.getItem(keyName);
	const now = key && (await get('/v1/me'));
	if (now && key === localStorage.getItem(keyName) && JSON.stringify(now) !== JSON.stringify(me.get())) me.set(now);
}
