// The samples of each node, and the Raft series that derive from them.
import { useMemo } from '../lib/html.js';
import { can, get } from '../lib/api.js';
import { useLoad } from '../lib/data.js';
import { merge, mergeTerms, timeSeries } from '../lib/samples.js';

/** @typedef {API.Sample & {timestamp: string}} Sample */
/** @typedef {{samples: Map<string, Sample[]>, problems: Map<string, string>, terms: import('../lib/samples.js').Term[]}} History */

/**
 * useNodeHistory loads the whole range once, and then polls only new samples.
 * @param {import('../ui/plot.js').Range} range
 * @param {string} [node] selects one node
 * @returns {import('../lib/data.js').Data<History>}
 */
export function useNodeHistory(range, node = '') {
	const known = useMemo(() => ({ samples: new Map(), terms: [], since: undefined }), [range, node]);
	return useLoad(can('metrics.show') ? `${range.name} ${node}` : '', async () => {
		/** @type {API.Numbers} */
		const { nodes, cluster } = await get('/v1/metrics', { since: known.since ?? `${range.seconds}s`, step: `${range.step}s`, node });
		known.samples = new Map(nodes.map((n) => [n.node, merge(known.samples.get(n.node) ?? [], n.samples.map((s) => ({ ...s, timestamp: s.app.timestamp })), range.seconds)]));
		known.terms = mergeTerms(known.terms, nodes);
		known.since = cluster.at(-1)?.timestamp ?? known.since;
		return { samples: known.samples, terms: known.terms, problems: new Map(nodes.map((n) => [n.node, n.problem])) };
	}, 10_000);
}

/**
 * raftSeries aligns the samples of all nodes. The nodes do not sample at the same instant, so a
 * node's lag is measured against its own commit index and the highest commit index of earlier steps.
 * @param {Map<string, Sample[]>} samples @param {number} step in seconds
 */
export function raftSeries(samples, step) {
	/** @type {Map<number, Map<string, API.Sample['raft']>>} */
	const steps = new Map();
	for (const [node, list] of samples) {
		for (const { timestamp, raft } of list) {
			const at = Math.floor(Date.parse(timestamp) / 1000 / step) * step;
			steps.set(at, (steps.get(at) ?? new Map()).set(node, raft));
		}
	}
	let highest = 0;
	const points = [...steps].sort(([a], [b]) => a - b).map(([at, nodes]) => {
		const earlier = highest;
		highest = Math.max(highest, ...[...nodes.values()].map((r) => r.committed_index));
		return { timestamp: new Date(at * 1000).toISOString(), nodes, earlier };
	});
	const { times, values } = timeSeries(points, (p) => p.timestamp, step);
	const lag = (/** @type {string} */ node) => values(({ nodes, earlier }) => {
		const raft = nodes.get(node);
		return raft && Math.max(0, Math.max(earlier, raft.committed_index) - raft.applied_index);
	});
	const worst = (/** @type {'commit_p50' | 'commit_p99'} */ key) => values((p) => [...p.nodes.values()].map((r) => r[key]).filter((v) => v >= 0).sort((a, b) => b - a)[0]);
	return { times, lag, commitP50: worst('commit_p50'), commitP99: worst('commit_p99') };
}

/** commitRate returns the commits per second in about the last minute. @param {Sample[]} samples */
export function commitRate(samples) {
	const last = samples.at(-1);
	const age = (/** @type {Sample} */ s) => (Date.parse(last.timestamp) - Date.parse(s.timestamp)) / 1000;
	const first = samples.find((s) => age(s) <= 60);
	return first === last ? undefined : Math.max(0, last.raft.committed_index - first.raft.committed_index) / age(first);
}

/** memoryPercent returns the share of memory in use. @param {API.Sample['system'] | undefined} system */
export const memoryPercent = (system) => (system?.memory && system.memory_total ? (100 * system.memory) / system.memory_total : undefined);
