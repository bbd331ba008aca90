// The list of guardrails with their counters, and the tainted callers.
import { html } from '../lib/html.js';
import { call, can, path } from '../lib/api.js';
import { linkToCalls } from '../lib/calls.js';
import { useAll, useData, usePages } from '../lib/data.js';
import { command, latency, number, plain, plural, principal, sentence } from '../lib/format.js';
import { actionText, checkOf } from '../lib/guardrails.js';
import { resourcesText, subjectsText } from '../lib/names.js';
import { createAction, editAction, exportAction, ownerColumn, removeAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Badge, Banner, Card, Tag, Time } from '../ui/basics.js';
import { Client } from '../ui/client.js';
import { confirm } from '../ui/dialog.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { List, Pager, Table } from '../ui/table.js';
import { GuardrailTest } from './guardrails-test.js';

/** Describes each type of check. @type {Record<string, (spec: any) => string>} */
const checks = {
	none: () => 'None',
	taint: () => 'None',
	detect: (g) => `Detect ${[...(g.detect ?? []), ...(g.patterns ? [plural(g.patterns.length, 'pattern')] : [])].join(', ')}`,
	size: (g) => `Larger than ${g.max_size}`,
	webhook: () => 'Webhook',
	authzen: () => 'AuthZEN',
};

/** @param {{spec: any}} guardrail */
const scope = ({ spec: g }) => html`${resourcesText(g.on)}
	${[['Except', resourcesText(g.except)], ['For', subjectsText(g.who)], ['When', g.when && html`<code>${plain(g.when)}</code>`]].map(([label, text]) => text && html`<small>${label} ${text}</small>`)}`;

/** @param {string} guardrail @param {number | undefined} n */
const linkedCount = (guardrail, n) => linkToCalls(number(n), n > 0 && { guardrail, since: '7d' });

/** @param {number} ms */
const meanTime = (ms) => (ms < 1 ? number(ms * 1000, ' µs') : latency(ms));

/** @param {{name: string, revision: number}} guardrail */
const remove = ({ name, revision }) => removeAction('guardrail', name, {
	command: command('mcpraft', 'guardrails', 'rm', name), request: { method: 'DELETE', route: path`/v1/guardrails/${name}`, revision },
});

export default function Guardrails() {
	const list = useAll('/v1/guardrails');
	const status = useData(can('guardrails.status') && '/v1/guardrail/status', undefined, 5000);
	const counts = (/** @type {{name: string}} */ g) => status.data?.guardrails?.find((c) => c.name === g.name) ?? {};
	return html`<${Page} title="Guardrails" description="Checks on tool arguments and results. Guardrails also apply to administrators." actions=${html`<${Button} style="primary" action=${createAction('guardrail')} />`}>
		${list.data?.items.length > 0 && (status.data?.missing || status.error) && html`<${Banner} tone="warn" title="The counters are incomplete.">
			${status.error ? sentence(status.error.message) : `No response from ${status.data.missing.join(', ')}.`}<//>`}
		<${List} of=${list} label="Guardrails" noun="guardrail" command="mcpraft guardrails ls" id=${(g) => g.name}
			toolbar=${html`<${Button} style="end wide" action=${exportAction('guardrail')} />`} actions=${(g) => [editAction('guardrail', g.name), remove(g)]}
			empty=${html`<${Empty} icon="shield" tone="info" title="No guardrails yet" actions=${html`<${Button} action=${createAction('guardrail')} />`} command="mcpraft guardrails put -f FILE">
				Redact secrets, block personal data, or require approval for a tool.<//>`}
			columns=${[
				{ title: 'Name', style: 'text', cell: (g) => html`<b>${g.name}</b> ${counts(g).failure && html`<${Badge} tone="bad">Failing<//>`}<small>${plain(counts(g).failure ?? g.spec.description)}</small>` },
				{ title: 'Applies to', style: 'text wide', cell: scope },
				{ title: 'Check', style: 'text wide', cell: ({ spec }) => plain(checks[checkOf(spec)](spec)) },
				{ title: 'Action', style: 'text', cell: ({ spec }) => html`${spec.taint ? `Taint as ${spec.taint}` : actionText(spec.action ?? 'block')} ${spec.observe && html`<${Tag}>Observe only<//>`}` },
				...(!can('guardrails.status') ? [] : [
					{ title: 'Matches', style: 'num wide', sort: (g) => counts(g).matches ?? 0, cell: (g) => linkedCount(g.name, counts(g).matches) },
					{ title: 'Errors', style: 'num wide', sort: (g) => counts(g).errors ?? 0, cell: (g) => linkedCount(g.name, counts(g).errors) },
					{ title: 'Mean time', style: 'num wide', cell: (g) => meanTime((1000 * counts(g).seconds) / counts(g).checks) },
				]),
				ownerColumn('guardrail', (g) => g.name),
			]} />
		${can('guardrails.test') && list.data?.items.length > 0 && html`<${GuardrailTest} />`}
		${can('taints.list') && list.data && html`<${Taints} expected=${list.data.items.some((g) => g.spec.taint)} />`}
	<//>`;
}

/** @param {API.Principal} of @returns {import('../ui/actions.js').Action} */
function removeTaints(of) {
	const user = `${of.issuer}#${of.subject}`;
	return { label: 'Remove taints', icon: 'trash', danger: true, needs: 'taints.remove', run: () => confirm({
		title: `Remove the taints of ${principal(of)}?`, text: 'This applies to all clients of the user. A conversation that has read untrusted content is no longer restricted.',
		button: 'Remove taints', danger: true, command: command('mcpraft', 'guardrails', 'untaint', user), run: () => call('DELETE', '/v1/taints', { query: { user } }), done: (r) => (r.callers ? 'Taints removed.' : 'The user had no taints left.'),
	}) };
}

/** Taints lists the tainted callers. @param {{expected: boolean}} props expected also shows an empty list */
function Taints({ expected }) {
	const list = usePages('/v1/taints', {}, { ms: 5000 });
	return (expected || list.data?.items.length > 0) && html`<${Card} title="Tainted callers" footer=${(list.next || list.previous) && html`<${Pager} of=${list} />`}>
		<${Loaded} of=${list} what="the taints" inCard>${({ items }) => (!items.length ? html`<p class="pad muted">No caller is tainted.</p>`
			: html`<${Table} label="Tainted callers" items=${items} id=${(c) => [principal(c.user), c.client_id].filter(Boolean).join(', ')} actions=${(c) => [removeTaints(c.user)]} columns=${[
				{ title: 'User', style: 'text', cell: (c) => html`<b>${principal(c.user)}</b>` },
				{ title: 'Client', style: 'text wide', cell: (c) => (c.client_id ? html`<${Client} id=${c.client_id} />` : '–') },
				{ title: 'Taints', style: 'text', cell: (c) => c.taints.map((t) => html`<div>${t.name} <span class="muted">expires <${Time} at=${t.expires} /></span></div>`) },
			]} />`)}<//><//>`;
}
