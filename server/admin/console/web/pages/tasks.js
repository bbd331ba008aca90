// The list of tasks, and the details of one task. The API returns no arguments and no results.
import { html } from '../lib/html.js';
import { call, path as apiPath } from '../lib/api.js';
import { useData, usePages } from '../lib/data.js';
import { bytes, command, plain, plural, principal } from '../lib/format.js';
import { filterHref, filtersOf, href } from '../lib/route.js';
import { Button } from '../ui/actions.js';
import { Badge, Card, Facts, Time } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';
import { FilterForm, filterText } from '../ui/filter-form.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { Pager, Table } from '../ui/table.js';

/** @type {Record<string, {tone: import('../ui/basics.js').Tone, icon?: string, label: string}>} */
const statuses = {
	working: { tone: 'info', icon: 'clock', label: 'Working' },
	input_required: { tone: 'warn', label: 'Input required' },
	completed: { tone: 'ok', label: 'Completed' },
	failed: { tone: 'bad', label: 'Failed' },
	cancelled: { tone: 'off', label: 'Canceled' },
};

/** @type {Record<string, string>} */
const reasons = {
	node_lost: 'Its node failed, and no other node can continue the call. The tool may have run.',
	abandoned: 'It reached its deadline.',
	restored: 'The cluster was restored from a backup. The tool may have run.',
	too_large: 'Its result exceeds the size limit.',
	out_of_space: 'Its result exceeds a storage quota.',
	revoked: 'Its user, permission, server or account is gone.',
	administrator: 'An administrator canceled it.',
};

const fields = [
	{ name: 'status', label: 'Status', options: [{ value: '', label: 'Active' }, { value: 'all', label: 'All' }, ...Object.entries(statuses).map(([value, { label }]) => ({ value, label }))] },
	{ name: 'server', label: 'Server' },
	{ name: 'user', label: 'User', example: 'ISSUER#NAME' },
];

/** @param {{path: string[]}} props */
export default function Tasks({ path }) {
	return path.length === 1 ? html`<${Task} id=${path[0]} />` : html`<${TaskList} filters=${filtersOf(path)} />`;
}

/** shortID returns the end of the ID, because an ID starts with its time. @param {{id: string}} t */
const shortID = (t) => `…${plain(t.id.slice(-8))}`;

/** @param {API.Task} t */
const isActive = (t) => t.status === 'working' || t.status === 'input_required';

/** @param {API.Task} t */
const toolOf = (t) => plain(`${t.server}__${t.tool}`);

/** @param {API.Task} t */
const userHref = (t) => filterHref('tasks', { user: `${t.user.issuer}#${t.user.subject}` });

/** @param {API.Task} t */
const reasonOf = (t) => (t.reason ? reasons[t.reason] ?? plain(t.reason) : t.tool_error ? 'The tool returned an error.' : undefined);

/** @param {{of: API.Task}} props */
function Status({ of }) {
	if (of.approval) return html`<a href=${href('approvals', of.approval)}><${Badge} tone="warn" icon="approval">Needs approval<//></a>`;
	const { tone, icon, label } = statuses[of.status] ?? { tone: 'off', label: plain(of.status) };
	return html`<${Badge} tone=${of.tool_error ? 'bad' : tone} icon=${icon}>${of.tool_error ? 'Tool error' : label}<//>`;
}

/** @param {API.Task} t @returns {(import('../ui/actions.js').Action | false)[]} */
const actionsOf = (t) => [isActive(t) && {
	label: 'Cancel task', icon: 'close', danger: true, needs: 'tasks.cancel',
	run: () => confirm({
		title: `Cancel task ${shortID(t)}?`, text: `The gateway asks the server to stop this call of ${toolOf(t)} by ${principal(t.user)}. The tool may already have run.`,
		button: 'Cancel task', danger: true, done: `Task ${shortID(t)} canceled.`, command: command('mcpraft', 'tasks', 'cancel', t.id),
		run: () => call('DELETE', apiPath`/v1/tasks/${t.id}`),
	}),
}];

