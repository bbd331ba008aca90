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

/** The seconds between two samples of a node. */
export const sampleSeconds = 5;

/** @typedef {Record<'requests' | 'errors' | 'denials' | 'p50' | 'p99' | 'sessions', (number | null)[]> & {times: number[], totals: Totals}} Minutes */

/** @typedef {Record<'requests' | 'errors' | 'denials' | 'p50' | 'p99', number | undefined>} Totals covers the whole range. p50 is the median of the samples' medians, weighted by requests; p99 is the peak. */

/**
 * minutes returns, for each sample time, the counts and the highest latencies of the preceding minute.
 * Unlike a rate that is scaled up to a minute, a count never exceeds what happened. null is unknown.
 * @param {API.AppSample[][]} nodes the unmerged samples of each node
 * @param {boolean} ofServer selects the traffic of the requested server
 * @param {number} range in seconds
 * @param {boolean[]} [current] marks the nodes whose last sample is the present, even if their clocks are behind
 * @returns {Minutes}
 */
export function minutes(nodes, ofServer, range, current = []) {
	const perMinute = 60 / sampleSeconds;
	const slotOf = (/** @type {API.AppSample} */ s) => Math.floor(seconds(s.timestamp) / sampleSeconds);
	const newest = Math.max(...nodes.flatMap((samples) => samples.slice(-1).map(slotOf)));
	const bySlot = nodes.map((samples, n) => new Map(samples.map((s, i) => {
		const skew = current[n] ? Math.max(0, newest - slotOf(samples.at(-1)) - 1) : 0;
		const passed = i ? seconds(s.timestamp) - seconds(samples[i - 1].timestamp) : NaN;
		const of = ofServer ? s.server : { rate: s.messages.rate, error_rate: s.upstream_error_rate, denial_rate: s.denial_rate, p50_ms: s.p50_ms, p99_ms: s.p99_ms };
		const started = s.messages.rate === undefined; // a node's first sample has no rates
		const count = (/** @type {number} */ rate) => (started ? 0 : Math.round(rate * (passed > 3 * sampleSeconds ? sampleSeconds : passed)));
		return [slotOf(s) + skew, { requests: count(of?.rate), errors: count(of?.error_rate), denials: count(of?.denial_rate), p50: of?.p50_ms, p99: of?.p99_ms, own: s.own_sessions ?? 0, sessions: s.sessions }];
	})));
	const slots = [...new Set(bySlot.flatMap((node) => [...node.keys()]))].sort((a, b) => a - b);
	const points = slots.filter((slot) => slot >= newest - range / sampleSeconds).map((slot) => {
		const ends = bySlot.map((node) => [slot, slot - 1].find((end) => node.has(end))); // a node can be about to take its sample
		const window = bySlot.flatMap((node, n) => Array.from({ length: perMinute }, (_, age) => node.get(ends[n] - age)).filter(Boolean));
		return { timestamp: new Date(slot * sampleSeconds * 1000).toISOString(), window, latest: bySlot.flatMap((node, n) => node.get(ends[n]) ?? []) };
	});
	const { times, values } = timeSeries(points, (p) => p.timestamp, sampleSeconds);
	const known = (/** @type {number} */ n) => (Number.isFinite(n) ? n : undefined);
	const sum = (/** @type {string} */ key) => values((p) => known(p.window.reduce((all, s) => all + s[key], 0)));
	const peak = (/** @type {string} */ key) => values((p) => known(Math.max(...p.window.flatMap((s) => s[key] ?? []))));
	const sessions = values((p) => Math.max(...p.latest.map((s) => s.sessions - s.own)) + p.latest.reduce((all, s) => all + s.own, 0));
	const inRange = bySlot.flatMap((node) => {
		const last = Math.max(...node.keys());
		const end = last >= newest - 1 ? last : newest; // as the node counts its tables
		return [...node].filter(([slot]) => slot > end - range / sampleSeconds).map(([, s]) => s);
	});
	const total = (/** @type {string} */ key) => (inRange.some((s) => Number.isFinite(s[key])) ? inRange.reduce((all, s) => all + (s[key] || 0), 0) : undefined);
	const timed = inRange.filter((s) => s.p50 !== undefined).sort((a, b) => a.p50 - b.p50);
	let half = timed.reduce((all, s) => all + (s.requests || 1), 0) / 2;
	const totals = { requests: total('requests'), errors: total('errors'), denials: total('denials'), p50: timed.find((s) => (half -= s.requests || 1) <= 0)?.p50, p99: known(Math.max(...timed.map((s) => s.p99))) };
	return { times, totals, requests: sum('requests'), errors: sum('errors'), denials: sum('denials'), p50: peak('p50'), p99: peak('p99'), sessions };
}

/** periodOf returns the period that ends with the latest samples. @param {API.Numbers} metrics @param {number} length in seconds @returns {{since?: string, until?: string}} */
export function periodOf({ nodes }, length) {
	const ends = nodes.flatMap((n) => n.samples.slice(-1).map((s) => Date.parse(s.app.timestamp)));
	return ends.length ? { since: new Date(Math.min(...ends) - 1000 * length).toISOString(), until: new Date(Math.max(...ends)).toISOString() } : {};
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
