// Traffic of tools, servers and users. A denial is a policy's decision, so it never counts as an error.
import { number, took } from './words.js';

/** errorsOf returns the calls that failed. The API's `errors` also includes denials. @param {API.UseNumbers | undefined} use */
export const errorsOf = (use) => Math.max(0, (use?.errors ?? 0) - (use?.denied ?? 0));

/** columnsOfUse returns table columns for the last minute. @param {(item: any) => API.UseNumbers | undefined} of returns undefined if there were no calls */
export const columnsOfUse = (of) => [
	{ title: 'Calls/min', number: true, cell: (item) => number(of(item)?.calls ?? 0) },
	{ title: 'Errors/min', number: true, cell: (item) => number(errorsOf(of(item))) },
	{ title: 'Denied/min', number: true, cell: (item) => number(of(item)?.denied ?? 0) },
	{ title: 'p99', number: true, cell: (item) => took(of(item)?.p99_ms) },
];

/** @type {Record<string, string>} */
const denials = {
	role: 'no role allows the request',
	scope: 'the token lacks a scope',
	hidden: 'the tool is hidden or not approved',
	rate_limit: 'a rate limit rejected the request',
	block: 'the caller is blocked',
	token: 'the token is invalid',
};

/** denialText explains the reason for a denial. @param {string} reason */
export const denialText = (reason) => (Object.hasOwn(denials, reason) ? denials[reason] : reason);
