// The list of MCP sessions, and the details of one session.
import { html } from '../lib/html.js';
import { call, path as apiPath } from '../lib/api.js';
import { useData, usePages } from '../lib/data.js';
import { clientName, command, number, plain, plural, principal } from '../lib/format.js';
import { filterHref, filtersOf, href } from '../lib/route.js';
import { Button } from '../ui/actions.js';
import { Badge, Banner, Card, Facts, Time } from '../ui/basics.js';
import { Client } from '../ui/client.js';
import { confirm } from '../ui/dialog.js';
import { FilterForm, filterText } from '../ui/filter-form.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { Pager, Table } from '../ui/table.js';

/** @type {Record<string, {tone: import('../ui/basics.js').Tone, icon?: string, label: string}>} */
const states = {
	active: { tone: 'ok', label: 'Active' },
	suspended: { tone: 'warn', label: 'Suspended' },
	initializing: { tone: 'info', icon: 'clock', label: 'Initializing' },
	terminating: { tone: 'off', label: 'Ending' },
	dead: { tone: 'off', label: 'Ended' },
};

const fields = [
	{ name: 'user', label: 'User', example: 'ISSUER#NAME' },
	{ name: 'state', label: 'Status', options: [{ value: '', label: 'Not ended' }, ...Object.entries(states).map(([value, { label }]) => ({ value, label }))] },
];
const moreFields = [{ name: 'server', label: 'Server' }, { name: 'client', label: 'Client ID' }];

/** @param {{path: string[]}} props */
export default function Sessions({ path }) {
	return path.length === 1 ? html`<${Session} id=${path[0]} />` : html`<${SessionList} filters=${filtersOf(path)} />`;
}

/** @param {API.Session} s */
const shortID = (s) => s.id.slice(0, 8);

/** serversOf returns the servers that a session is connected to or has state on. @param {API.Session} s */
const serversOf = (s) => [...new Set([s.endpoint, ...(s.bindings ?? []).map((b) => b.upstream)].filter(Boolean))];

/** clientOf returns the name that the client reports, or else the name of the client in its token. @param {API.Session} s */
function clientOf(s) {
	const { name, title, version } = s.client_info ?? {};
	return [title || name || clientName(s.client_id) || '–', version].filter(Boolean).map(plain).join(' ');
}

/** @param {{of: API.Session}} props */
function Status({ of }) {
	const { tone, icon, label } = states[of.state] ?? { tone: 'off', label: of.state };
	return html`<${Badge} tone=${tone} icon=${icon}>${label}<//>`;
}

/** @param {{of: API.Session}} props */
const User = ({ of }) => html`<a class="cut block" href=${filterHref('sessions', { user: `${of.user.issuer}#${of.user.subject}` })} title=${principal(of.user)}>${principal(of.user)}</a>`;

/** @param {API.Session} s @returns {(import('../ui/actions.js').Action | false)[]} */
function actionsOf(s) {
	const id = shortID(s);
	const owner = `The session belongs to ${principal(s.user)}.`;
	const change = (/** @type {string} */ verb, /** @type {string} */ subcommand, /** @type {string} */ effect, /** @type {string} */ done) => () => confirm({
		title: `${verb} session ${id}?`, text: `${owner} ${effect}`, button: `${verb} session`, danger: subcommand === 'kill', done: `Session ${id} ${done}.`,
		command: `mcpraft sessions ${subcommand} ${id}`,
		run: () => (subcommand === 'kill' ? call('DELETE', apiPath`/v1/sessions/${s.id}`) : call('POST', apiPath`/v1/sessions/${s.id}/${subcommand}`)),
	});
	return [
		s.state === 'active' && { label: 'Suspend', icon: 'off', needs: 'sessions.suspend', run: change('Suspend', 'suspend', 'The gateway rejects its requests until you resume it.', 'suspended') },
		s.state === 'suspended' && { label: 'Resume', icon: 'play', needs: 'sessions.resume', run: change('Resume', 'resume', 'The gateway accepts its requests again.', 'resumed') },
		s.state !== 'dead' && { label: 'End session', icon: 'close', danger: true, needs: 'sessions.kill', run: change('End', 'kill', 'Calls in flight are lost. Most clients open a new session automatically.', 'ended') },
	];
}

/** @type {import('../ui/table.js').Column[]} */
const columns = [
	{ title: 'Session', cell: (s) => html`<a href=${href('sessions', s.id)}><b><code>${shortID(s)}</code></b></a>` },
	{ title: 'Status', cell: (s) => html`<${Status} of=${s} />` },
	{ title: 'User', cell: (s) => html`<${User} of=${s} />` },
	{ title: 'Client', style: 'wide', cell: (s) => html`<div class="cut" title=${clientOf(s)}>${clientOf(s)}</div>` },
	{ title: 'Servers', style: 'wide', cell: (s) => html`<div class="cut">${plain(serversOf(s).join(', ')) || '–'}</div>` },
	{ title: 'Protocol version', style: 'extra', cell: (s) => plain(s.protocol ?? '–') },
	{ title: 'Node', style: 'extra', cell: (s) => s.owner_node ?? '–' },
	{ title: 'Streams', style: 'num wide', cell: (s) => number(s.streams) },
	{ title: 'Created', style: 'num wide', cell: (s) => html`<${Time} at=${s.created} />` },
	{ title: 'Last active', style: 'num wide', cell: (s) => html`<${Time} at=${s.last_active} />` },
];

