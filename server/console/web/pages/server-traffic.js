// Plots of one server's traffic.
import { html } from '../lib/html.js';
import { useData } from '../lib/data.js';
import { Plot } from '../lib/plot.js';
import { overTime } from '../lib/samples.js';
import { Loaded } from '../lib/ui.js';
import { took } from '../lib/words.js';

const minutes = 15;
const step = 10; // seconds

/** @param {{name: string}} props */
export function Traffic({ name }) {
	const numbers = useData('/v1/metrics', { server: name, since: `${minutes}m`, step: `${step}s` }, step * 1000);
	return html`<h2>Traffic in the last ${minutes} minutes</h2><${Loaded} of=${numbers}>${(all) => html`<${Plots} of=${all} />`}<//>`;
}

/** @param {{of: API.Numbers}} props */
function Plots({ of: numbers }) {
	const { times, of } = overTime(numbers.cluster, (s) => s.timestamp, step);
	const missing = numbers.nodes.filter((n) => n.problem || (n.samples.length > 1 && !n.samples.some((s) => s.app.server)));
	const shared = { times, back: minutes * 60 };
	return html`<div class="plots">
		<${Plot} ...${shared} title="Requests per second" series=${[
			{ label: 'all', values: of((s) => s.server?.rate) },
			{ label: 'errors', values: of((s) => s.server?.error_rate) },
			{ label: 'denied', values: of((s) => s.server?.denial_rate) },
		]} />
		<${Plot} ...${shared} title="Latency" show=${took} series=${[{ label: 'p50', values: of((s) => s.server?.p50_ms) }, { label: 'p99', values: of((s) => s.server?.p99_ms) }]} />
	</div>
	${missing.length > 0 && html`<p class="aside">The plots omit the traffic through ${missing.map((n) => n.node).join(', ')}.</p>`}`;
}
