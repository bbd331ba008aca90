// Time series for plots. All times come from the nodes, because the browser's clock can be wrong.

const seconds = (/** @type {string} */ time) => Date.parse(time) / 1000;

/**
 * merge appends new samples, which replace known samples of the same step, and drops samples older than range.
 * @template {{timestamp: string}} T
 * @param {T[]} known @param {T[]} received @param {number} range in seconds
 */
export function merge(known, received, range) {
	const all = [...known.filter((s) => !received.length || seconds(s.timestamp) < seconds(received[0].timestamp)), ...received];
	return all.filter((s) => seconds(s.timestamp) >= seconds(all.at(-1).timestamp) - range);
}

/**
 * timeSeries returns the times of samples, and a function that extracts one value from each. It
 * inserts null where samples are missing, so that a plot shows the gap.
 * @template T
 * @param {T[]} samples @param {(sample: T) => string} timeOf @param {number} step in seconds
 */
export function timeSeries(samples, timeOf, step) {
	const points = samples.flatMap((sample, i) => {
		const at = seconds(timeOf(sample));
		return [...(i && at - seconds(timeOf(samples[i - 1])) > 2 * step ? [{ at: at - step, sample: null }] : []), { at, sample }];
	});
	return { times: points.map((p) => p.at), values: (/** @type {(sample: T) => number | undefined} */ f) => points.map((p) => (p.sample && f(p.sample)) ?? null) };
}

/** restartedNodes returns the nodes whose samples start later than the cluster's. @param {API.Numbers} metrics @param {number} step */
export const restartedNodes = (metrics, step) => metrics.nodes
	.filter((n) => n.samples.length && metrics.cluster.length && seconds(n.samples[0].app.timestamp) > seconds(metrics.cluster[0].timestamp) + 3 * step)
	.map((n) => ({ node: n.node, from: n.samples[0].app.timestamp }));

/** @typedef {{at: number, term: number, leader: string, changed: boolean}} Term */

/** mergeTerms appends the Raft terms in which the nodes have observed a leader. @param {Term[]} known @param {API.NodeNumbers[]} nodes */
export function mergeTerms(known, nodes) {
	const all = [...known];
	const samples = nodes.flatMap((n) => n.samples).filter((s) => s.raft.leader).sort((a, b) => seconds(a.app.timestamp) - seconds(b.app.timestamp));
	for (const { app, raft } of samples) {
		if (raft.term > (all.at(-1)?.term ?? 0)) all.push({ at: seconds(app.timestamp), term: raft.term, leader: raft.leader, changed: all.length > 0 });
	}
	return all.slice(-100);
}
