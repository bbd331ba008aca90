// Writes that send only the fields that they change, as JSON merge patches (RFC 7396).
import { APIError, call, get } from './api.js';

/** isObject reports whether a merge patch descends into value. An array and an exact number are replaced as a whole. @param {unknown} value */
const isObject = (value) => value?.constructor === Object;

/**
 * changes returns the merge patch that turns before into after.
 * @param {Record<string, any>} before @param {Record<string, any>} after @returns {Record<string, any>}
 */
export function changes(before, after) {
	const entries = [];
	for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) {
		const old = Object.hasOwn(before, key) ? before[key] : undefined;
		const value = Object.hasOwn(after, key) ? after[key] : undefined;
		if (isObject(old) && isObject(value)) {
			const inner = changes(old, value);
			if (Object.keys(inner).length) entries.push([key, inner]);
		} else if (JSON.stringify(old) !== JSON.stringify(value)) {
			entries.push([key, value ?? null]);
		}
	}
	return Object.fromEntries(entries);
}

/**
 * merged returns a copy of target with a merge patch applied.
 * @param {Record<string, any>} target @param {Record<string, any>} patch @returns {Record<string, any>}
 */
export function merged(target, patch) {
	const result = new Map(Object.entries(target));
	for (const [key, value] of Object.entries(patch)) {
		if (value === null) {
			result.delete(key);
		} else if (isObject(value) && isObject(result.get(key))) {
			result.set(key, merged(result.get(key), value));
		} else {
			result.set(key, value);
		}
	}
	return Object.fromEntries(result);
}

/**
 * saveForm creates an object, or changes the fields in which spec differs from the object that the form has shown.
 * The change fails if someone else has changed the object since then.
 * @param {string} route
 * @param {{spec: any, old: {spec: any, revision: number} | null}} draft
 * @param {Record<string, unknown>} [query]
 */
export function saveForm(route, { spec, old }, query) {
	if (!old) return call('PUT', route, { query, body: spec });
	return call('PATCH', route, { query, body: changes(old.spec, spec), revision: old.revision });
}

/**
 * requireUnchanged throws if someone else has changed a field that a patch changes. It is for settings without a revision.
 * @param {Record<string, any>} shown the settings when the form was opened @param {Record<string, any>} stored @param {Record<string, any>} patch
 */
export function requireUnchanged(shown, stored, patch) {
	if (!Object.keys(changes(shown, stored)).some((key) => key in patch)) return;
	throw new APIError('the settings have changed since you opened the form', { code: 'precondition_failed', details: { reason: 'changed' } });
}

/** saveAndRead is like saveForm, and returns the object if the user can read it. Only a read has the object's warnings. @param {string} route @param {Parameters<typeof saveForm>[1]} draft */
export async function saveAndRead(route, draft) {
	await saveForm(route, draft);
	return get(route).catch(() => null);
}
