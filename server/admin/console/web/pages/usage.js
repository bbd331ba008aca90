// Totals of calls for one month.
import { html } from '../lib/html.js';
import { can, get } from '../lib/api.js';
import { csv, csvFile } from '../lib/csv.js';
import { useData } from '../lib/data.js';
import { clientName, command, latency, number, plain, plural, sentence, subjectName } from '../lib/format.js';
import { describeSubject, shortSubject, subjectsText } from '../lib/names.js';
import { href, setQuery, useQuery } from '../lib/route.js';
import { Card, download, Icon, Meter, Tile } from '../ui/basics.js';
import { Client } from '../ui/client.js';
import { toast } from '../ui/dialog.js';
import { Segments, Select } from '../ui/inputs.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { Table } from '../ui/table.js';
import { CallsPerDay, dateFormat, Gaps } from './usage-days.js';
import { Unused, UnusedSummary } from './usage-unused.js';

const months = 14; // the current month and the retained months
const maxRows = 1000; // an export has all rows

/** @param {{path: string[]}} props */
export default function Usage({ path }) {
	return path[0] === 'unused' ? html`<${Unused} />` : html`<${Month} />`;
}

/** monthBefore returns the month, as YYYY-MM, that is n months before a time. @param {string | number} time @param {number} n */
function monthBefore(time, n) {
	const date = new Date(time);
	return new Date(Date.UTC(date.getUTCFullYear(), date.getUTCMonth() - n)).toISOString().slice(0, 7);
}

/** @param {API.UsageCoverage} coverage */
function describe({ from, to, summary }) {
	return `${dateFormat({ dateStyle: 'long' }).formatRange(Date.parse(from), Date.parse(to) - 1)} (UTC). ${summary}`;
}

function Month() {
	const query = useQuery();
	const choices = Array.from({ length: months }, (_, n) => monthBefore(Date.now(), n));
	const fields = ['server', 'tool', ...(can('users.read') ? ['user', 'group', 'client'] : [])];
	const month = choices.includes(query.month) ? query.month : choices[0];
	const by = fields.includes(query.by) ? query.by : fields[0];
	const group = (can('users.read') && query.group) || '';
	const report = useData('/v1/usage', { month, group, limit: maxRows });
	const grouped = useData(by !== 'server' && '/v1/usage', { month, group, by, limit: maxRows });
	const options = choices.map((value) => ({ value, label: dateFormat({ month: 'long', year: 'numeric' }).format(Date.parse(value)) }));
	const actions = html`<${GroupFilter} month=${month} group=${group} /><${Select} aria-label="Month" options=${options} value=${month} onChange=${(/** @type {string} */ value) => setQuery({ month: value })} />
		<button type="button" class="btn" onClick=${() => exportCSV(month, group, by)}><${Icon} name="download" />Export CSV</button>`;
	const picker = html`<${Segments} label="Group by" options=${fields.map((value) => ({ value, label: sentence(value) }))} value=${by}
		onChange=${(/** @type {string} */ value) => setQuery({ by: value })} />`;
	return html`<${Page} title="Usage" description=${report.data ? describe(report.data.coverage) : 'Calls by server, tool and user.'} actions=${actions}>
		<${Loaded} of=${report} what="usage">${(/** @type {API.UsageReport} */ data) => html`
			<${Gaps} of=${data.coverage} /><${Tiles} report=${data} month=${month} group=${group} running=${month === choices[0]} />${!group && html`<${CallsPerDay} month=${month} />`}
			<div class="cols usage">
				<${Card} title="Totals" aside=${picker}>
					<${Loaded} of=${by === 'server' ? report : grouped} what="totals" inCard>${(/** @type {API.UsageReport} */ totals) => html`<${Totals} report=${totals} month=${month} group=${group} />`}<//>
				<//>
				<${UnusedSummary} />
			</div>`}<//>
	<//>`;
}

/** @param {string | undefined} name */
const isPlaceholder = (name) => name?.startsWith('(');

/** GroupFilter offers the groups that have calls in a month. @param {{month: string, group: string}} props */
function GroupFilter({ month, group }) {
	/** @type {API.UsageRow[]} */
	const rows = useData(can('users.read') && '/v1/usage', { month, by: 'group', limit: maxRows }).data?.items ?? [];
	const groups = [...new Set([group, ...rows.map((row) => row.group)])].filter((name) => name && !isPlaceholder(name));
	const options = groups.map((value) => ({ value, label: subjectsText([value]) })).sort((a, b) => a.label.localeCompare(b.label));
	return groups.length > 0 && html`<${Select} aria-label="Only this group" options=${[{ value: '', label: 'All groups' }, ...options]} value=${group} onChange=${(/** @type {string} */ value) => setQuery({ group: value })} />`;
}

/**
 * CallsLink links a count to its calls, if the Calls page can select them.
 * @param {{row: API.UsageRow, show: 'errors' | 'denied', coverage: API.UsageCoverage, children: any}} props
 */
function CallsLink({ row, show, coverage, children }) {
	const { server, tool, user } = row;
	if (useQuery().group || !row[show] || !can('audit.read') || row.group || row.client || [server, tool, user].some(isPlaceholder)) return children;
	const filters = Object.entries({ show, only: 'calls', server, tool, user, since: coverage.from, until: coverage.to }).filter(([, value]) => value);
	return html`<a class="link" href="${href('calls')}?${new URLSearchParams(filters)}">${children}</a>`;
}

