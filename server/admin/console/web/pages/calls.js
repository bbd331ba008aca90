// The Calls page: one row for each call, with the cause of each failure.
import { html, useEffect, useState } from '../lib/html.js';
import { path } from '../lib/api.js';
import { callQuery, callsHref, senderOf } from '../lib/calls.js';
import { apiText } from '../lib/cluster.js';
import { every, useData, usePages } from '../lib/data.js';
import { clock, plain, plural, timeZone } from '../lib/format.js';
import { useQuery } from '../lib/route.js';
import { Button } from '../ui/actions.js';
import { Banner, Card } from '../ui/basics.js';
import { Empty, ErrorBanner, Loaded, Page } from '../ui/page.js';
import { Pager, Table } from '../ui/table.js';
import { isUnverified } from '../ui/client.js';
import { Call, CallStatus, clientOf } from './call.js';
import { useExport } from './calls-export.js';
import { Filters, periods } from './calls-filters.js';

/** @typedef {import('../lib/calls.js').CallFilters} CallFilters */

export default function Calls() {
	const filters = useQuery();
	const query = callQuery(filters);
	const [following, setFollowing] = useState(false);
	const exporting = useExport(query);
	const list = usePages('/v1/audit', query, { cursor: 'cursor' });
	useEffect(() => (following ? follow(list.reload) : undefined), [following, JSON.stringify(query), list.page]);
	const listed = list.data?.items.find((/** @type {API.AuditRow} */ e) => e.id === filters.id);
	const other = useData(!!filters.id && !!list.data && !listed && path`/v1/audit/rows/${filters.id}`);
	const selected = listed ?? (other.data?.call && other.data);
	const actions = [
		{ label: following ? 'Stop following' : 'Follow', icon: following ? 'off' : 'play', run: () => setFollowing(!following) },
		exporting.action,
	].map((action) => html`<${Button} action=${{ ...action, readOnly: true }} />`);
	return html`<${Page} title="Calls" description="Recent calls and failed connections on all nodes, with their causes." actions=${actions}>
		<${Filters} filters=${filters} since=${query.since} />
		${exporting.error && html`<${ErrorBanner} title="Cannot export the calls." error=${exporting.error} />`}
		${other.error && html`<${ErrorBanner} title="Cannot load the selected call." error=${other.error} />`}
		<${Loaded} of=${list} what="calls">${({ missing = [], omitted = [] }) => html`
			${[...missing, ...omitted].map((text) => html`<${Banner} tone="warn" title="The list is incomplete.">${apiText(text)}<//>`)}
			<div class="calls ${selected ? 'cols start' : ''}"><${CallList} list=${list} filters=${filters} since=${query.since} />${selected && html`<${Call} of=${selected} />`}</div>`}<//>
	<//>`;
}

/** follow repeats a search every three seconds, or less often if the search is slow. @param {() => Promise<void>} search */
function follow(search) {
	let pause = 0;
	return every(() => pause, async () => {
		const start = performance.now();
		await search();
		pause = Math.max(3000, 10 * (performance.now() - start));
	});
}

/** summaryOf emphasizes the name of a rule, which could be read as part of the sentence. @param {{summary?: string}} call */
function summaryOf(call) {
	const text = plain(call.summary);
	const [, kind, name, rest] = /^(Rate limit|Guardrail) (\S+)(.*)/.exec(text) ?? [];
	return name ? html`${kind} <b>${name}</b>${rest}` : text;
}

/** @param {CallFilters} filters @returns {import('../ui/table.js').Column[]} */
const columnsOf = (filters) => [
	{ title: `Time (${timeZone})`, style: 'muted wide', cell: (e) => clock(e.timestamp) },
	{ title: 'User', style: 'wide', cell: (e) => html`
		<a class="cut block" href=${callsHref({ ...filters, user: e.user || 'nobody', q: '', id: '' })} title=${senderOf(e)}>${senderOf(e)}</a>
		<small class="cut" title=${plain(e.details.client)}>${isUnverified(e.details.client) && 'Unverified: '}${clientOf(e)}</small>` },
	{ title: 'Tool and cause', style: 'text', cell: (e) => html`
		<a class="block" href=${callsHref({ ...filters, id: e.id })} aria-current=${e.id === filters.id ? 'true' : undefined}>
			<code>${plain(e.call.name) || '–'}</code><small>${summaryOf(e.call)}${e.details.times > 1 && ` (${e.details.times} times)`}</small></a>
		<small class="narrow">${clock(e.timestamp)} · ${senderOf(e)}</small>` },
	{ title: 'Status', cell: (e) => html`<${CallStatus} of=${e.call} />` },
];

/** @param {{list: ReturnType<typeof usePages>, filters: CallFilters, since: string}} props */
function CallList({ list, filters, since }) {
	const { items, next, searched, missing } = list.data;
	const longer = !next && periods.find((_, i) => periods[i - 1]?.value === since);
	const footer = html`<small class="grow">${plural(items.length, 'call')}${next && ` since ${clock(searched)}`}. ${next && items.length < 100 ? 'The list is incomplete.' : !missing && 'All nodes were searched.'}</small>
		${longer && html`<a class="link" href=${callsHref({ ...filters, since: longer.value })}>Search earlier</a>`}
		<${Pager} of=${list} previous="Newer" next="Older" />`;
	if (items.length) return html`<${Card} footer=${footer}><${Table} label="Calls" items=${items} id=${(e) => e.id} columns=${columnsOf(filters)} /><//>`;
	return html`<${Card} footer=${footer}><${Empty} icon="search" title="No calls match">
		${next ? 'The search is not finished. Select Older to continue.' : 'Change the filters or the period.'}<//><//>`;
}
