// The status and the details of one call. The node supplies the words, so that the CLI shows the same ones.
import { html, useEffect, useRef } from '../lib/html.js';
import { call as request, can } from '../lib/api.js';
import { callsHref, senderOf } from '../lib/calls.js';
import { adviceOf, clientName, command, latency, plain, sentence } from '../lib/format.js';
import { decisionText } from '../lib/guardrails.js';
import { href } from '../lib/route.js';
import { denialText } from '../lib/traffic.js';
import { ownerOf } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Banner, Code, Facts, Icon } from '../ui/basics.js';
import { CallStatus, toneOf } from '../ui/call-status.js';
import { Client } from '../ui/client.js';
import { confirm } from '../ui/dialog.js';

export { CallStatus };

/** @typedef {import('../ui/basics.js').Tone} Tone */

const dateAndTime = new Intl.DateTimeFormat('en', { dateStyle: 'medium', timeStyle: 'long', hourCycle: 'h23' });
/** @typedef {{name: any, tone: Tone, text: any}} Step */

/** clientOf names the program that made a call. @param {API.AuditRow} event */
export const clientOf = (event) => clientName(event.details.client) || (event.user.startsWith('user:mcpraft#') ? 'API token' : plain(event.user_agent));

const callActions = ['tools.call', 'prompts.get', 'resources.read'];

/** @param {string} to @param {string} text */
const link = (to, text) => html`<a class="link" href=${to}>${plain(text)}</a>`;

/** stepsOf returns the checks that a call has passed, up to the one that stopped it. @param {API.AuditRow} event @returns {Step[]} */
function stepsOf({ action, call, details: d }) {
	if (['role', 'scope', 'hidden', 'block', 'token'].includes(d.denial)) return [{ name: 'Access', tone: 'deny', text: sentence(denialText(d.denial)) }];
	if (!call.server || !callActions.includes(action)) return [];
	/** @type {Step[]} */
	const steps = [{ name: 'Access', tone: 'ok', text: d.role ? html`Role ${link(href('access', 'roles'), d.role)}` : 'Allowed' }];
	if (d.denial === 'rate_limit') return [...steps, { name: 'Rate limit', tone: 'deny', text: d.rule ? link(href('limits', d.rule), d.rule) : 'Exceeded' }];
	const withheld = call.status === 'denied' && !d.denial;
	if (d.guardrails || !['refused', 'began'].includes(d.outcome)) {
		const text = d.guardrails?.map((decision) => html`<div>${decisionText(decision)}</div>`) ?? 'No matches';
		steps.push({ name: 'Guardrails', tone: d.guardrails && (withheld || d.denial === 'guardrail') ? 'deny' : 'ok', text });
	}
	if (d.approval) steps.push({ name: 'Approval', tone: d.denial === 'approval' ? toneOf(call) : 'ok', text: link(href('approvals', d.approval), d.approval) });
	if (['denied', 'repeat', 'waiting for approval'].includes(call.status)) return steps;
	const result = d.upstream_status ? `HTTP ${d.upstream_status}` : { ok: 'Responded', 'may have run': 'No result' }[call.status] ?? sentence(call.status);
	const name = html`Server ${link(href('servers', call.server), call.server)}`;
	return [...steps, { name, tone: call.status === 'may have run' ? 'bad' : toneOf(call), text: d.ms ? `${result} after ${latency(d.ms)}` : result }];
}

/** @param {string} server @returns {import('../ui/actions.js').Action} */
const recordErrorsAction = (server) => ({ label: 'Record error messages', needs: 'audit.put_settings', run: () => confirm({
	title: `Record the error messages of ${server}?`, text: 'The audit log will store the messages of later calls. They can contain arguments and personal data.',
	button: 'Record messages', command: command('mcpraft', 'audit', 'settings', '--record-errors', server), done: `Later errors of ${server} are recorded.`,
	run: () => request('PATCH', '/v1/settings/audit', { query: { record_errors: server }, body: {} }),
}) });

/** @param {{of: API.AuditRow}} props */
function Explanation({ of: { call, details } }) {
	return html`<div class="pad stack">
		<${Banner} tone=${toneOf(call)} title="${plain(call.summary)}.">${plain(adviceOf(call))}<//>
		${call.command && html`<${Code} label="next step" text=${call.command} />`}
		${call.step === 'record_errors' && !ownerOf('audit') && html`<div class="row"><${Button} action=${recordErrorsAction(call.server)} /></div>`}
		${details.error_text && html`<div class="field"><span>Message from the server</span><${Code} label="message" text=${details.error_text} />
			<small>Recorded because an audit rule sets <code>errors: text</code>.</small></div>`}
	</div>`;
}

/** @param {API.AuditRow} event @returns {[string, any][]} */
function factsOf(event) {
	const { user, details: d } = event;
	const hasPage = !!user && can('users.read') && !user.startsWith('user:mcpraft#');
	const names = Array.isArray(d.arguments) && d.arguments.join(', ');
	return [
		['User', link(hasPage ? href('users', user.slice('user:'.length)) : callsHref({ user: user || 'nobody' }), senderOf(event))],
		['Client', d.client ? html`<${Client} id=${d.client} />` : clientOf(event)],
		['IP address', plain(event.ip_address)],
		['Time', dateAndTime.format(new Date(event.timestamp))],
		['Endpoint', html`${d.endpoint && html`<code>${plain(d.endpoint)}</code> on `}${event.call.node}`],
		[names ? 'Argument names' : d.denial === 'token' && !d.bytes ? 'Token check' : 'Arguments', d.arguments && html`<code>${plain(names || d.arguments)}</code>`],
		['Task', d.task && link(href('tasks', d.task), d.task)],
		['Request ID', html`<code>${plain(d.request_id)}</code>`],
	];
}

/** Call shows one call next to the list, or above it on a narrow screen. @param {{of: API.AuditRow}} props */
export function Call({ of }) {
	const { call, id } = of;
	const card = useRef(null);
	useEffect(() => card.current.focus(), [id]);
	const steps = stepsOf(of).map(({ name, tone, text }) => html`<li class="row start">
		<${Icon} name=${tone} style="tone ${tone}" /><span>${name}</span><div class="grow muted text">${text}</div></li>`);
	return html`<section class="card call" aria-label="Call" tabindex="-1" ref=${card}>
		<header><h2 class="grow text"><b><code>${plain(call.name) || '–'}</code></b></h2><${CallStatus} of=${call} /></header>
		${call.summary && html`<${Explanation} of=${of} />`}
		${steps.length > 0 && html`<ul class="pad">${steps}</ul>`}
		<${Facts} of=${factsOf(of)} />
		<${Code} text=${command('mcpraft', 'calls', 'show', id)} />
		<footer>${call.server && link(callsHref({ show: 'problems', server: call.server }), `Problems at ${call.server}`)}<span class="end"></span>${link(href('audit', id), 'Audit event')}</footer>
	</section>`;
}
