// The access rules.
import { call, get } from './api.js';

const maxPages = 100;

/** The label and description of each access mode. @type {Record<string, [string, string]>} */
export const accessModes = {
	open: ['Open', 'Every authenticated client can use every tool, except API tokens that have roles.'],
	observe: ['Observe', 'Requests that no role allows succeed, and are recorded.'],
	enforce: ['Enforce', 'Requests that no role allows are denied.'],
};

/** getAccess returns all roles, grants and blocks that the user can see. @returns {Promise<API.Access>} */
export async function getAccess() {
	let all = await get('/v1/access');
	for (let i = 0; all.next && i < maxPages; i++) {
		const page = await get('/v1/access', { after: all.next });
		all = { ...all, next: page.next, roles: [...all.roles, ...page.roles], grants: [...all.grants, ...page.grants], blocks: [...all.blocks, ...page.blocks] };
	}
	return all;
}

/** changeAccess applies one atomic change. @param {API.AccessChange} body @param {number} [revision] of all rules */
export const changeAccess = (body, revision) => call('POST', '/v1/access', { body, revision });

/** objectName returns the name by which owners and forms identify a document's object. @param {string} kind @param {any} object a spec, with its name if it has one @returns {string} */
export const objectName = (kind, object) => (kind === 'grant' ? `${object.role} to ${object.subject}` : kind === 'block' ? object.subject : object.name ?? '');

/** A GrantPart is one part of a grant, with its position in the whole grant. @typedef {API.Grant & {part: number, whole: API.Grant}} GrantPart */

/** partsOf returns each part of a grant as a grant of its own. @param {API.Grant} whole @returns {GrantPart[]} */
export const partsOf = (whole) => [whole, ...(whole.also ?? [])].map(({ on, scopes, expires }, part) => ({ ...whole, on, scopes, expires, also: undefined, part, whole }));

/** wholeGrant returns the spec of a grant whose form edits one part. @param {Pick<import('../kinds/spec.js').Draft, 'spec' | 'old'>} draft @returns {any} */
export function wholeGrant({ spec, old }) {
	if (!old?.object.whole.also) return spec;
	const parts = partsOf(old.object.whole).with(old.object.part, spec);
	const [first, ...also] = parts.map((part) => Object.fromEntries(['on', 'scopes', 'expires'].filter((key) => part[key]).map((key) => [key, part[key]])));
	return { subject: spec.subject, role: spec.role, ...first, also };
}
