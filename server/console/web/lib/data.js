// What pages show is asked of the node, kept while it is asked again, and asked again only while
// somebody looks.
import { useEffect, useRef, useState } from './html.js';
import { get, silentSince } from './api.js';
import { useStore } from './store.js';

/**
 * every calls f now and then, not while the tab is hidden, and at once when it is shown again.
 * @param {number | (() => number)} ms asked each time
 * @param {() => unknown} f
 * @returns {() => void} ends it
 */
export function every(ms, f) {
	let timer = 0;
	let ended = false;
	const next = () => {
		clearTimeout(timer);
		if (!ended && !document.hidden) timer = setTimeout(run, typeof ms === 'number' ? ms : ms());
	};
	const run = async () => {
		await f();
		next();
	};
	const shown = () => (document.hidden ? next() : run());
	document.addEventListener('visibilitychange', shown);
	next();
	return () => {
		ended = true;
		clearTimeout(timer);
		document.removeEventListener('visibilitychange', shown);
	};
}

/**
 * @template T
 * @typedef {{data: T | undefined, error: import('./api.js').Failure | null, at: number, reload: () => Promise<void>}} Data
 */

/**
 * useData reads a path of the API, again every `ms` if that is given. What was read before stays until
 * there is something newer, also after an error; `at` says when it was read. What was missed while the node was
 * gone is asked for when it is back.
 * @param {string} path '' reads nothing
 * @param {Record<string, unknown>} [query]
 * @param {number} [ms]
 * @returns {Data<any>}
 */
export function useData(path, query, ms) {
	const [state, set] = useState({ data: undefined, error: null, at: 0, of: '' });
	const of = path + JSON.stringify(query ?? {});
	const latest = useRef('');
	latest.current = of;
	const reload = async () => {
		if (!path) return;
		try {
			const data = await get(path, query);
			if (latest.current === of) set({ data, error: null, at: Date.now(), of });
		} catch (error) {
			if (latest.current === of) set((old) => ({ ...old, data: old.of === of ? old.data : undefined, error, of }));
		}
	};
	useEffect(() => {
		reload();
		return ms ? every(ms, reload) : undefined;
	}, [of, ms]);
	const silent = useStore(silentSince);
	useEffect(() => void (!silent && state.error?.code === 'silent' && reload()), [silent]);
	return { data: state.of === of ? state.data : undefined, error: state.of === of ? state.error : null, at: state.at, reload };
}
