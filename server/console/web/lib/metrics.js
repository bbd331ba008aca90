// The history of the cluster's metrics.
import { useMemo } from './html.js';
import { can, get } from './api.js';
import { useLoad } from './data.js';
import { merge, mergeTerms, restartedNodes } from './samples.js';

/** @typedef {API.Numbers & {terms: import('./samples.js').Term[], restarted: {node: string, from: string}[]}} Metrics */

/**
 * useMetrics loads the whole range once, and then polls only new samples. The history is in cluster;
 * each entry of nodes has only the samples of the latest response.
 * @param {import('../ui/plot.js').Range} range
 * @param {string} [server] adds the traffic of this server to each sample
 * @returns {import('./data.js').Data<Metrics>}
 */
export function useMetrics(range, server = '') {
	const history = useMemo(() => ({ cluster: [], terms: [], restarted: null }), [range, server]);
	return useLoad(can('metrics.show') ? `${range.name} ${server}` : '', async () => {
		const received = await get('/v1/metrics', { since: history.cluster.at(-1)?.timestamp ?? `${range.seconds}s`, step: `${range.step}s`, server });
		history.cluster = merge(history.cluster, received.cluster, range.seconds);
		history.terms = mergeTerms(history.terms, received.nodes);
		history.restarted ??= restartedNodes(received, range.step);
		return { ...received, ...history };
	}, 10_000);
}
