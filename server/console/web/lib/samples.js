// Samples that come a few at a time, put together for plots. Times are those of the nodes: the browser's clock may be wrong.

const seconds = (/** @type {string} */ time) => Date.parse(time) / 1000;

/**
 * merged are the samples that are known, with newer ones in the place of those of the same step, for so many seconds back.
 * @template {{timestamp: string}} T
 * @param {T[]} known @param {T[]} told @param {number} back
 */
export function merged(known, told, back) {
	const all = [...known.filter((s) => !told.length || seconds(s.timestamp) < seconds(told[0].timestamp)), ...told];
	return all.filter((s) => seconds(s.timestamp) >= seconds(all.at(-1).timestamp) - back);
}

/**
 * overTime are the times of samples, and what gives their values. Where some are missing there is a null, so that no line
 * is drawn across the time in which nobody measured.
 * @template T
 * @param {T[]} samples @param {(sample: T) => string} timeOf @param {number} step
 */
export function overTime(samples, timeOf, step) {
	const points = samples.flatMap((sample, i) => {
		const at = seconds(timeOf(sample));
		return [...(i && at - seconds(timeOf(samples[i - 1])) > 2 * step ? [{ at: at - step, sample: null }] : []), { at, sample }];
	});
	return { times: points.map((p) => p.at), of: (/** @type {(sample: T) => number | undefined} */ f) => points.map((p) => (p.sample && f(p.sample)) ?? null) };
}

/** late are the nodes whose samples begin after those of others: they were started since. @param {API.Numbers} told @param {number} step */
export const late = (told, step) => told.nodes.filter((n) => n.samples.length && told.cluster.length && seconds(n.samples[0].app.timestamp) > seconds(told.cluster[0].timestamp) + 3 * step)
	.map((n) => ({ node: n.node, from: n.samples[0].app.timestamp }));

/** @typedef {{at: number, term: number, label: string, changed: boolean}} Term */

/** terms adds those to the known ones in which nodes have seen a leader since. @param {Term[]} known @param {API.NodeNumbers[]} nodes */
export function terms(known, nodes) {
	const all = [...known];
	const seen = nodes.flatMap((n) => n.samples).filter((s) => s.raft.leader).sort((a, b) => seconds(a.app.timestamp) - seconds(b.app.timestamp));
	for (const { app, raft } of seen) {
		if (raft.term > (all.at(-1)?.term ?? 0)) all.push({ at: seconds(app.timestamp), term: raft.term, label: raft.leader, changed: all.length > 0 });
	}
	return all.slice(-100);
}
