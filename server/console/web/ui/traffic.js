// The tiles and plots of traffic, for the whole gateway or for one server.
import { html } from '../lib/html.js';
import { linkToCalls } from '../lib/calls.js';
import { clock, latency, number, plain } from '../lib/format.js';
import { timeSeries } from '../lib/samples.js';
import { attemptsOf, errorsOf } from '../lib/traffic.js';
import { Tile } from './basics.js';
import { Plot } from './plot.js';

/** @typedef {{metrics: import('../lib/metrics.js').Metrics, range: import('./plot.js').Range, server?: string}} Props */

/** total returns the sum of a count. @param {API.UseNumbers[]} list @param {(use: API.UseNumbers) => number} count */
export const total = (list, count) => list.reduce((sum, use) => sum + count(use), 0);

/** historyOf returns the series of rates per minute and of latencies. @param {Props} props */
function historyOf({ metrics, range, server }) {
	const { times, values } = timeSeries(metrics.cluster, (s) => s.timestamp, range.step);
	const of = (/** @type {API.AppSample} */ s) => (server ? s.server
		: { rate: s.messages.rate, error_rate: s.upstream_error_rate, denial_rate: s.denial_rate, p50_ms: s.p50_ms, p99_ms: s.p99_ms });
	const perMinute = (/** @type {string} */ key) => values((s) => of(s) && 60 * (of(s)[key] ?? 0));
	return { times, requests: perMinute('rate'), errors: perMinute('error_rate'), denials: perMinute('denial_rate'), p50: values((s) => of(s)?.p50_ms), p99: values((s) => of(s)?.p99_ms), sessions: values((s) => s.sessions) };
}

/** TrafficTiles shows the last minute, with the history of the time range. @param {Props} props */
export function TrafficTiles(props) {
	const { metrics, server } = props;
	const history = historyOf(props);
	const servers = metrics.servers.filter((s) => !server || s.name === server);
	const errors = total(servers, errorsOf);
	const sent = total(servers, (s) => s.calls - s.denied);
	const denied = server ? total(servers, (s) => s.denied) : total(metrics.denials, (d) => d.calls);
	const worst = servers.toSorted((a, b) => errorsOf(b) - errorsOf(a))[0];
	const [p50, p99] = [history.p50, history.p99].map((values) => values.findLast((v) => v !== null));
	const users = !server && metrics.users;
	const linked = (/** @type {number} */ n, /** @type {string} */ show) => linkToCalls(number(n), n > 0 && { show, server });
	return html`<div class="tiles">
		<${Tile} title="Requests" value=${linked(sent + denied, '')} unit="/min" history=${history.requests}>${users ? `From ${number(users.length)} ${users.length === 1 ? 'user' : 'users'}` : 'In the last minute'}<//>
		<${Tile} title="Latency p99" value=${number(p99)} unit="ms" history=${history.p99}>${p99 === undefined ? 'No calls in this time range' : `p50 is ${latency(p50)}`}<//>
		<${Tile} title="Upstream errors" value=${linked(errors, 'errors')} unit="/min" tone="bad" history=${history.errors}>
			${!sent ? 'No calls in the last minute' : errors && !server ? `${number(errorsOf(worst))} from ${worst.name === '_other' ? 'other servers' : plain(worst.name)}` : `${number((100 * errors) / (total(servers, attemptsOf) || 1), '%')} of calls`}<//>
		<${Tile} title="Denied by policy" value=${linked(denied, 'denied')} unit="/min" tone="deny" history=${history.denials}>Not counted as errors<//>
		${!server && html`<${Tile} title="Active sessions" value=${number(history.sessions.at(-1))} history=${history.sessions}>On all nodes<//>`}
	</div>`;
}

/** @param {Props} props */
const shared = ({ metrics, range }) => ({ seconds: range.seconds, terms: metrics.terms });

/** @param {Props} props */
export function ErrorPlot(props) {
	const { times, errors, denials } = historyOf(props);
	return html`<${Plot} ...${shared(props)} title="Upstream errors and denials per minute" times=${times} series=${[{ label: 'Upstream errors', tone: 'bad', values: errors }, { label: 'Denied', tone: 'deny', values: denials }]} />`;
}

/** LoadPlots shows the request rate and the latency, and names the nodes whose traffic is missing. @param {Props} props */
export function LoadPlots(props) {
	const { times, requests, p50, p99 } = historyOf(props);
	const gaps = [
		...props.metrics.nodes.filter((n) => n.problem).map((n) => `The traffic of ${n.node} is missing: ${plain(n.problem)}.`),
		...props.metrics.restarted.filter((n) => Date.parse(n.from) / 1000 > times[0]).map((n) => `${n.node} has no data from before it started at ${clock(n.from)}.`),
	];
	return html`<div class="cols even">
		<${Plot} ...${shared(props)} title="${props.server ? 'Requests' : 'Messages'} per minute" times=${times} series=${[{ label: props.server ? 'Requests' : 'Messages', values: requests }]} />
		<${Plot} ...${shared(props)} title="Latency" format=${latency} times=${times} series=${[{ label: 'p99', values: p99 }, { label: 'p50', values: p50 }]} />
	</div>${gaps.length > 0 && html`<small>${gaps.join(' ')}</small>`}`;
}