/** @param {{filters: Record<string, string>}} props */
function SessionList({ filters }) {
	const { server, ...query } = filters; // the API has no filter by server
	const list = usePages('/v1/sessions', { ...query, streams: true }, { ms: 10_000 });
	const line = command('mcpraft', 'sessions', 'ls', ...Object.entries(query).flatMap(([name, value]) => [`--${name}`, value]), filters.state === 'dead' && '--all');
	return html`<${Page} title="Sessions" description="Clients that use an MCP protocol version before 2026-07-28 have a session. Later versions are stateless.">
		<${FilterForm} page="sessions" values=${filters} fields=${fields} more=${moreFields} />
		<${Loaded} of=${list} what="sessions">${(/** @type {{items: API.Session[], next?: string, silent?: string[]}} */ { items, next, silent }) => {
			const matching = items.filter((s) => !server || serversOf(s).includes(server));
			const shown = matching.filter((s) => filters.state || s.state !== 'dead');
			const ended = matching.length - shown.length;
			const footer = html`<small class="grow">${plural(shown.length, 'session')}${server && '. The server filter applies only to the loaded page'}
				${ended > 0 && html` · <a class="link" href=${filterHref('sessions', { ...filters, state: 'dead' })}>Show ${plural(ended, 'ended session')}</a>`}</small>
				<code class="muted wide text">${line}</code><${Pager} of=${list} />`;
			return html`${silent?.length > 0 && html`<${Banner} tone="warn" title="No response from ${plain(silent.join(', '))}.">The list omits sessions that only these nodes store.<//>`}
				<${Card} footer=${footer}>${shown.length ? html`<${Table} label="Sessions" items=${shown} id=${shortID} columns=${columns} actions=${actionsOf} />`
					: next ? html`<${Empty} icon="search" title="No sessions on this page">The next page can have more.<//>`
					: Object.keys(filters).length ? html`<${Empty} icon="search" title="No sessions match" actions=${html`<a class="btn" href=${href('sessions')}>Clear filter</a>`}>Filtered by ${plain(filterText(filters))}.<//>`
					: html`<${Empty} icon="session" title="No sessions yet">A session appears here when a client initializes.<//>`}<//>`;
		}}<//>
	<//>`;
}

/** @param {{id: string}} props */
function Session({ id }) {
	const session = useData(apiPath`/v1/sessions/${id}`, undefined, 5000);
	const { data } = session;
	return html`<${Page} title="Session ${id.slice(0, 8)}" badge=${data && html`<${Status} of=${data} />`} description=${data && plain(data.reason)}
		actions=${data && actionsOf(data).map((action) => html`<${Button} action=${action} />`)}>
		<${Loaded} of=${session} what="the session">${(/** @type {API.Session} */ s) => html`<div class="cols even start">
			<${Card} title="Details" aside=${html`<code class="muted wide">mcpraft sessions show ${shortID(s)}</code>`}><${Facts} of=${[
				['User', html`<a class="link" href=${filterHref('sessions', { user: `${s.user.issuer}#${s.user.subject}` })}>${principal(s.user)}</a>`],
				['Client', clientOf(s)],
				['OAuth client', s.client_id && html`<${Client} id=${s.client_id} />`],
				['Protocol version', plain(s.protocol)],
				['Endpoint', plain(s.endpoint) || 'All servers'],
				['Initialized on', s.owner_node],
				['Open streams', s.streams],
				['Transport', plain(s.transport)],
				['Backend', plain(s.backend ?? 'replicated')],
				['Authentication', plain(s.auth_method)],
				['Created', html`<${Time} at=${s.created} />`],
				['Last active', html`<${Time} at=${s.last_active} /><small class="block">Activity is recorded about three times per TTL.</small>`],
				s.ended ? ['Ended', html`<${Time} at=${s.ended} />`] : ['Expires', html`<${Time} at=${s.expires} /> if idle`],
			]} /><//>
			<${Card} title="Servers">${s.bindings?.length ? html`<${Table} label="Servers" items=${s.bindings} id=${(b) => b.upstream} columns=${[
				{ title: 'Server', cell: (b) => html`<a href=${href('servers', b.upstream)}><b>${plain(b.upstream)}</b></a>` },
				{ title: 'Protocol version', cell: (b) => plain(b.protocol ?? '–') },
				{ title: 'Upstream session', cell: (b) => (b.session ? 'Yes' : 'No') },
				{ title: 'Subscriptions', style: 'num', cell: (b) => number(b.subscriptions ?? 0) },
			]} />` : html`<${Empty} icon="server" title="No upstream state">The session has not used a server that stores state for it.<//>`}<//>
		</div>`}<//>
	<//>`;
}
