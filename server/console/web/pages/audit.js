// Audit: who did what to what, from where, and whether anybody altered that.
import { html } from '../lib/html.js';
import { may } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { addressOf, Filters, filtersOf, Turn, usePages } from '../lib/list.js';
import { Command, Empty, Facts, Loaded, Page, State, Table } from '../lib/ui.js';
import { denialText } from '../lib/use.js';
import { ago, clock, command, plain } from '../lib/words.js';
import { Differences } from './audit-differences.js';
import { Verify } from './audit-verify.js';

const outcomes = { ok: ['good', 'done'], began: ['wait', 'began'], tool_error: ['wait', 'the tool reported an error'], failed: ['bad', 'failed'], refused: ['bad', 'refused'], lost: ['bad', 'lost'] };

export default function Audit({ path }) {
	if (path.length === 1) return html`<${Row} id=${path[0]} />`;
	return html`<${All} filters=${filtersOf(path)} />`;
}

function All({ filters }) {
	const list = usePages('/v1/audit', filters, { mark: 'cursor' });
	const flags = Object.entries(filters).flatMap(([name, value]) => [name === 'resource' ? '--on' : `--${name}`, value]);
	return html`<${Page} title="Audit" actions=${html`<button type="button" onClick=${list.reload}>Refresh</button>`}>
		<${Filters} page="audit" values=${filters} fields=${[
			{ name: 'user', label: 'Who', example: 'alice, token/ci, nobody' },
			{ name: 'action', label: 'Action', example: 'tools.call, *.remove' },
			{ name: 'resource', label: 'On', example: 'server/crm, tool/crm/*' },
			{ name: 'outcome', label: 'Outcome', choices: [['', 'any'], ...Object.entries(outcomes).map(([value, [, text]]) => /** @type {[string, string]} */ ([value, text]))] },
			{ name: 'since', label: 'Since', example: '1h, 2026-05-12T14:00Z' },
			{ name: 'until', label: 'Until', example: 'now' },
			{ name: 'text', label: 'Text', example: 'anywhere in the row' },
		]} />
		<${Loaded} of=${list}>${({ items, next, searched, missing }) => html`
			${missing?.map((m) => html`<p class="problem">${plain(m)}</p>`)}
			${items.length ? html`<${Table} label="Audit log" items=${items} id=${(r) => r.id} columns=${columns} />`
				: html`<${Empty}>${next ? `Nothing back to ${clock(searched)}; there may be older rows.` : Object.keys(filters).length ? 'No row matches these filters.' : 'Nobody has done anything yet.'}<//>`}
			${next && searched && items.length > 0 && items.length < 100 && html`<p class="aside">Searched back to ${clock(searched)}.</p>`}`}<//>
		<${Turn} of=${list} back="Newer rows" on="Older rows" />
		<p class="aside">All matching rows, in a file:</p>
		<${Command} line="${command('mcpraft', 'audit', 'export', ...flags)} > audit.jsonl" />
		${may('audit.verify') && html`<${Verify} />`}
	<//>`;
}

const columns = [
	{ title: 'When', cell: (r) => html`<a href="#/audit/${encodeURIComponent(r.id)}"><time>${clock(r.timestamp)}</time></a>` },
	{ title: 'Who', cell: (r) => (r.user ? html`<a href=${addressOf('audit', { user: r.user })} title=${plain(r.user)}>${plain(r.user.slice(r.user.indexOf('#') + 1))}</a>` : 'nobody known') },
	{ title: 'Action', cell: (r) => plain(r.action) },
	{ title: 'On', cell: (r) => plain(resourceOf(r) || '–') },
	{ title: 'Outcome', cell: (r) => html`<${Outcome} of=${r.details} />` },
	{ title: 'From', cell: (r) => r.ip_address || '–' },
];

/** resourceOf names what a row is about, as filters and rules do. @param {API.AuditRow} row */
const resourceOf = (row) => [row.resource_type, row.resource_id].filter(Boolean).join('/');

function Outcome({ of }) {
	const [is, text] = of.denial ? ['deny', 'denied'] : outcomes[of.outcome] ?? ['wait', of.outcome];
	const reason = of.denial ? denialText(of.denial) : of.reason;
	return html`<${State} is=${is}>${text}${reason && `: ${plain(reason)}`}${of.times > 1 && ` (${of.times} times)`}<//>`;
}

function Row({ id }) {
	const row = useData(`/v1/audit/rows/${encodeURIComponent(id)}`);
	return html`<${Page} title=${`Row ${id}`}>
		<p><a href="#/audit">All rows</a></p>
		<${Loaded} of=${row}>${(r) => html`<${Details} of=${r} />`}<//>
		<${Command} line=${command('mcpraft', 'audit', 'show', id)} />
	<//>`;
}

function Details({ of: r }) {
	const d = r.details;
	const resource = resourceOf(r);
	return html`<${Facts} of=${[
			['When', `${clock(r.timestamp)} (${ago(r.timestamp)})`],
			['Who', r.user ? html`<a href=${addressOf('audit', { user: r.user })}>${plain(r.user)}</a>` : 'nobody known'],
			['Action', html`<a href=${addressOf('audit', { action: r.action })}>${plain(r.action)}</a>`],
			['On', resource && html`<a href=${addressOf('audit', { resource })}>${plain(resource)}</a>`],
			['Outcome', html`<${Outcome} of=${d} />`],
			['Allowed by the role', plain(d.role)],
			['From', r.ip_address],
			['Program', plain(r.user_agent)],
			['Client', plain(d.client)],
			['Session', d.session && html`<a href="#/sessions/${d.session}"><code>${d.session.slice(0, 8)}</code></a>`],
			['Took', d.ms !== undefined && `${d.ms} ms`],
			['Size of the message', d.bytes && `${d.bytes} bytes`],
			['Sent to', plain(d.endpoint)],
			['Request', d.request_id && html`<code>${plain(d.request_id)}</code>`],
		]} />
		${d.arguments && html`<h2>Arguments</h2><pre>${plain(JSON.stringify(d.arguments, null, 2))}</pre>`}
		${d.left_bytes > 0 && html`<p>What was there before and after has ${d.left_bytes} bytes, and was left out.</p>`}
		${(d.before || d.after) && html`<h2>What has changed</h2><${Differences} before=${d.before} after=${d.after} />`}`;
}