/** @param {{report: API.UsageReport, month: string, group: string, running: boolean}} props running is set for the current month */
function Tiles({ report: { total, coverage }, month, group, running }) {
	const previous = monthBefore(month, 1);
	const recorded = Date.parse(coverage.recorded_since) <= Date.parse(previous);
	/** @type {API.UsageCounts | undefined} */
	const before = useData(recorded && '/v1/usage', { month: previous, group, limit: 1 }).data?.total;
	const name = dateFormat({ month: 'long' }).format(Date.parse(previous));
	const compare = (/** @type {'calls' | 'users'} */ field) => {
		if (!before) return `No full history for ${name}`;
		const [was, now] = [before[field] ?? 0, total[field] ?? 0];
		if (running || !was || was === now) return `${number(was)} in ${name}`;
		const change = Math.abs(now - was);
		return `${now > was ? 'Up' : 'Down'} ${field === 'calls' ? number((100 * change) / was, '%') : number(change)} from ${name}`;
	};
	const share = (/** @type {string} */ title, /** @type {'errors' | 'denied'} */ show) => html`
		<${Tile} title=${title} value=${total.calls ? ((100 * total[show]) / total.calls).toFixed(1) : '–'} unit="%">
			<${CallsLink} row=${total} show=${show} coverage=${coverage}>${plural(total[show], 'call')}<//>
		<//>`;
	const hasUsers = total.users || coverage.mode === 'users';
	return html`<div class="tiles">
		<${Tile} title="Calls" value=${number(total.calls)}>${compare('calls')}<//>
		${can('users.read') && html`<${Tile} title="Active users" value=${hasUsers ? number(total.users ?? 0) : '–'}>
			${hasUsers ? compare('users') : html`<a class="link" href=${href('settings')}>Not recorded</a>`}<//>`}
		${share('Errors', 'errors')}${share('Denied by policy', 'denied')}
	</div>`;
}

/** The name of a row, for each field. @type {Record<string, (row: API.UsageRow) => string>} */
const nameOf = {
	server: (r) => r.server,
	tool: (r) => r.server + (isPlaceholder(r.tool) ? ' ' : '__') + r.tool,
	user: (r) => subjectName(r.user, r.user.replace(/^user:mcpraft#/, 'token/').replace(/^user:/, '')),
	group: (r) => r.group.replace(/^group:[^#]*#/, ''),
	client: (r) => clientName(r.client, r.client_name),
};

/** @param {{row: API.UsageRow, by: string}} props */
function Name({ row, by }) {
	const name = html`<b title=${plain(row[by])}><bdi>${plain(nameOf[by](row))}</bdi></b>`;
	if (isPlaceholder(row[by])) return name;
	if (by === 'client') return html`<b class="block"><${Client} id=${row.client} label=${row.client_name} /></b>`;
	if (by === 'server' && can('upstreams.list')) return html`<a href=${href('servers', row.server)}>${name}</a>`;
	if (by === 'user' && !row.user.startsWith('user:mcpraft#')) return html`<a href=${href('users', row.user.replace(/^user:/, ''))}>${name}</a>`;
	return name;
}

/** @param {{report: API.UsageReport, month: string, group: string}} props */
function Totals({ report: { by: fields, items, total, omitted, coverage }, month, group }) {
	if (!items.length) return html`<${Empty} icon="usage" title="No calls in this month">Calls appear here as soon as they end.<//>`;
	const by = fields.at(-1);
	/** @type {(title: string, show: 'errors' | 'denied', style: string) => import('../ui/table.js').Column} */
	const linked = (title, show, style) => ({ title, style, sort: (r) => r[show], cell: (r) => html`<${CallsLink} row=${r} show=${show} coverage=${coverage}>${number(r[show])}<//>` });
	/** @type {(import('../ui/table.js').Column | false)[]} */
	const columns = [
		{ title: sentence(by), style: 'text', cell: (r) => html`<${Name} row=${r} by=${by} />` },
		{ title: 'Calls', style: 'num', sort: (r) => r.calls, cell: (r) => html`<${Meter} percent=${(100 * r.calls) / items[0].calls} /><span class="digits">${number(r.calls)}</span>` },
		total.users > 0 && by !== 'user' && { title: 'Users', style: 'num', sort: (r) => r.users ?? 0, cell: (r) => number(r.users) },
		linked('Errors', 'errors', 'num'),
		linked('Denied', 'denied', 'num wide'),
		{ title: 'Mean time', style: 'num wide', sort: (r) => r.mean_ms, cell: (r) => latency(r.mean_ms || undefined) },
	];
	return html`<${Table} label="Totals" items=${items} id=${(/** @type {API.UsageRow} */ r) => `${r.server} ${r[by]}`} columns=${columns} sortBy="Calls" limit=${20} />
		<footer><small class="grow">${plural(items.length, by)}${omitted && `, and ${number(omitted)} more in the export`}${by === 'group' && '. A user counts in each of their groups.'}</small>
			<code class="muted wide">${command('mcpraft', 'usage', '--month', month, group && '--group', group && shortSubject(group), '--by', by)}</code></footer>`;
}

/** exportCSV saves a report with the columns of the CLI. @param {string} month @param {string} group @param {string} by */
async function exportCSV(month, group, by) {
	try {
		/** @type {API.UsageReport} */
		const report = await get('/v1/usage', { month, group, by });
		const names = ['server', 'tool'].includes(by) ? [] : [`${by}_name`];
		const header = [...report.by, ...names, 'calls', 'users', 'errors', 'denied', 'other', 'mean_ms', 'last_used'];
		const rows = report.items.map((row) => header.map((field) => (names.includes(field) ? nameOf[by](row) : row[field])));
		download(`usage-${month}${group && `-of-${describeSubject(group).label}`}-by-${by}.csv`, csvFile(csv([header, ...rows])), 'text/csv');
	} catch (error) {
		toast(`Cannot export the usage: ${error.message}`);
	}
}
