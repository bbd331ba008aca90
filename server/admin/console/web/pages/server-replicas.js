// The replicas of a balanced server.
import { html } from '../lib/html.js';
import { number, plain, sentence } from '../lib/format.js';
import { Badge, Card } from '../ui/basics.js';
import { Table } from '../ui/table.js';

/** @param {API.UpstreamHealth} h @returns {[import('../ui/basics.js').Tone, string]} */
function stateOf(h) {
	if (h.failing) return ['bad', 'Failing'];
	if (h.replica?.draining) return ['off', 'Draining'];
	if (h.replica?.held) return ['warn', 'Held'];
	if (h.failures) return ['warn', 'Has failures'];
	return h.heard ? ['ok', 'Healthy'] : ['info', 'Not tried'];
}

/** @param {API.UpstreamHealth} h */
function reasonOf({ reason, replica }) {
	if (reason) return sentence(plain(reason));
	if (replica?.differs) return 'Its definitions differ from the catalog';
	return replica?.held && 'Its definitions are not known yet';
}

/** @param {string} title @param {'sessions' | 'in_flight' | 'calls' | 'errors'} field @param {string} style */
const counter = (title, field, style) => ({ title, style, cell: (/** @type {API.UpstreamHealth} */ h) => number(h.replica?.[field] ?? 0) });

/** Replicas shows each node's view of each replica. @param {{server: API.Upstream}} props */
export function Replicas({ server: { balance, health = [] } }) {
	if (!balance || !health.length) return null;
	const id = (/** @type {API.UpstreamHealth} */ h) => `${h.target} ${h.node}`;
	return html`<${Card} title="Replicas" footer=${html`<small>Each node reports its own traffic. Draining and held replicas serve only their existing sessions and calls.</small>`}>
		<${Table} label="Replicas" items=${[...health].sort((a, b) => id(a).localeCompare(id(b)))} id=${id} columns=${[
			{ title: 'Replica', style: 'text', cell: (h) => html`<b>${plain(h.target)}</b>` },
			{ title: 'Seen by', cell: (h) => h.node },
			{ title: 'Status', style: 'text', cell: (h) => html`<${Badge} tone=${stateOf(h)[0]}>${stateOf(h)[1]}<//><small>${reasonOf(h)}</small>` },
			counter('Sessions', 'sessions', 'num'),
			counter('In flight', 'in_flight', 'num wide'),
			counter('Calls', 'calls', 'num wide'),
			counter('Errors', 'errors', 'num wide'),
			{ title: 'Latency', style: 'num wide', cell: (h) => (h.replica?.calls ? `${(h.replica.latency_us / 1000).toFixed(1)} ms` : '–') },
		]} /><//>`;
}
