// The access rules.
import { APIError, call, get } from './api.js';

const maxPages = 100;

/** The label and description of each access mode. @type {Record<string, [string, string]>} */
export const accessModes = {
	open: ['Open', 'Every authenticated client can use every tool, except API tokens that have roles.'],
	observe: ['Observe', 'Requests that no role allows succeed, and are recorded.'],
	enforce: ['Enforce', 'Requests that no role allows are denied.'],
};

/** getAccess returns all roles, grants and blocks that the user can see, or else the holders at a server. @param {string} [server] @returns {Promise<API.Access>} */
export async function getAccess(server) {
	let all = { holders: [], ...(await get('/v1/access', { server })) };
	for (let i = 0; all.next && i < maxPages; i++) {
		const page = await get('/v1/access', { server, after: all.next });
		all = { ...all, next: page.next, roles: [...all.roles, ...page.roles], grants: [...all.grants, ...page.grants], blocks: [...all.blocks, ...page.blocks], holders: [...all.holders, ...(page.holders ?? [])] };
	}
	return all;
}

/** changeAccess applies one atomic change. @param {API.AccessChange} body @param {number} [revision] of all rules */
export const changeAccess = (body, revision) => call('POST', '/v1/access', { body, revision });

/** accessRequest returns the request that makes one atomic change. @param {API.AccessChange} body */
export const accessRequest = (body) => ({ method: 'POST', route: '/v1/access', body });

/** objectName returns the name by which owners and forms identify a document's object. @param {string} kind @param {any} object a spec, with its name if it has one @returns {string} */
export const objectName = (kind, object) => (kind === 'grant' ? `${object.role} to ${object.subject}` : kind === 'block' ? object.subject : object.name ?? '');

/** A GrantPart is one part of a grant, with its position in the whole grant. @typedef {API.Grant & {part: number, whole: API.Grant}} GrantPart */

/** partsOf returns each part of a grant as a grant of its own. @param {API.Grant} whole @returns {GrantPart[]} */
export const partsOf = (whole) => [whole, ...(whole.also ?? [])].map(({ on, scopes, expires }, part) => ({ ...whole, on, scopes, expires, also: undefined, part, whole }));

/** wholeGrant returns the spec of a grant whose form edits one part. @param {Pick<import('../kinds/spec.js').Draft, 'spec' | 'old'>} draft @returns {any} */
export function wholeGrant({ spec, old }) {
	if (!old?.object.whole.also) return spec;
	return grantOf(spec, partsOf(old.object.whole).with(old.object.part, spec));
}

/** @param {{subject: string, role: string}} holder @param {any[]} parts @returns {any} */
function grantOf({ subject, role }, parts) {
	const [first, ...also] = parts.map((part) => Object.fromEntries(['on', 'scopes', 'expires'].filter((key) => part[key]).map((key) => [key, part[key]])));
	return { subject, role, ...first, also };
}

/** withoutPart returns the change that removes a part of a grant that has others. @param {GrantPart} g @returns {API.AccessChange} */
export const withoutPart = (g) => ({ grants: [grantOf(g, partsOf(g.whole).filter(({ part }) => part !== g.part))] });

/** removePart removes a part of a grant that has others, even if they share its resources. @param {GrantPart} g */
export async function removePart(g) {
	const all = await getAccess();
	if (all.grants.find((other) => objectName('grant', other) === objectName('grant', g))?.revision !== g.revision) {
		throw new APIError('the grant has changed since you opened the page', { code: 'precondition_failed' });
	}
	return changeAccess(withoutPart(g), all.revision);
}

/** somebody returns the caller of a check, or undefined for the signed-in user. @param {string} [subject] a person, a group or token/NAME @param {string} [group] @returns {API.Somebody | undefined} */
export function somebody(subject, group) {
	const token = /^token\/(.+)/.exec(subject ?? '')?.[1];
	return subject || group ? { token, user: (!token && subject) || undefined, groups: group ? [group] : undefined } : undefined;
}

/** onlyUses reports whether a role has no permission for the admin API. @param {API.Role} role */
export const onlyUses = (role) => role.permissions.every((p) => ['tools.call', 'prompts.get', 'resources.read'].includes(p));
