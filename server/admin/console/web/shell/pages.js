// The list of pages.
import { can, get } from '../lib/api.js';
import { sentence } from '../lib/format.js';
import { store } from '../lib/store.js';

/**
 * @typedef {object} PageEntry
 * @property {string} name the first segment of the URL, and the module in the pages directory
 * @property {string} title
 * @property {string} icon
 * @property {string} [group]
 * @property {string} [parent] the page that shares its sidebar entry, and shows this page as a tab
 * @property {string} [key] follows g to open the page
 * @property {string[]} needs the user must be allowed to use one of these operations
 * @property {boolean} [openDetails] any user can open the page of one object, and the API decides what they see
 * @property {string} [kind] is set for a declared kind, which uses the generic page
 */

/** @type {PageEntry[]} */
const builtIn = [
	{ name: 'overview', title: 'Overview', icon: 'overview', key: 'o', needs: ['cluster.status', 'upstreams.list'] },
	{ name: 'servers', title: 'Servers', icon: 'server', group: 'Catalog', key: 's', needs: ['upstreams.list'] },
	{ name: 'virtual', title: 'Virtual servers', icon: 'virtual', parent: 'servers', key: 'v', needs: ['virtuals.list'] },
	{ name: 'listings', title: 'Listings', icon: 'docs', parent: 'servers', needs: ['listings.list'], kind: 'listing' },
	{ name: 'sources', title: 'Sources', icon: 'download', parent: 'servers', needs: ['sources.list'], kind: 'source' },
	{ name: 'tools', title: 'Tools', icon: 'tool', group: 'Catalog', key: 't', needs: ['tools.list'] },
	{ name: 'calls', title: 'Calls', icon: 'calls', group: 'Activity', key: 'l', needs: ['audit.read'] },
	{ name: 'usage', title: 'Usage', icon: 'usage', group: 'Activity', needs: ['usage.read'] },
	{ name: 'approvals', title: 'Approvals', icon: 'approval', group: 'Activity', key: 'p', needs: ['approvals.list'], openDetails: true },
	{ name: 'tasks', title: 'Tasks', icon: 'clock', parent: 'calls', needs: ['tasks.list'] },
	{ name: 'sessions', title: 'Sessions', icon: 'session', parent: 'calls', key: 'e', needs: ['sessions.list'] },
	{ name: 'audit', title: 'Audit log', icon: 'audit', group: 'Activity', key: 'u', needs: ['audit.read'] },
	{ name: 'users', title: 'Users', icon: 'user', group: 'Security', needs: ['users.read'] },
	{ name: 'access', title: 'Access', icon: 'lock', group: 'Security', key: 'a', needs: ['access.show', 'tokens.list', 'firewall.show', 'access.explain'] },
	{ name: 'credentials', title: 'Credentials', icon: 'key', group: 'Security', needs: ['credentials.list', 'connections.list'] },
	{ name: 'guardrails', title: 'Guardrails', icon: 'shield', group: 'Security', needs: ['guardrails.list'] },
	{ name: 'limits', title: 'Rate limits', icon: 'limit', parent: 'guardrails', key: 'r', needs: ['limits.list'] },
	{ name: 'cluster', title: 'Cluster', icon: 'cluster', group: 'Operations', key: 'c', needs: ['cluster.status'] },
	{ name: 'backups', title: 'Backups', icon: 'backup', parent: 'cluster', key: 'b', needs: ['backups.status'] },
	{ name: 'settings', title: 'Settings', icon: 'settings', group: 'Operations', needs: ['sessions.settings', 'audit.settings', 'cache.status'] },
];

/** The groups of the sidebar, in order. */
export const groups = [undefined, 'Catalog', 'Activity', 'Security', 'Operations'];

/** All pages. complete is false until the declared kinds are known. */
export const pages = store({ all: builtIn, complete: false });

/** canRead reports whether the user is allowed to open a page. @param {PageEntry} page */
export const canRead = (page) => page.needs.some(can);

/** sectionOf returns the pages that share a sidebar entry with page. The entry opens the first. @param {PageEntry | undefined} page @param {PageEntry[]} readable */
export const sectionOf = (page, readable) => readable.filter((p) => page && (p.parent ?? p.name) === (page.parent ?? page.name));

/** groupOf returns the heading of a page's sidebar entry. @param {PageEntry} page */
export const groupOf = (page) => (builtIn.find((p) => p.name === page.parent) ?? page).group;

/** loadDeclaredPages adds a page for each declared kind that has no page of its own. */
export async function loadDeclaredPages() {
	const { items } = await get('/v1/kinds', { brief: true }).catch(() => ({ items: [] })); // the other pages still work
	const declared = items.filter((k) => k.plural && !builtIn.some((p) => p.name === k.plural))
		.map((k) => ({ name: k.plural, title: sentence(k.plural), icon: 'file', parent: 'settings', needs: [`${k.plural}.list`], kind: k.kind }));
	pages.set({ all: [...builtIn, ...declared], complete: true });
}
