// Servers, tools, grants and API tokens without a recent use.
import { html } from '../lib/html.js';
import { useData } from '../lib/data.js';
import { command, number, plain, plural, sentence, subjectName } from '../lib/format.js';
import { href, setQuery, useQuery } from '../lib/route.js';
import { Badge, Banner, Card, Icon } from '../ui/basics.js';
import { Select } from '../ui/inputs.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { List } from '../ui/table.js';
import { Gaps } from './usage-days.js';

const defaultDays = 60;
const windows = [1, 7, 30, 60, 90, 180, 365];

/** @type {Record<string, {noun: string, icon: string}>} */
const kinds = {
	server: { noun: 'server', icon: 'server' },
	tool: { noun: 'tool', icon: 'tool' },
	grant: { noun: 'grant', icon: 'lock' },
	token: { noun: 'API token', icon: 'key' },
};

/** @param {number} days @returns {import('../lib/data.js').Data<API.UnusedReport>} */
const useUnused = (days) => useData('/v1/usage/unused', { window: `${days * 24}h` });

/** @param {API.UnusedItem} item */
const nameOf = (item) => plain(item.name) + (item.subject ? ` to ${subjectName(item.subject)}` : '');

/** detailOf returns one line about the objects of a kind. @param {API.UnusedReport} report @param {API.UnusedKind} of */
function detailOf(report, { kind, used, unused, unknown }) {
	const items = report.items.filter((item) => item.kind === kind);
	if (unknown) return `${number(unknown)} unknown, because of incomplete history`;
	if (unused) return items.filter((item) => item.status === 'unused').slice(0, 5).map(nameOf).join(', ');
	const recent = items.filter((item) => item.status === 'new').length;
	return `${number(used)} in use${recent ? `, ${number(recent)} too new to tell` : ''}`;
}

/** UnusedSummary counts the unused objects of each kind. */
export function UnusedSummary() {
	return html`<${Card} title="Unused in the last ${defaultDays} days">
		<${Loaded} of=${useUnused(defaultDays)} what="unused objects" inCard>${(/** @type {API.UnusedReport} */ report) => html`
			<ul class="list">${report.kinds.filter((k) => k.total).map((k) => html`<li><a class="row" href="${href('usage', 'unused')}?show=${k.kind}">
				<span class="avatar" aria-hidden="true"><${Icon} name=${kinds[k.kind].icon} /></span>
				<span class="grow"><b>${number(k.unused)} of ${plural(k.total, kinds[k.kind].noun)}</b><small class="cut">${detailOf(report, k)}</small></span>
				<${Icon} name="right" style="muted" />
			</a></li>`)}</ul>
			<footer><small>${report.coverage.summary}</small></footer>`}<//>
	<//>`;
}

/** @type {import('../ui/table.js').Column[]} */
const columns = [
	{ title: 'Name', style: 'text', sort: nameOf, cell: (item) => html`<b><bdi>${nameOf(item)}</bdi></b><small>${plain(item.note ?? '')}</small>` },
	{ title: 'Kind', style: 'wide', cell: (item) => sentence(kinds[item.kind].noun) },
	{ title: 'Status', sort: (item) => item.status, cell: (item) => html`<${Badge} tone=${item.status === 'unused' ? 'warn' : 'off'}>${sentence(item.status.replace('_', ' '))}<//>` },
	{ title: 'Last used', style: 'num wide', sort: (item) => item.last_used ?? '', cell: (item) => item.last_used ?? '–' },
];

/** Unused lists the objects without a recorded use. */
export function Unused() {
	const requested = Number(useQuery().days);
	const days = windows.includes(requested) ? requested : defaultDays;
	const report = useUnused(days);
	const { data } = report;
	const groups = data?.kinds.map(({ kind }) => ({ value: kind, label: sentence(`${kinds[kind].noun}s`), has: (/** @type {API.UnusedItem} */ item) => item.kind === kind }));
	const picker = html`<${Select} aria-label="Window" options=${windows.map((n) => ({ value: n, label: plural(n, 'day') }))} value=${days}
		onChange=${(/** @type {string} */ value) => setQuery({ days: value })} />`;
	return html`<${Page} title="Unused" description="Objects without a recorded use in the last ${plural(days, 'day')}. ${data?.coverage.summary ?? ''}" actions=${picker}>
		${data && !data.conclusive && html`<${Banner} tone="warn" title="Inconclusive.">The history could lack a use. Try a shorter window.<//>`}
		${data && html`<${Gaps} of=${data.coverage} />`}
		<${List} of=${report} label="Unused objects" noun="object" columns=${columns} groups=${groups} text=${nameOf}
			id=${(/** @type {API.UnusedItem} */ item) => `${item.kind} ${item.name} ${item.subject}`} command=${command('mcpraft', 'usage', '--unused', `${days}d`)}
			empty=${html`<${Empty} icon="ok" title="Everything is in use" />`} />
	<//>`;
}
