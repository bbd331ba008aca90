// The latest calls, which replace tiles and plots that would show only zeros.
import { html } from '../lib/html.js';
import { callQuery, callsHref } from '../lib/calls.js';
import { useData } from '../lib/data.js';
import { plain, userName } from '../lib/format.js';
import { Card, Time } from './basics.js';
import { CallStatus } from './call-status.js';
import { Loaded } from './page.js';
import { Table } from './table.js';

const maxCalls = 5;

/** RecentCalls requires audit.read. @param {{server?: string, note: string}} props note explains what the card replaces */
export function RecentCalls({ server, note }) {
	const filters = { server, since: '7d' };
	const calls = useData('/v1/audit', { ...callQuery(filters), limit: maxCalls }, 30_000);
	return html`<${Card} title="Recent calls" aside=${html`<a class="link" href=${callsHref(filters)}>All calls</a>`} footer=${html`<small>${note}</small>`}>
		<${Loaded} of=${calls} what="recent calls" inCard>${({ items, next, missing, omitted }) => (!items.length
			? html`<p class="pad muted">${next || missing || omitted ? 'No calls found, but the search is incomplete.' : 'The audit log has no calls from the last 7 days.'}</p>`
			: html`<${Table} label="Recent calls" items=${items} id=${(e) => e.id} columns=${[
				{ title: 'Tool', style: 'text', cell: (e) => html`<a href=${callsHref({ ...filters, id: e.id })}><code>${plain(e.call.name) || '–'}</code></a>` },
				{ title: 'User', style: 'text wide', cell: (e) => userName(e.user) || '–' },
				{ title: 'Status', cell: (e) => html`<${CallStatus} of=${e.call} />` },
				{ title: 'Time', style: 'num muted', cell: (e) => html`<${Time} at=${e.timestamp} />` },
			]} />`)}<//><//>`;
}
