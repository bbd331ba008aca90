// Observable values that components share.
import { useLayoutEffect, useState } from './html.js';

/**
 * @template T
 * @typedef {{get: () => T, set: (value: T) => void, watch: (f: () => void) => () => void}} Store
 */

/**
 * store returns a value that notifies its watchers when it changes.
 * @template T
 * @param {T} value
 * @returns {Store<T>}
 */
export function store(value) {
	const watchers = new Set();
	return {
		get: () => value,
		set(next) {
			if (Object.is(next, value)) return;
			value = next;
			for (const watch of [...watchers]) watch();
		},
		watch(f) {
			watchers.add(f);
			return () => watchers.delete(f);
		},
	};
}

/**
 * useStore returns the value of a store, and renders the component again when the value changes.
 * @template T
 * @param {Store<T>} s
 * @returns {T}
 */
export function useStore(s) {
	const [, rerender] = useState({});
	useLayoutEffect(() => s.watch(() => rerender({})), [s]);
	return s.get();
}
