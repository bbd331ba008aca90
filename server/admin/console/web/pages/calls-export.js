// The export of calls as CSV, with the same columns as mcpraft calls ls -o csv.
import { useEffect, useRef, useState } from '../lib/html.js';
import { get } from '../lib/api.js';
import { apiText } from '../lib/cluster.js';
import { csv, csvFile } from '../lib/csv.js';
import { number, plural, userName } from '../lib/format.js';
import { download } from '../ui/basics.js';
import { announce, useSubmit } from '../ui/dialog.js';

const callsPerRequest = 5000;

const header = ['id', 'time', 'user', 'user_name', 'client', 'action', 'server', 'name', 'status', 'outcome', 'cause', 'upstream_status', 'summary', 'error_text', 'ms', 'node', 'request_id', 'address', 'times'];

/** @param {API.AuditRow} event */
const cellsOf = ({ id, timestamp, user, action, ip_address, call: c, details: d }) =>
	[id, timestamp, user, userName(user) || 'nobody', d.client, action, c.server, c.name, c.status, d.outcome, c.cause, d.upstream_status, c.summary, d.error_text, d.ms ?? 0, c.node, d.request_id, ip_address, d.times || 1];

/**
 * exportCalls downloads all calls that match a query. It retains each page as a Blob, which the browser can move to disk.
 * @param {Record<string, string>} query @param {(count: number) => boolean} progress returns false to cancel
 */
async function exportCalls(query, progress) {
	const parts = [new Blob([csv([header])])];
	const gaps = new Set();
	let count = 0;
	let cursor;
	do {
		const page = await get('/v1/audit', { ...query, cursor, limit: callsPerRequest });
		if (!progress((count += page.items.length))) return;
		parts.push(new Blob([csv(page.items.map(cellsOf))]));
		for (const text of page.missing ?? []) gaps.add(`The export is incomplete: ${apiText(text)}`);
		cursor = page.next;
	} while (cursor);
	download('calls.csv', csvFile(...parts), 'text/csv');
	announce(`Exported ${plural(count, 'call')}.`, [...gaps]);
}

/** useExport returns the action that starts or cancels an export, and its error. Leaving the page cancels it. @param {Record<string, string>} query */
export function useExport(query) {
	const { busy, error, submit } = useSubmit();
	const [count, setCount] = useState(0);
	const wanted = useRef(false);
	const cancel = () => void (wanted.current = false);
	useEffect(() => cancel, []);
	const start = () => {
		wanted.current = true;
		setCount(0);
		submit(() => exportCalls(query, (n) => (setCount(n), wanted.current)));
	};
	return { error, action: busy ? { label: `Cancel export (${number(count)} read)`, icon: 'off', run: cancel } : { label: 'Export CSV', icon: 'download', run: start } };
}
