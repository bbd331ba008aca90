// The history of the cluster's metrics.
import { useMemo } from './html.js';
import { can, get } from './api.js';
import { useLoad } from './data.js';
import { merge, mergeTerms, minutes, periodOf, restartedNodes, sampleSeconds } from './samples.js';

/** @typedef {API.Numbers & {minutes: import('./samples.js').Minutes, period: ReturnType<typeof periodOf>, terms: import('./samples.js').Term[], restarted: {node: string, from: string}[]}} Metrics */

/**
 * useMetrics loads the whole range once, and then polls only the last minute. The history is in minutes;
 * cluster and nodes have only the samples of the latest response. The lists cover the range.
 * @param {import('../ui/plot.js').Range} range
 * @param {string} [server] selects the traffic of this server
 * @returns {import('./data.js').Data<Metrics>}
 */
export function useMetrics(range, server = '') {
	const history = useMemo(() => ({ samples: new Map(), since: '', terms: [], restarted: null }), [range, server]);
	const seconds = range.seconds + 60 + 2 * sampleSeconds; // the first point covers the minute before the range
	return useLoad(can('metrics.show') ? `${range.name} ${server}` : '', async () => {
		/** @type {API.Numbers} */
		const received = await get('/v1/metrics', { since: history.since || `${seconds}s`, server, window: range.name });
		for (const { node, samples } of received.nodes) history.samples.set(node, merge(history.samples.get(node) ?? [], samples.map((s) => s.app), seconds));
		const period = periodOf(received, range.seconds);
		history.since = periodOf(received, 60).since ?? history.since; // each response must have every node's latest sample
		const current = [...history.samples.keys()].map((node) => received.nodes.some((n) => n.node === node && n.samples.length > 0));
		history.terms = mergeTerms(history.terms, received.nodes);
		history.restarted ??= restartedNodes(received, sampleSeconds);
		return { ...received, terms: history.terms, restarted: history.restarted, period, minutes: minutes([...history.samples.values()], !!server, range.seconds, current) };
	}, 10_000);
}
