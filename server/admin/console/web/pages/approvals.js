// The queue and the history of approval requests. Only the URL selects a request, so a refresh never changes the selection.
import { html, useState } from '../lib/html.js';
import { can } from '../lib/api.js';
import { usePendingApprovals } from '../lib/approvals.js';
import { useAll } from '../lib/data.js';
import { number, plain, principal, span } from '../lib/format.js';
import { href, setQuery, useQuery } from '../lib/route.js';
import { Button } from '../ui/actions.js';
import { Badge, Card, Time } from '../ui/basics.js';
import { FilterBox } from '../ui/inputs.js';
import { Empty, Loaded, Page, Tabs } from '../ui/page.js';
import { Approval, State, toolOf } from './approval.js';

const pageSize = 50;
const urgentMs = 10 * 60_000;

/** @param {{path: string[]}} props */
export default function Approvals({ path: [id] }) {
	const history = useQuery().tab === 'history';
	const pending = usePendingApprovals(3000);
	const all = useAll(can('approvals.list') && history && '/v1/approvals', undefined, 10_000);
	const detail = id && html`<${Approval} key=${id} id=${id} />`;
	const queue = (/** @type {{items: any[]}} */ { items }) => {
		const shown = history ? items.filter((a) => a.state !== 'pending').reverse() : items.toSorted((a, b) => Date.parse(a.expires) - Date.parse(b.expires));
		return shown.length ? html`<${Queue} items=${shown} selected=${id} history=${history} />`
			: html`<${Card}><${Empty} icon="approval" tone="info" title=${history ? 'No recent requests' : 'No pending requests'}>
				${history ? 'A request is listed for up to a day after it ends.' : 'A call appears here when a guardrail requires approval.'}<//><//>`;
	};
	const list = html`<${Loaded} of=${history ? all : pending} what="approvals">${queue}<//>`;
	return html`<${Page} title="Approvals" description="Tool calls held by a guardrail. An approved call runs at most once."
		actions=${html`<${Button} action=${{ label: 'View guardrails', icon: 'shield', needs: 'guardrails.list', href: href('guardrails') }} />`}>
		${!can('approvals.list') ? detail : html`<${Tabs} current=${history ? 'history' : 'pending'} tabs=${[
				{ name: 'pending', title: 'Pending', href: href('approvals'), count: pending.data?.items.length }, { name: 'history', title: 'History', href: `${href('approvals')}?tab=history` },
			]} />
			${id ? html`<div class="cols inbox"><div>${list}</div><div class="stack">${detail}</div></div>` : list}`}
	<//>`;
}

/** @param {{items: any[], selected: string | undefined, history: boolean}} props */
function Queue({ items, selected, history }) {
	const query = useQuery();
	const [count, setCount] = useState(pageSize);
	const search = String(new URLSearchParams(query));
	const matching = items.filter((a) => (query.q ?? '').toLowerCase().split(/\s+/).every((word) => `${a.id} ${toolOf(a)} ${principal(a.user)}`.toLowerCase().includes(word)));
	const row = (/** @type {any} */ a) => {
		const left = Date.parse(a.expires) - Date.now();
		const progress = history ? html`<${Time} at=${a.created} />` : a.needed ? `${a.needed - a.missing} of ${a.needed} approvals` : 'Needs confirmation';
		return html`<li key=${a.id}><a class="row" href=${href('approvals', a.id) + (search && `?${search}`)} aria-current=${a.id === selected ? 'true' : undefined}>
			<div class="grow"><b><code>${toolOf(a)}</code></b><small>${a.id} · ${principal(a.user)} · ${progress}</small></div>
			${history ? html`<${State} of=${a} />` : html`<${Badge} tone=${left < urgentMs ? 'warn' : 'off'} icon="clock">${span(left, Math.round)} left<//>`}</a></li>`;
	};
	return html`<section class="card" aria-label="Requests">
		<header><${FilterBox} label="Filter by tool or user" value=${query.q ?? ''} onChange=${(q) => setQuery({ q })} /></header>
		${matching.length ? html`<ul class="list">${matching.slice(0, count).map(row)}</ul>` : html`<p class="pad muted">No requests match.</p>`}
		<footer><small class="grow">${history ? 'Newest first' : 'Sorted by deadline'}</small>
			${matching.length > count && html`<button type="button" class="link" onClick=${() => setCount(count + pageSize)}>Show more</button><small>${number(count)} of ${number(matching.length)}</small>`}</footer>
	</section>`;
}
