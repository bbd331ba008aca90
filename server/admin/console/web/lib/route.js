// The location in the URL fragment: #/servers/crm?tab=tools.
import { store, useStore } from './store.js';

/** @param {string} segment */
function decode(segment) {
	try {
		return decodeURIComponent(segment);
	} catch {
		return segment; // a literal %
	}
}

/** @returns {{path: string[], query: Record<string, string>}} */
function parse() {
	const [, path, query] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash);
	return { path: path.split('/').filter(Boolean).map(decode), query: Object.fromEntries(new URLSearchParams(query)) };
}

/** The current location. */
export const route = store(parse());
addEventListener('hashchange', () => route.set(parse()));

/** href returns a link to a page. @param {...string} segments */
export const href = (...segments) => `#/${segments.map(encodeURIComponent).join('/')}`;

/** redirect changes the location without adding a history entry. @param {string} link */
export function redirect(link) {
	history.replaceState(null, '', link);
	route.set(parse());
}

/** setQuery changes parameters of the location, and removes those that are empty. @param {Record<string, string>} values */
export function setQuery(values) {
	const { path, query } = route.get();
	const next = Object.fromEntries(Object.entries({ ...query, ...values }).filter(([, value]) => value));
	const text = String(new URLSearchParams(next));
	route.set({ path, query: next });
	try {
		history.replaceState(null, '', href(...path) + (text && `?${text}`));
	} catch {
		// Safari limits the rate of history changes. The page is still correct.
	}
}

/** useQuery returns the parameters of the location. */
export const useQuery = () => useStore(route).query;

/** filtersOf parses the filters in a path: ['user', 'alice'] is {user: 'alice'}. @param {string[]} path @returns {Record<string, string>} */
export const filtersOf = (path) => Object.fromEntries(path.flatMap((name, i) => (i % 2 ? [] : [[name, path[i + 1] ?? '']])).filter(([, value]) => value));

/** filterHref returns the link that filtersOf parses. @param {string} page @param {Record<string, unknown>} filters */
export const filterHref = (page, filters) => href(page, ...Object.entries(filters).filter(([, value]) => value).flat().map(String));

/** docs returns the URL of a page of the manual. @param {string} page such as guides/clients.md */
export const docs = (page) => `https://github.com/mcpraft/mcpraft/blob/main/docs/${page}`;
