// One approval request, with its exact arguments and the buttons that decide it.
import { html, useEffect, useMemo, useRef, useState } from '../lib/html.js';
import { call, can, get, path } from '../lib/api.js';
import { useWriteBlocker } from '../lib/cluster.js';
import { every, invalidate, useLoad } from '../lib/data.js';
import { clock, command, plain, plural, principal, relative } from '../lib/format.js';
import { indent } from '../lib/json.js';
import { href } from '../lib/route.js';
import { Badge, Banner, Code, Facts, Icon } from '../ui/basics.js';
import { Client } from '../ui/client.js';
import { toast, useSubmit } from '../ui/dialog.js';
import { Field, Input } from '../ui/inputs.js';
import { ErrorBanner, Loaded } from '../ui/page.js';

/** @type {Record<string, {tone: import('../ui/basics.js').Tone, icon?: string, label: string}>} */
const states = {
	pending: { tone: 'info', icon: 'clock', label: 'Pending' },
	approved: { tone: 'ok', icon: 'clock', label: 'Approved' },
	used: { tone: 'ok', label: 'Sent' },
	denied: { tone: 'deny', label: 'Denied' },
	expired: { tone: 'off', label: 'Expired' },
	canceled: { tone: 'off', label: 'Canceled' },
};

/** State shows the state of an approval. @param {{of: any}} props */
export function State({ of }) {
	const { tone, icon, label } = states[of.state] ?? { tone: 'off', icon: 'off', label: plain(of.state) };
	return html`<${Badge} tone=${tone} icon=${icon}>${label}<//>`;
}

/** toolOf returns the prefixed name of an approval's tool. @param {any} a */
export const toolOf = (a) => plain(`${a.server}__${a.tool}`);

/** @param {any} a */
const isActive = (a) => ['pending', 'approved'].includes(a?.state);

/** useApproval reads an approval until it ends. If the user can only list approvals, the result has withheld set. @param {string} id */
function useApproval(id) {
	const denial = useRef(null); // a denied request is not repeated
	const approval = useLoad(id, async () => {
		try {
			if (!denial.current) return await get(path`/v1/approvals/${id}`);
		} catch (error) {
			if (!can('approvals.list') || !['forbidden', 'not_found'].includes(error.code)) throw error;
			denial.current = error;
		}
		const previous = Number(id.slice(2)) - 1;
		const [listed] = (await get('/v1/approvals', { after: previous ? `a-${previous}` : '', limit: 1 })).items;
		if (listed?.id === id) return { ...listed, withheld: true };
		const error = denial.current;
		denial.current = null;
		throw error;
	});
	useEffect(() => (isActive(approval.data) ? every(2000, approval.reload) : undefined), [isActive(approval.data)]);
	return approval;
}

/** @param {{id: string}} props */
export const Approval = ({ id }) => html`<${Loaded} of=${useApproval(id)} what="the request">${(a) => html`<${Request} a=${a} />`}<//>`;

