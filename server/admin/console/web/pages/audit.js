// The list of audit events.
import { html } from '../lib/html.js';
import { apiText } from '../lib/cluster.js';
import { usePages } from '../lib/data.js';
import { clock, command, plain, plural, timeZone, userName, zoned } from '../lib/format.js';
import { fieldErrors, isEmpty } from '../lib/problems.js';
import { filterHref, filtersOf, href } from '../lib/route.js';
import { editAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Banner, Card, Code } from '../ui/basics.js';
import { FilterForm, filterText } from '../ui/filter-form.js';
import { Empty, Loaded, Page, Tabs } from '../ui/page.js';
import { Pager, Table } from '../ui/table.js';
import { Changes } from './audit-changes.js';
import { AuditEvent, Outcome, outcomes, resourceOf } from './audit-event.js';
import { verifyAction } from './audit-verify.js';

const fields = [
	{ name: 'show', label: 'Events', options: [{ value: '', label: 'Calls and changes' }, { value: 'changes', label: 'Only changes' }, { value: 'all', label: 'Also admin reads' }] },
	{ name: 'text', label: 'Text', example: 'Search all fields' },
	{ name: 'outcome', label: 'Outcome', options: [{ value: '', label: 'Any' }, ...Object.entries(outcomes).map(([value, { label }]) => ({ value, label: value === 'refused' ? 'Denied or not sent' : label }))] },
	{ name: 'user', label: 'User', example: 'alice, token/ci' },
	{ name: 'action', label: 'Action', example: 'tools.call, *.remove' },
	{ name: 'resource', label: 'Resource', example: 'server/crm, tool/crm/*' },
	{ name: 'since', label: 'Since', example: '1h, today, 13:40' },
	{ name: 'until', label: 'Until', example: '10m, 2027-01-05' },
];

/** @param {{path: string[]}} props */
export default function Audit({ path }) {
	return path.length === 1 ? html`<${AuditEvent} id=${path[0]} />` : html`<${EventList} filters=${filtersOf(path)} />`;
}

/** @param {API.AuditRow} e */
const userOf = (e) => userName(e.user) || 'Unauthenticated';

/** @type {import('../ui/table.js').Column[]} */
const columns = [
	{ title: 'Action', style: 'text', cell: (e) => html`<a href=${href('audit', e.id)}><b>${plain(e.action)}</b></a>
		<small class="narrow">${plain(resourceOf(e))}</small><small class="narrow">${userOf(e)} · ${clock(e.timestamp)}</small>` },
	{ title: 'Resource', style: 'wide', cell: (e) => html`<div class="cut" title=${plain(resourceOf(e))}>${plain(resourceOf(e)) || '–'}</div>` },
	{ title: 'User', style: 'wide', cell: (e) => (e.user ? html`<a class="cut block" href=${filterHref('audit', { user: e.user })} title=${plain(e.user)}>${userOf(e)}</a>` : html`<span class="muted">${userOf(e)}</span>`) },
	{ title: 'Outcome', style: 'text', cell: (e) => html`<${Outcome} of=${e.details} />` },
	{ title: `Time (${timeZone})`, style: 'wide', cell: (e) => clock(e.timestamp) },
	{ title: 'IP address', style: 'extra', cell: (e) => plain(e.ip_address) || '–' },
];

/** @param {{filters: Record<string, string>}} props */
function EventList({ filters }) {
	const { show, ...typed } = filters;
	const query = Object.fromEntries(Object.entries(typed).map(([name, value]) => [name, ['since', 'until'].includes(name) ? zoned(value, name === 'until') : value]));
	const changes = show === 'changes';
	const list = usePages('/v1/audit', { ...query, changes, hide_reads: !show && !query.action && !query.text }, { cursor: 'cursor' });
	const errors = fieldErrors(list.error, query);
	const flags = Object.entries(query).flatMap(([name, value]) => [name === 'resource' ? '--on' : `--${name}`, value]);
	const actions = [{ label: 'Refresh', readOnly: true, run: list.reload }, verifyAction, editAction('audit', '', 'Edit audit rules')];
	return html`<${Page} title="Audit log" description="A tamper-evident record of requests and configuration changes." actions=${actions.map((action) => html`<${Button} action=${action} />`)}>
		<${Tabs} current=${changes ? 'changes' : 'events'} tabs=${[
			{ name: 'events', title: 'Events', href: filterHref('audit', typed) },
			{ name: 'changes', title: 'Configuration changes', href: filterHref('audit', { show: 'changes', ...typed }) },
		]} />
		<${FilterForm} page="audit" values=${filters} fields=${fields} errors=${errors} />
		${isEmpty(errors) && html`<${Loaded} of=${list} what="the audit log">${({ items, next, searched, missing }) => html`
			${missing?.map((text) => html`<${Banner} tone="warn" title="Some events are unavailable.">${apiText(text)}<//>`)}
			${changes && html`<${Changes} events=${items} />`}
			<${Card} footer=${html`<small class="grow">${plural(items.length, 'event')}${next && searched && items.length < 100 && `, searched back to ${clock(searched)}`}</small><${Pager} of=${list} previous="Newer" next="Older" />`}>
				${items.length ? !changes && html`<${Table} label="Audit log" items=${items} id=${(e) => e.id} columns=${columns} />`
					: next ? html`<${Empty} icon="search" title="No events on this page">The search stopped at ${clock(searched)}. Select Older to continue.<//>`
					: flags.length ? html`<${Empty} icon="search" title="No events match" actions=${html`<a class="btn" href=${href('audit')}>Clear filter</a>`}>Filtered by ${plain(filterText(filters))}.<//>`
					: html`<${Empty} icon="audit" title="No events yet">Requests and configuration changes appear here.<//>`}<//>`}<//>`}
		<div class="field"><span>Export all matching events</span><${Code} text="${command('mcpraft', 'audit', 'export', ...(changes ? ['--changes'] : []), ...flags)} > audit.jsonl" /></div>
	<//>`;
}
