// The tiles and plots of traffic, for the whole gateway or for one server.
import { html } from '../lib/html.js';
import { can } from '../lib/api.js';
import { linkToCalls } from '../lib/calls.js';
import { clock, latency, number, plain, plural } from '../lib/format.js';
import { attemptsOf, errorsOf } from '../lib/traffic.js';
import { Banner, Tile } from './basics.js';
import { Plot } from './plot.js';
import { RecentCalls } from './recent-calls.js';

/** @typedef {{metrics: import('../lib/metrics.js').Metrics, range: import('./plot.js').Range, server?: string}} Props */

/** total returns the sum of a count. @param {API.UseNumbers[]} list @param {(use: API.UseNumbers) => number} count */
export const total = (list, count) => list.reduce((sum, use) => sum + count(use), 0);

/** gapsOf explains why the numbers of nodes are incomplete. @param {Props['metrics']} metrics */
const gapsOf = ({ nodes }) => nodes.filter((n) => n.problem).map((n) => `The traffic of ${n.node} is missing: ${plain(n.problem)}.`);

/** isQuiet reports whether every node is known to have had no traffic in the range. @param {Props['metrics']} metrics */
export const isQuiet = (metrics) => !metrics.minutes.totals.requests && !metrics.minutes.totals.denials && metrics.minutes.requests.at(-1) === 0 && !metrics.nodes.some((n) => n.problem);

/** TrafficTiles shows the totals of the range, or the latest calls if the range has no traffic. @param {Props} props */
export function TrafficTiles({ metrics, range, server }) {
	const { minutes, period } = metrics;
	const { requests, errors, denials: denied, p50, p99 } = minutes.totals;
	const sessions = minutes.sessions.at(-1);
	if (isQuiet(metrics)) {
		const note = `No requests in ${range.text}.${server || !sessions ? '' : ` ${plural(sessions, 'session is', 'sessions are')} active.`}`;
		return can('audit.read') ? html`<${RecentCalls} server=${server} note=${note} />` : html`<${Banner} icon="calls">${note}<//>`;
	}
	const servers = metrics.servers.filter((s) => !server || s.name === server);
	const worst = servers.toSorted((a, b) => errorsOf(b) - errorsOf(a))[0];
	const attempts = total(servers, attemptsOf);
	const noToken = server ? 0 : total(metrics.denials.filter((d) => d.name === 'token'), (d) => d.calls); // the Calls page omits these requests
	const gaps = gapsOf(metrics);
	const linked = (/** @type {number} */ n, /** @type {string} */ show, text = number(n)) => linkToCalls(text, n > 0 && { show, server, ...period });
	const [median, unit] = latency(p50).split(' ');
	const within = `In ${range.text}`;
	return html`${gaps.length > 0 && html`<${Banner} tone="warn" title="The numbers are incomplete.">${gaps.join(' ')}<//>`}<div class="tiles">
		<${Tile} title=${server ? 'Requests' : 'Messages'} value=${server ? linked(requests, '') : number(requests)} history=${minutes.requests}>${within}<//>
		<${Tile} title="Upstream errors" value=${linked(errors, 'errors')} tone="bad" history=${minutes.errors}>
			${!attempts ? within : errors && !server ? `${number(errorsOf(worst))} from ${worst.name === '_other' ? 'other servers' : plain(worst.name)}` : `${number((100 * errors) / attempts, '%')} of calls`}<//>
		<${Tile} title="Denied by policy" value=${noToken ? number(denied) : linked(denied, 'denied')} tone="deny" history=${minutes.denials}>
			${noToken ? html`${plural(noToken, 'invalid token')}, ${linked(denied - noToken, 'denied', plural(denied - noToken, 'call'))}` : 'Not counted as errors'}<//>
		<${Tile} title="Typical latency" value=${median} unit=${unit} history=${minutes.p50}>${unit ? `Peak p99 is ${latency(p99)}` : 'No request was timed'}<//>
		${!server && html`<${Tile} title="Active sessions" value=${number(sessions)} history=${minutes.sessions}>${metrics.nodes.some((n) => n.problem) ? 'Now, on the nodes that responded' : 'Now, on all nodes'}<//>`}
	</div>`;
}

/** @param {Props} props */
const shared = ({ metrics, range }) => ({ seconds: range.seconds, terms: metrics.terms, times: metrics.minutes.times });

/** ErrorPlot shows the latest calls instead of a plot of zeros. @param {Props} props */
export function ErrorPlot(props) {
	const { errors, denials, totals } = props.metrics.minutes;
	if (isQuiet(props.metrics)) return null;
	if (totals.errors === 0 && totals.denials === 0 && !gapsOf(props.metrics).length && can('audit.read')) return html`<${RecentCalls} server=${props.server} note="No upstream errors or denials in ${props.range.text}." />`;
	return html`<${Plot} ...${shared(props)} title="Upstream errors and denials per minute" series=${[{ label: 'Upstream errors', tone: 'bad', values: errors }, { label: 'Denied', tone: 'deny', values: denials }]} />`;
}

/** LoadPlots shows the request rate and the latency, and names the nodes whose history is short. @param {Props} props */
export function LoadPlots(props) {
	const { times, requests, p50, p99 } = props.metrics.minutes;
	if (isQuiet(props.metrics)) return null;
	const label = props.server ? 'Requests' : 'Messages';
	const gaps = props.metrics.restarted.filter((n) => Date.parse(n.from) / 1000 > times[0]).map((n) => `${n.node} has no data from before it started at ${clock(n.from)}.`);
	return html`<div class="cols even">
		<${Plot} ...${shared(props)} title="${label} per minute" series=${[{ label, values: requests }]} />
		<${Plot} ...${shared(props)} title="Peak latency per minute" format=${latency} series=${[{ label: 'p99', values: p99 }, { label: 'p50', values: p50 }]} />
	</div>${gaps.length > 0 && html`<small>${gaps.join(' ')}</small>`}`;
}
