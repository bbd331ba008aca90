// The details of one audit event.
import { html } from '../lib/html.js';
import { path } from '../lib/api.js';
import { callsHref } from '../lib/calls.js';
import { useData } from '../lib/data.js';
import { bytes, clock, command, latency, plain, relative, userName } from '../lib/format.js';
import { decisionText } from '../lib/guardrails.js';
import { filterHref, href } from '../lib/route.js';
import { denialText } from '../lib/traffic.js';
import { Badge, Banner, Card, Code, Facts } from '../ui/basics.js';
import { Client } from '../ui/client.js';
import { Loaded, Page } from '../ui/page.js';
import { Differences } from './audit-differences.js';

/** @type {Record<string, {tone: import('../ui/basics.js').Tone, icon?: string, label: string}>} */
export const outcomes = {
	ok: { tone: 'ok', label: 'OK' },
	refused: { tone: 'off', label: 'Not sent' },
	failed: { tone: 'bad', label: 'Failed' },
	tool_error: { tone: 'bad', label: 'Tool error' },
	lost: { tone: 'warn', label: 'May have run' },
	began: { tone: 'info', icon: 'clock', label: 'Started' },
};

/** resourceOf returns an event's resource in the syntax of filters and roles. @param {API.AuditRow} event */
export const resourceOf = (event) => [event.resource_type, event.resource_id].filter(Boolean).join('/');

/** statusOf labels an event like the Calls page. @param {API.AuditDetails} of @returns {typeof outcomes.ok} */
function statusOf(of) {
	if (of.cause === 'awaiting_approval') return { tone: 'info', icon: 'clock', label: 'Held for approval' };
	if (of.denial) return { tone: 'deny', label: `Denied: ${plain(denialText(of.denial))}` };
	if (of.cause === 'denied' || ['forbidden', 'unauthenticated'].includes(of.reason)) return { tone: 'deny', label: 'Denied' };
	if (of.cause === 'canceled') return { tone: 'off', label: 'Canceled' };
	return outcomes[of.outcome] ?? { tone: 'off', label: plain(of.outcome) };
}

/** Outcome shows the result of a request, with the reason for a denial or failure. @param {{of: API.AuditDetails}} props */
export function Outcome({ of }) {
	const { tone, icon, label } = statusOf(of);
	const detail = [!of.denial && plain(of.cause && of.cause !== 'denied' ? (of.subcause ?? of.cause) : of.reason), of.times > 1 && `${of.times} times`].filter(Boolean).join(' · ');
	return html`<span class="outcome"><${Badge} tone=${tone} icon=${icon}>${label}<//></span>${detail && html`<small class="block">${detail}</small>`}`;
}

/** @param {{id: string}} props */
export function AuditEvent({ id }) {
	const event = useData(path`/v1/audit/rows/${id}`);
	const link = (/** @type {string} */ filter, /** @type {string} */ value) => value && html`<a class="link" href=${filterHref('audit', { [filter]: value })} title=${plain(value)}>${filter === 'user' ? userName(value) : plain(value)}</a>`;
	return html`<${Page} title="Event ${id}"><${Loaded} of=${event} what="the event">${(/** @type {API.AuditRow} */ e) => {
		const d = e.details;
		return html`<${Card} title="Details" aside=${html`<code class="muted wide">${command('mcpraft', 'audit', 'show', id)}</code>`}><${Facts} of=${[
				['Time', `${clock(e.timestamp)} (${relative(e.timestamp)})`],
				['User', link('user', e.user) || 'Unauthenticated'],
				['Action', link('action', e.action)],
				['Resource', link('resource', resourceOf(e))],
				['Outcome', html`<${Outcome} of=${d} />`],
			['Cause', e.call?.summary && html`<a class="link" href=${callsHref({ id })}>${plain(e.call.summary)}</a>`],
				['Allowed by role', plain(d.role)],
				['Guardrails', d.guardrails?.map((decision) => html`<div>${decisionText(decision)}</div>`)],
				['Approval', d.approval && html`<a class="link" href=${href('approvals', d.approval)}>${plain(d.approval)}</a>`],
				['Task', d.task && html`<a class="link" href=${href('tasks', d.task)}>${plain(d.task)}</a>`],
				['IP address', plain(e.ip_address)],
				['User agent', plain(e.user_agent)],
				['Client', d.client && html`<${Client} id=${d.client} />`],
				['Session', d.session && html`<a class="link" href=${href('sessions', d.session)}><code>${d.session.slice(0, 8)}</code></a>`],
				['Duration', d.ms !== undefined && latency(d.ms)],
				['Message size', d.bytes > 0 && bytes(d.bytes)],
				['Endpoint', plain(d.endpoint)],
				['Request ID', d.request_id && html`<code>${plain(d.request_id)}</code>`],
			]} /><//>
			${d.arguments && html`<${Card} title="Arguments"><div class="pad"><${Code} label="arguments" text=${JSON.stringify(d.arguments, null, 2)} /></div><//>`}
			${d.left_bytes > 0 && html`<${Banner} title="The changes were not recorded.">The values before and after the change total ${bytes(d.left_bytes)}, which exceeds the limit.<//>`}
			${(d.before || d.after) && html`<${Differences} before=${d.before} after=${d.after} />`}`;
	}}<//><//>`;
}