/** @param {{a: any}} props */
function Request({ a }) {
	const [binding] = useState(a.binding); // after a restore, the ID can name another call
	const [reason, setReason] = useState('');
	const { busy, error, errors, submit } = useSubmit({ reason: reason.trim() });
	const blocker = useWriteBlocker();
	const text = useMemo(() => indent(a.arguments ?? ''), [a.arguments]);
	if (a.binding !== binding) return html`<${Banner} tone="warn" role="alert" title="Request ${a.id} now refers to a different call.">Reload the page to review it.<//>`;

	const [allows, decides] = ['allow', 'deny'].map((decision) => a.choices?.includes(decision));
	const approved = a.state === 'approved';
	const decide = (/** @type {string} */ decision) => submit(async () => {
		await call('POST', path`/v1/approvals/${a.id}/decision`, { body: { decision, reason: reason.trim() || undefined, binding } }).finally(invalidate);
		setReason('');
		toast(`You ${decision === 'allow' ? 'allowed' : approved ? 'withdrew the approval of' : 'denied'} request ${a.id}.`);
	});
	const button = (/** @type {string} */ decision, /** @type {string} */ style, /** @type {string} */ icon, /** @type {string} */ label) =>
		html`<button type="button" class="btn ${style}" disabled=${busy || !!blocker} title=${blocker || undefined} onClick=${() => decide(decision)}><${Icon} name=${icon} />${label}</button>`;
	const waiting = a.state === 'approved' ? 'the client to call again' : [a.missing > 0 && plural(a.missing, 'approver'), a.awaits_confirm && 'the requester to confirm'].filter(Boolean).join(' and ');
	return html`<section class="card request" aria-label="Request ${a.id}">
		<header><h2 class="text"><b><code>${toolOf(a)}</code></b></h2><${State} of=${a} /><small class="end">Request ${a.id}</small></header>
		<div class="stack pad">
			<${Facts} of=${[
				['Requested by', html`<b>${principal(a.user)}</b> <span class="muted">at ${clock(a.created)}</span>`],
				['Client', a.client_id && html`<${Client} id=${a.client_id} />`],
				['Tool', `${plain(a.server)} / ${plain(a.tool)}`],
				['Guardrails', can('guardrails.list') ? html`<a class="link" href=${href('guardrails')}>${a.guardrails.join(', ')}</a>` : a.guardrails.join(', ')],
				[a.state === 'pending' ? 'Decide by' : a.state === 'approved' ? 'Call by' : 'Expired', (isActive(a) || a.state === 'expired') && html`${clock(a.expires)} <span class="muted">(${relative(a.expires)})</span>`],
			]} />
			${a.identical_sent_at && html`<${Banner} tone="warn" title="An identical call was sent at ${clock(a.identical_sent_at)}.">${a.state === 'pending' && 'Check its outcome before you allow this call.'}<//>`}
			<div class="field"><span>Arguments</span>${a.withheld ? html`<p class="muted">To see the arguments, you need <code>approvals.get</code> on this tool.</p>`
				: text ? html`<${Code} label="arguments" text=${text} /><small>The server receives exactly these values. Invisible characters are shown escaped.</small>` : html`<p class="muted">None.</p>`}</div>
			${(a.decisions || isActive(a)) && html`<div class="field"><span>Decisions</span><div class="card"><ul class="list">
				${a.decisions?.map((d) => html`<li><div class="row"><${Icon} name=${d.allow ? 'ok' : 'deny'} style="${d.allow ? 'ok' : 'deny'} tone" />
					<div class="grow"><b>${principal(d.by)}</b> ${d.allow ? 'allowed' : 'denied'} the call<small>${plain(d.reason)}</small></div><small>${clock(d.at)}</small></div></li>`)}
				${isActive(a) && html`<li><div class="row"><${Icon} name="clock" style="muted" /><div class="grow">Waiting for ${waiting}</div></div></li>`}
			</ul></div></div>`}
			${decides && !allows && !approved && html`<${Banner} title="You cannot allow this call.">${a.missing > 0 ? 'It needs an approver who has neither made the call nor already allowed it.'
				: 'Only the requester can confirm it. With an API token, that needs a client that supports elicitation. To decide such calls yourself, set Approved by to Other people in the guardrail.'}<//>`}
			${decides && html`<${Field} label="Reason" optional error=${errors.reason} help="The audit log records the reason. The client sees the reason for a denial.">
				${(attributes) => html`<${Input} ...${attributes} value=${reason} onChange=${setReason} />`}<//>`}
			${error && html`<${ErrorBanner} title="Cannot record your decision." error=${error} />`}
		</div>
		${decides && html`<footer><code class="muted wide">${command('mcpraft', 'approvals', allows ? 'allow' : 'deny', a.id)}</code>
			${button('deny', 'end', 'close', approved ? 'Withdraw approval' : 'Deny')}${allows && button('allow', 'primary', 'check', 'Allow')}</footer>`}
	</section>`;
}
