// The part of one server that a role covers. It summarizes the rules; only the access check evaluates them.

/** The permission that each kind of item requires. */
const uses = { tool: 'tools.call', prompt: 'prompts.get', resource: 'resources.read' };

/** matches reports whether name matches a pattern with wildcards. @param {string} pattern @param {string} name */
const matches = (pattern, name) => new RegExp(`^${pattern.split(/\*+/).map((part) => part.replace(/\W/g, '\\$&')).join('.*')}$`).test(name);

/** coverage returns how many items of a kind a resource pattern selects at a server. @param {string} pattern @param {string} kind @param {string} server @param {string} via a virtual server, or '' @returns {'all' | 'some' | ''} */
function coverage(pattern, kind, server, via) {
	const [, what, where, item] = /^(\w+)\/(.+?)(?:(?:\/|__)(.*))?$/s.exec(pattern) ?? [];
	if (pattern === '*' || (what === 'server' && (matches(where, server) || (via && matches(where, via))))) return 'all';
	return what === kind && matches(where, server) ? (item === '*' ? 'all' : 'some') : '';
}

/**
 * reachOf returns what the holder of a role can use at a server, or null for nothing.
 * @param {API.Role} role @param {string[] | undefined} on the restriction of the grant or token @param {string} server @param {string} [via] a virtual server that includes the server
 * @returns {{kinds: string[], only: string[][], except: string[]} | null} an item must match a pattern of each list in only
 */
export function reachOf(role, on, server, via = '') {
	const allow = role.resources.filter((p) => !p.startsWith('!'));
	const deny = role.resources.filter((p) => p.startsWith('!')).map((p) => p.slice(1));
	const lists = on?.length ? [allow, on] : [allow];
	const has = (/** @type {string[]} */ list, /** @type {string} */ kind, /** @type {string} */ amount) => list.some((p) => coverage(p, kind, server, via) === amount);
	const kinds = Object.keys(uses).filter((kind) => role.permissions.some((p) => matches(p, uses[kind])) && !has(deny, kind, 'all') && lists.every((list) => has(list, kind, 'all') || has(list, kind, 'some')));
	const partial = (/** @type {string[]} */ list) => list.filter((p) => kinds.some((kind) => !has(list, kind, 'all') && coverage(p, kind, server, via)));
	return kinds.length ? { kinds, only: lists.map(partial).filter((list) => list.length), except: partial(deny) } : null;
}

/** onlyUses reports whether a role has no permission for the admin API. @param {API.Role} role */
export const onlyUses = (role) => role.permissions.every((p) => Object.values(uses).includes(p));

/** allowsTool reports whether a role covers a tool, apart from its condition. @param {API.Role} role @param {string[]} on the restriction of the grant @param {string} server @param {string} tool */
export function allowsTool(role, on, server, tool) {
	const selects = (/** @type {string} */ p) => [`server/${server}`, `tool/${server}/${tool}`, `tool/${server}__${tool}`].some((name) => p === '*' || (matches(p, name) && p.split('/', 3).length === name.split('/', 3).length));
	return role.permissions.some((p) => matches(p, uses.tool)) && on.some(selects) && role.resources.some(selects) && !role.resources.some((p) => p.startsWith('!') && selects(p.slice(1)));
}

/** virtualsOf returns the virtual servers that include items of a server. @template {{items: {of: string}[]}} V @param {V[]} virtuals @param {string} server */
export const virtualsOf = (virtuals, server) => virtuals.filter((v) => v.items.some(({ of }) => Object.keys(uses).some((kind) => coverage(of, kind, server, ''))));
