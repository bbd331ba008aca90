// The export of calls as CSV, with the same columns as mcpraft calls ls -o csv.
import { get } from '../lib/api.js';
import { csv } from '../lib/csv.js';
import { plural, userName } from '../lib/format.js';
import { download } from '../ui/basics.js';
import { toast } from '../ui/dialog.js';

const maxCalls = 10_000;
const maxRequests = 30;

const header = ['id', 'time', 'user', 'user_name', 'client', 'action', 'server', 'name', 'status', 'outcome', 'cause', 'upstream_status', 'summary', 'error_text', 'ms', 'node', 'request_id'];

/** @param {API.AuditRow} event */
const cellsOf = ({ id, timestamp, user, action, call: c, details: d }) =>
	[id, timestamp, user, userName(user) || 'nobody', d.client, action, c.server, c.name, c.status, d.outcome, c.cause, d.upstream_status, c.summary, d.error_text, d.ms ?? 0, c.node, d.request_id];

/** exportCalls downloads the latest calls that match a query. @param {Record<string, string>} query */
export async function exportCalls(query) {
	const rows = [];
	let cursor;
	let requests = 0;
	let missing = false;
	do {
		const page = await get('/v1/audit', { ...query, cursor, limit: maxCalls - rows.length });
		rows.push(...page.items.map(cellsOf));
		missing ||= !!page.missing;
		cursor = page.next;
	} while (cursor && rows.length < maxCalls && ++requests < maxRequests);
	download('calls.csv', csv([header, ...rows]), 'text/csv');
	toast([`Exported ${plural(rows.length, 'call')}.`, cursor && 'Earlier calls are omitted; narrow the period.', missing && 'Some calls were unavailable.'].filter(Boolean).join(' '));
}
