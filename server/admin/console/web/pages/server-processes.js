// The processes and logs of a stdio server.
import { html } from '../lib/html.js';
import { can, path } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { bytes, clock, command, number, plain } from '../lib/format.js';
import { href } from '../lib/route.js';
import { Badge, Card, Code, Time } from '../ui/basics.js';
import { Loaded } from '../ui/page.js';
import { Table } from '../ui/table.js';

/** @param {API.Process} p @returns {[import('../ui/basics.js').Tone, string]} */
function stateOf(p) {
	if (p.problem) return ['bad', 'Failing'];
	if (p.starting) return ['info', 'Starting'];
	if (p.standby) return ['off', p.ready ? 'Standby' : 'Standby, not ready'];
	if (!p.pid) return [p.failures ? 'bad' : 'off', 'Stopped'];
	return p.failures ? ['warn', 'Restarted'] : ['ok', 'Running'];
}

/** @param {{server: API.Upstream}} props */
export function Processes({ server: { alias, processes = [] } }) {
	const log = useData(can('upstreams.logs') && path`/v1/upstreams/${alias}/logs`, { lines: 200 }, 5000);
	return html`<${Card} title="Processes">${!processes.length ? html`<p class="pad muted">No process is running. The next request starts a process.</p>`
			: html`<${Table} label="Processes" items=${processes} id=${(p) => `${p.node} ${p.slot} ${p.standby}`} columns=${[
				{ title: 'Node', cell: (p) => html`<a href=${href('cluster', p.node)}><b>${p.node}</b></a>` },
				{ title: 'Status', style: 'text', cell: (p) => html`<${Badge} tone=${stateOf(p)[0]}>${stateOf(p)[1]}<//><small>${plain(p.problem ?? p.said)}</small>` },
				{ title: 'Started', style: 'wide', cell: (p) => html`<${Time} at=${p.since} />` },
				{ title: 'Restarts', style: 'num', cell: (p) => number(p.restarts ?? 0) },
				{ title: 'Memory', style: 'num wide', cell: (p) => bytes(p.resident_bytes) },
				{ title: 'Last exit', style: 'text wide', cell: (p) => plain(p.last_exit ?? '–') },
			]} />`}<//>
		${can('upstreams.logs') && html`<${Card} title="Logs (stderr)" aside=${html`<code class="muted wide">${command('mcpraft', 'upstreams', 'logs', alias)}</code>`}>
			<${Loaded} of=${log} what="logs" inCard>${(/** @type {API.UpstreamLog} */ { lines, missing }) => html`<div class="stack pad">
				${missing?.map((m) => html`<small>The logs of ${m.node} are missing: ${plain(m.problem)}</small>`)}
				${lines?.length ? html`<${Code} label="logs" text=${lines.map((line) => `${clock(line.at)} ${line.node} ${line.text}`).join('\n')} />` : html`<p class="muted">No output yet.</p>`}
			</div>`}<//><//>`}`;
}
