// Traffic of tools, servers and users. A denial is a policy decision, so it never counts as an error.
import { useMemo } from './html.js';
import { can } from './api.js';
import { useData } from './data.js';
import { latency, number } from './format.js';

/** errorsOf returns the calls that failed. The API's `errors` also includes denials. @param {API.UseNumbers | undefined} use */
export const errorsOf = (use) => Math.max(0, (use?.errors ?? 0) - (use?.denied ?? 0));

/** errorShare returns the percentage of failures among the calls that were not denied. @param {API.UseNumbers | undefined} use */
export const errorShare = (use) => (use && use.calls > use.denied ? (100 * errorsOf(use)) / (use.calls - use.denied) : undefined);

/** useTraffic returns the traffic of the last minute by name, if the user is allowed to read it. @param {'servers' | 'tools'} list @returns {Map<string, API.UseNumbers> | undefined} */
export function useTraffic(list) {
	const { data } = useData(can('metrics.show') && '/v1/metrics', { since: '1s' }, 10_000);
	return useMemo(() => data && new Map(data[list].map((/** @type {API.UseNumbers} */ use) => [use.name, use])), [data]);
}

/**
 * trafficColumns returns table columns for the last minute.
 * @param {(item: any) => API.UseNumbers | undefined} of returns undefined if there were no calls
 * @returns {import('../ui/table.js').Column[]}
 */
export const trafficColumns = (of) => [
	{ title: 'Calls/min', style: 'num wide', sort: (item) => of(item)?.calls ?? 0, cell: (item) => number(of(item)?.calls ?? 0) },
	{ title: 'Errors', style: 'num wide', sort: (item) => errorShare(of(item)) ?? -1, cell: (item) => number(errorShare(of(item)), '%') },
	{ title: 'Denied/min', style: 'num wide', sort: (item) => of(item)?.denied ?? 0, cell: (item) => number(of(item)?.denied ?? 0) },
	{ title: 'p99', style: 'num wide', sort: (item) => of(item)?.p99_ms ?? -1, cell: (item) => latency(of(item)?.p99_ms) },
];

/** @type {Record<string, string>} */
const denials = {
	role: 'no role allows the request',
	scope: 'the token lacks a scope',
	hidden: 'the tool is hidden or not approved',
	rate_limit: 'rate limit exceeded',
	block: 'the caller is blocked',
	token: 'the token is invalid',
	guardrail: 'blocked by a guardrail',
	approval: 'the call is not approved',
};

/** denialText explains the reason for a denial. @param {string} reason */
export const denialText = (reason) => (Object.hasOwn(denials, reason) ? denials[reason] : reason);