/** @type {import('../ui/table.js').Column[]} */
const columns = [
	{ title: 'Task', cell: (t) => html`<a href=${href('tasks', t.id)} title=${t.id}><b><code>${shortID(t)}</code></b></a>` },
	{ title: 'Status', cell: (t) => html`<span title=${reasonOf(t)}><${Status} of=${t} /></span>` },
	{ title: 'Tool', cell: (t) => html`<code class="cut block" title=${toolOf(t)}>${toolOf(t)}</code>` },
	{ title: 'User', style: 'wide', cell: (t) => html`<a class="cut block" href=${userHref(t)} title=${principal(t.user)}>${principal(t.user)}</a>` },
	{ title: 'Owner node', style: 'wide', cell: (t) => t.owner_node ?? '–' },
	{ title: 'Size', style: 'num extra', cell: (t) => bytes(t.bytes) },
	{ title: 'Created', style: 'num wide', cell: (t) => html`<${Time} at=${t.created} />` },
];

/** @param {{filters: Record<string, string>}} props */
function TaskList({ filters }) {
	const { status, ...others } = filters;
	const list = usePages('/v1/tasks', { ...others, status: status === 'all' ? undefined : status ?? 'active' }, { ms: 5000 });
	const line = command('mcpraft', 'tasks', 'ls', ...Object.entries(filters).flatMap(([name, value]) => (name === 'status' && value === 'all' ? ['--all'] : [`--${name}`, value])));
	return html`<${Page} title="Tasks" description="Tool calls whose clients poll for the result. Their arguments and results are not shown.">
		<${FilterForm} page="tasks" values=${filters} fields=${fields} />
		<${Loaded} of=${list} what="tasks">${(/** @type {{items: API.Task[]}} */ { items }) => {
			const footer = html`<small class="grow">${plural(items.length, 'task')}, oldest first</small><code class="muted wide text">${line}</code><${Pager} of=${list} />`;
			return html`<${Card} footer=${footer}>${items.length ? html`<${Table} label="Tasks" items=${items} id=${shortID} columns=${columns} actions=${actionsOf} />`
				: Object.keys(filters).length ? html`<${Empty} icon="search" title="No tasks match" actions=${html`<a class="btn" href=${href('tasks')}>Clear filter</a>`}>Filtered by ${plain(filterText(filters))}.<//>`
				: html`<${Empty} icon="clock" title="No active tasks" actions=${html`<a class="btn" href=${filterHref('tasks', { status: 'all' })}>Show ended tasks</a>`}>A slow call becomes a task if its client supports tasks.<//>`}<//>`;
		}}<//>
	<//>`;
}

/** @param {{id: string}} props */
function Task({ id }) {
	const task = useData(apiPath`/v1/tasks/${id}`, undefined, 3000);
	const { data } = task;
	return html`<${Page} title="Task ${shortID({ id })}" badge=${data && html`<${Status} of=${data} />`} description=${data && reasonOf(data)}
		actions=${data && actionsOf(data).map((action) => html`<${Button} action=${action} />`)}>
		<${Loaded} of=${task} what="the task">${(/** @type {API.Task} */ t) => html`
			<${Card} title="Details" aside=${html`<code class="muted wide">mcpraft tasks show ${t.id}</code>`}><${Facts} of=${[
				['ID', html`<code>${t.id}</code>`],
				['Tool', html`<a class="link" href=${href('servers', t.server, t.tool)}><code>${toolOf(t)}</code></a>`],
				['User', html`<a class="link" href=${userHref(t)}>${principal(t.user)}</a>`],
				['Endpoint', html`<code>${t.endpoint ? `/servers/${plain(t.endpoint)}/mcp` : '/mcp'}</code>`],
				['Approval', t.approval && html`<a class="link" href=${href('approvals', t.approval)}>${t.approval}</a>`],
				['Owner', isActive(t) && (t.owner_node ?? "None. The task waits for a person or for the client's next poll.")],
				['Size', bytes(t.bytes)],
				['Created', html`<${Time} at=${t.created} />`],
				[isActive(t) ? 'Updated' : 'Ended', html`<${Time} at=${t.updated} />`],
				[isActive(t) ? 'Deadline' : 'Retained until', html`<${Time} at=${t.expires} />`],
			]} /><//>`}<//>
	<//>`;
}
