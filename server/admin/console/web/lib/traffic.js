// Traffic of tools, servers and users. A denial is a policy decision, so it never counts as an error.
import { useMemo, useRef } from './html.js';
import { can } from './api.js';
import { linkToCalls } from './calls.js';
import { useData } from './data.js';
import { latency, number } from './format.js';
import { periodOf } from './samples.js';

/** @typedef {API.UseNumbers & {period?: ReturnType<typeof periodOf>}} Use period limits the links to the calls that were counted */

/** errorsOf returns the calls that failed. The API's `errors` also includes denials and the callers' own errors. @param {API.UseNumbers | undefined} use */
export const errorsOf = (use) => Math.max(0, (use?.errors ?? 0) - (use?.denied ?? 0) - (use?.caller_errors ?? 0));

/** attemptsOf returns the calls that either succeeded or are errors. @param {API.UseNumbers} use */
export const attemptsOf = (use) => use.calls - use.errors + errorsOf(use);

/** errorShare returns the percentage of attempts that failed. @param {API.UseNumbers | undefined} use */
export const errorShare = (use) => (use && attemptsOf(use) > 0 ? (100 * errorsOf(use)) / attemptsOf(use) : undefined);

/** linkedCount links a number other than 0 to the calls of a server or tool. @param {Use | undefined} use @param {number | undefined} n @param {string} show @param {string} [unit] */
function linkedCount(use, n, show, unit) {
	const [server, ...tool] = use?.name.split('__') ?? [];
	return linkToCalls(number(n, unit), n > 0 && server !== '_other' && tool[0] !== '_other' && { show, server, tool: tool.join('__'), ...use.period });
}

/** useTraffic returns the traffic by name, if the user is allowed to read it. @param {'servers' | 'tools' | 'users'} list @param {{name: string, seconds: number}} [range] @returns {Map<string, Use> | undefined} */
export function useTraffic(list, range = { name: '1m', seconds: 60 }) {
	const { data } = useData(can('metrics.show') && '/v1/metrics', { since: '10s', window: range.name }, 10_000);
	const shown = useRef(undefined); // the columns stay while another range loads
	return useMemo(() => (shown.current = data ? new Map((data[list] ?? []).map((/** @type {API.UseNumbers} */ use) => [use.name, { ...use, period: periodOf(data, range.seconds) }])) : shown.current), [data]);
}

/**
 * trafficColumns returns table columns for the selected range.
 * @param {(item: any) => Use | undefined} of returns undefined if there were no calls
 * @returns {import('../ui/table.js').Column[]}
 */
export const trafficColumns = (of) => [
	{ title: 'Calls', style: 'num wide', sort: (item) => of(item)?.calls ?? 0, cell: (item) => linkedCount(of(item), of(item)?.calls ?? 0, '') },
	{ title: 'Errors', style: 'num wide', sort: (item) => errorShare(of(item)) ?? -1, cell: (item) => linkedCount(of(item), errorShare(of(item)), 'errors', '%') },
	{ title: 'Denied', style: 'num wide', sort: (item) => of(item)?.denied ?? 0, cell: (item) => linkedCount(of(item), of(item)?.denied ?? 0, 'denied') },
	{ title: 'Peak p99', style: 'num wide', sort: (item) => of(item)?.p99_ms ?? -1, cell: (item) => latency(of(item)?.p99_ms) },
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
