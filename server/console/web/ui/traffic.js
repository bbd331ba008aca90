// The tiles and plots of traffic, for the whole gateway or for one server.
import { html } from '../lib/html.js';
import { linkToCalls } from '../lib/calls.js';
import { clock, latency, number, plain, plural } from '../lib/format.js';
import { attemptsOf, errorsOf } from '../lib/traffic.js';
import { Banner, Tile } from './basics.js';
import { Plot } from './plot.js';

/** @typedef {{metrics: import('../lib/metrics.js').Metrics, range: import('./plot.js').Range, server?: string}} Props */

/** total returns the sum of a count. @param {API.UseNumbers[]} list @param {(use: API.UseNumbers) => number} count */
export const total = (list, count) => list.reduce((sum, use) => sum + count(use), 0);

/** TrafficTiles shows the last minute. Each value is the last point of its plot. @param {Props} props */
export function TrafficTiles({ metrics: { minutes, period, ...metrics }, server }) {
	const [requests, errors, denied, p50, p99, sessions] = ['requests', 'errors', 'denials', 'p50', 'p99', 'sessions'].map((key) => minutes[key].at(-1));
	const servers = metrics.servers.filter((s) => !server || s.name === server);
	const worst = servers.toSorted((a, b) => errorsOf(b) - errorsOf(a))[0];
	const attempts = total(servers, attemptsOf);
	const users = !server && metrics.users;
	const noToken = server ? 0 : total(metrics.denials.filter((d) => d.name === 'token'), (d) => d.calls); // the Calls page omits these requests
	const missing = metrics.nodes.filter((n) => n.problem).map((n) => `The traffic of ${n.node} is missing: ${plain(n.problem)}.`);
	const linked = (/** @type {number} */ n, /** @type {string} */ show, text = number(n)) => linkToCalls(text, n > 0 && { show, server, ...period });
	const [peak, unit] = latency(p99).split(' ');
	const idle = requests === 0 ? 'No requests in the last minute' : 'In the last minute';
	return html`${missing.length > 0 && html`<${Banner} tone="warn" title="The numbers are incomplete.">${missing.join(' ')}<//>`}<div class="tiles">
		<${Tile} title=${server ? 'Requests' : 'Messages'} value=${server ? linked(requests, '') : number(requests)} unit="/min" history=${minutes.requests}>${users?.length ? `From ${plural(users.length, 'user')}` : 'In the last minute'}<//>
		<${Tile} title="Upstream errors" value=${linked(errors, 'errors')} unit="/min" tone="bad" history=${minutes.errors}>
			${!attempts ? idle : errors && !server ? `${number(errorsOf(worst))} from ${worst.name === '_other' ? 'other servers' : plain(worst.name)}` : `${number((100 * errors) / attempts, '%')} of calls`}<//>
		<${Tile} title="Denied by policy" value=${noToken ? number(denied) : linked(denied, 'denied')} unit="/min" tone="deny" history=${minutes.denials}>
			${noToken ? html`${plural(noToken, 'invalid token')}, ${linked(denied - noToken, 'denied', plural(denied - noToken, 'call'))}` : 'Not counted as errors'}<//>
		<${Tile} title="Peak p99" value=${peak} unit=${unit} history=${minutes.p99}>${unit ? `Peak p50 is ${latency(p50)}` : idle}<//>
		${!server && html`<${Tile} title="Active sessions" value=${number(sessions)} history=${minutes.sessions}>${missing.length ? 'On the nodes that responded' : 'On all nodes'}<//>`}
	</div>`;
}

/** @param {Props} props */
const shared = ({ metrics, range }) => ({ seconds: range.seconds, terms: metrics.terms, times: metrics.minutes.times });

/** @param {Props} props */
export function ErrorPlot(props) {
	const { errors, denials } = props.metrics.minutes;
	return html`<${Plot} ...${shared(props)} title="Upstream errors and denials per minute" series=${[{ label: 'Upstream errors', tone: 'bad', values: errors }, { label: 'Denied', tone: 'deny', values: denials }]} />`;
}

/** LoadPlots shows the request rate and the latency, and names the nodes whose history is short. @param {Props} props */
export function LoadPlots(props) {
	const { times, requests, p50, p99 } = props.metrics.minutes;
	const label = props.server ? 'Requests' : 'Messages';
	const gaps = props.metrics.restarted.filter((n) => Date.parse(n.from) / 1000 > times[0]).map((n) => `${n.node} has no data from before it started at ${clock(n.from)}.`);
	return html`<div class="cols even">
		<${Plot} ...${shared(props)} title="${label} per minute" series=${[{ label, values: requests }]} />
		<${Plot} ...${shared(props)} title="Peak latency per minute" format=${latency} series=${[{ label: 'p99', values: p99 }, { label: 'p50', values: p50 }]} />
	</div>${gaps.length > 0 && html`<small>${gaps.join(' ')}</small>`}`;
}
