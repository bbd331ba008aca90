// Hooks that load data from the admin API, and poll it while the tab is visible.
import { useEffect, useRef, useState } from './html.js';
import { get, unreachableSince } from './api.js';
import { store, useStore } from './store.js';

const maxPages = 100;

/**
 * every calls f periodically while the tab is visible, and immediately when the tab becomes visible.
 * @param {number | (() => number)} ms
 * @param {() => unknown} f
 * @returns {() => void} stops the calls
 */
export function every(ms, f) {
	let timer = 0;
	let stopped = false;
	const schedule = () => {
		clearTimeout(timer);
		if (!stopped && !document.hidden) timer = setTimeout(run, typeof ms === 'number' ? ms : ms());
	};
	const run = async () => {
		await f();
		schedule();
	};
	const onVisibility = () => (document.hidden ? schedule() : run());
	document.addEventListener('visibilitychange', onVisibility);
	schedule();
	return () => {
		stopped = true;
		clearTimeout(timer);
		document.removeEventListener('visibilitychange', onVisibility);
	};
}

/** Counts the changes that the user has made. */
export const changes = store(0);

/** invalidate reloads all data on the page. Call it after a change. */
export const invalidate = () => changes.set(changes.get() + 1);

/**
 * @template T
 * @typedef {{data: T | undefined, error: import('./api.js').APIError | null, at: number, reload: () => Promise<void>}} Data
 */

/**
 * useLoad runs load when key changes, after each change by the user, and every ms. It retains the
 * previous data during a reload and after an error. An empty key loads nothing.
 * @template T
 * @param {string} key
 * @param {(showPartial: (data: T) => void) => Promise<T>} load can show partial data during the first load
 * @param {number} [ms]
 * @returns {Data<T>}
 */
export function useLoad(key, load, ms) {
	const [state, set] = useState({ data: undefined, error: null, at: 0, key: '', complete: false });
	const runs = useRef({ key, started: 0, shown: 0 }).current;
	runs.key = key;
	const reload = async () => {
		if (!key) return;
		const run = ++runs.started;
		const update = (/** @type {(old: typeof state) => typeof state} */ f) => {
			if (runs.key !== key || run < runs.shown) return; // a later response has arrived
			runs.shown = run;
			set(f);
		};
		try {
			const data = await load((partial) => update((old) => (old.key === key && old.complete ? old : { data: partial, error: null, at: Date.now(), key, complete: false })));
			update(() => ({ data, error: null, at: Date.now(), key, complete: true }));
		} catch (error) {
			update((old) => (old.key === key ? { ...old, error } : { data: undefined, error, at: 0, key, complete: false }));
		}
	};
	useEffect(() => {
		reload();
		return ms ? every(ms, reload) : undefined;
	}, [key, ms, useStore(changes)]);
	const unreachable = useStore(unreachableSince);
	useEffect(() => void (!unreachable && state.error?.code === 'offline' && reload()), [unreachable]);
	return state.key === key ? { data: state.data, error: state.error, at: state.at, reload } : { data: undefined, error: null, at: 0, reload };
}

/** useData reads one route. A false route reads nothing. @param {string | false} route @param {Record<string, unknown>} [query] @param {number} [ms] @returns {Data<any>} */
export const useData = (route, query, ms) => useLoad(route ? route + JSON.stringify(query ?? {}) : '', () => get(String(route), query), ms);

/**
 * getAll reads up to maxPages pages of a list. The result has next if it is incomplete.
 * @param {string} route @param {Record<string, unknown>} [query] @param {(list: {items: any[], next?: string}) => void} [onPage]
 */
export async function getAll(route, query, onPage) {
	let list = { items: [], next: undefined };
	for (let i = 0; i < maxPages; i++) {
		const page = await get(route, { limit: 1000, ...query, after: list.next });
		list = { items: list.items.concat(page.items), next: page.next };
		if (!page.next) break;
		onPage?.(list);
	}
	return list;
}

/** useAll reads a whole list, and shows each page as it arrives. @param {string | false} route @param {Record<string, unknown>} [query] @param {number} [ms] @returns {Data<{items: any[], next?: string}>} */
export const useAll = (route, query, ms) => useLoad(route ? route + JSON.stringify(query ?? {}) : '', (show) => getAll(String(route), query, show), ms);

/**
 * usePages reads a list 100 items at a time, for lists that are too long for useAll.
 * @param {string | false} route
 * @param {Record<string, unknown>} query
 * @param {{cursor?: string, ms?: number}} [options] cursor names the parameter that takes a page's next
 */
export function usePages(route, query, { cursor = 'after', ms } = {}) {
	const key = route + JSON.stringify(query);
	const [position, setPosition] = useState({ key, cursors: [] });
	const cursors = position.key === key ? position.cursors : [];
	const list = useData(route, { limit: 100, ...query, [cursor]: cursors.at(-1) }, ms);
	return {
		...list,
		page: cursors.length + 1,
		previous: cursors.length ? () => setPosition({ key, cursors: cursors.slice(0, -1) }) : null,
		next: list.data?.next ? () => setPosition({ key, cursors: [...cursors, list.data.next] }) : null,
	};
}
