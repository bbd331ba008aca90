// Sessions: who is connected, with what, and for how long.
import { html } from '../lib/html.js';
import { call, may } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { addressOf, Filters, filtersOf, Turn, usePages } from '../lib/list.js';
import { Command, Do, Empty, Facts, Loaded, Page, State, Table } from '../lib/ui.js';
import { ago, clock, command, number, plain, plural, span } from '../lib/words.js';

const states = { initializing: 'wait', active: 'good', suspended: 'wait', terminating: 'off', dead: 'off' };

export default function Sessions({ path }) {
	if (path.length === 1) return html`<${One} id=${path[0]} />`;
	return html`<${All} filters=${filtersOf(path)} />`;
}

function All({ filters }) {
	const list = usePages('/v1/sessions', { ...filters, streams: true }, { ms: 10_000 });
	return html`<${Page} title="Sessions">
		<${Filters} page="sessions" values=${filters} fields=${[
			{ name: 'user', label: 'User', example: 'ISSUER#NAME' },
			{ name: 'client', label: 'Client ID' },
			{ name: 'state', label: 'State', choices: [['', 'not ended'], ['active', 'active'], ['suspended', 'suspended'], ['initializing', 'initializing'], ['dead', 'ended']] },
		]} />
		<${Loaded} of=${list}>${(page) => html`<${Rows} items=${page.items} filters=${filters} more=${!!page.next} reload=${list.reload} />`}<//>
		${list.data?.silent && html`<p class="aside">No answer from ${plain(list.data.silent.join(', '))}: sessions of the backends memory and node that are there are missing.</p>`}
		<${Turn} of=${list} />
		<${Command} line=${command('mcpraft', 'sessions', 'ls', ...Object.entries(filters).flatMap(([name, value]) => [`--${name}`, value]), filters.state === 'dead' ? '--all' : '')} />
	<//>`;
}

function Rows({ items, filters, more, reload }) {
	const shown = filters.state ? items : items.filter((s) => s.state !== 'dead');
	const ended = items.length - shown.length;
	const aside = ended > 0 && html`<p class="aside">${plural(ended, 'session')} of this page ${ended === 1 ? 'has' : 'have'} ended: <a href=${addressOf('sessions', { ...filters, state: 'dead' })}>show those that have ended</a></p>`;
	if (!shown.length) {
		return html`<${Empty}>${more ? 'None on this page; there may be some on the next.'
			: Object.keys(filters).length ? 'No session matches these filters.'
			: 'Nobody has a session. Clients get one when they connect by a revision of MCP before 2026-07-28; newer ones have none.'}<//>${aside}`;
	}
	return html`<${Table} label="Sessions" items=${shown} id=${(s) => s.id} columns=${[
		{ title: 'Session', cell: (s) => html`<a href="#/sessions/${s.id}"><code>${s.id.slice(0, 8)}</code></a>` },
		{ title: 'State', cell: (s) => html`<${Standing} of=${s} />` },
		{ title: 'User', cell: (s) => html`<a href=${addressOf('sessions', { user: nameOf(s.user) })} title=${plain(nameOf(s.user))}>${plain(s.user.subject)}</a>` },
		{ title: 'Client', cell: (s) => clientOf(s) },
		{ title: 'Revision', cell: (s) => plain(s.protocol ?? '–') },
		{ title: 'Node', cell: (s) => s.owner_node ?? '–' },
		{ title: 'Servers', cell: (s) => (s.bindings ?? []).map((b) => plain(b.upstream)).join(', ') || '–' },
		{ title: 'Streams', number: true, cell: (s) => number(s.streams) },
		{ title: 'Age', number: true, cell: (s) => span(Date.now() - Date.parse(s.created)) },
		{ title: 'Idle, at most', number: true, cell: (s) => span(Date.now() - Date.parse(s.last_active)) },
		...(may('sessions.kill') || may('sessions.suspend') ? [{ title: 'Change', cell: (s) => html`<${Actions} of=${s} done=${reload} />` }] : []),
	]} />${aside}`;
}

const nameOf = (user) => `${user.issuer}#${user.subject}`;

/** clientOf is what a client says it is, else what its token says. */
function clientOf(s) {
	const { name, title, version } = s.client_info ?? {};
	return plain([title || name || s.client_id || '–', version].filter(Boolean).join(' '));
}

const Standing = ({ of }) => html`<${State} is=${states[of.state] ?? 'wait'}>${of.state === 'dead' ? 'ended' : of.state}<//>`;

function Actions({ of, done }) {
	if (of.state === 'dead') return null;
	const id = of.id.slice(0, 8);
	const act = (method, path) => async () => {
		await call(method, `/v1/sessions/${of.id}${path}`);
		await done();
	};
	const whose = html`Session <code>${id}</code> is that of ${plain(of.user.subject)} with ${clientOf(of)}.`;
	return html`<div class="actions">
		${of.state === 'suspended' && may('sessions.resume') && html`<${Do} label="Resume…" about="session ${id}" run=${act('POST', '/resume')} done="Session ${id} is active again."
			ask=${html`${whose} Its requests are answered again.`} command=${`mcpraft sessions resume ${id}`} />`}
		${of.state === 'active' && may('sessions.suspend') && html`<${Do} label="Suspend…" about="session ${id}" run=${act('POST', '/suspend')} done="Session ${id} is suspended."
			ask=${html`${whose} Its requests are refused until somebody resumes it.`} command=${`mcpraft sessions suspend ${id}`} />`}
		${may('sessions.kill') && html`<${Do} danger label="End…" about="session ${id}" run=${act('DELETE', '')} done="Session ${id} has ended."
			ask=${html`${whose} Calls that are under way are lost; most clients open another session by themselves.`} command=${`mcpraft sessions kill ${id}`} />`}
	</div>`;
}

function One({ id }) {
	const session = useData(`/v1/sessions/${encodeURIComponent(id)}`, undefined, 5000);
	return html`<${Page} title=${`Session ${id.slice(0, 8)}`} actions=${session.data && html`<${Actions} of=${session.data} done=${session.reload} />`}>
		<p><a href="#/sessions">All sessions</a></p>
		<${Loaded} of=${session}>${(s) => html`
			<${Facts} of=${[
				['State', html`<${Standing} of=${s} />${s.reason && ` ${plain(s.reason)}`}`],
				['User', html`<a href=${addressOf('sessions', { user: nameOf(s.user) })}>${plain(nameOf(s.user))}</a>`],
				['Client', clientOf(s)],
				['Client ID', plain(s.client_id)],
				['Revision of MCP', plain(s.protocol)],
				['Server', s.endpoint ? plain(s.endpoint) : 'all of them'],
				['Opened at', s.owner_node],
				['Streams that it listens on', s.streams],
				['Transport', plain(s.transport)],
				['Backend', plain(s.backend ?? 'replicated')],
				['Signed in by', plain(s.auth_method)],
				['Opened', `${clock(s.created)} (${ago(s.created)})`],
				['Last recorded activity', `${clock(s.last_active)} (${ago(s.last_active)}); activity is recorded about three times per TTL`],
				s.ended ? ['Ended', clock(s.ended)] : ['Ends, if idle', clock(s.expires)],
			]} />
			<h2>Servers that it holds</h2>
			${s.bindings?.length ? html`<${Table} label="Servers that it holds" items=${s.bindings} id=${(b) => b.upstream} columns=${[
				{ title: 'Server', cell: (b) => html`<a href="#/servers/${encodeURIComponent(b.upstream)}">${plain(b.upstream)}</a>` },
				{ title: 'Revision', cell: (b) => plain(b.protocol ?? '–') },
				{ title: 'Session of its own there', cell: (b) => (b.session ? 'yes' : 'no') },
				{ title: 'Subscriptions', number: true, cell: (b) => b.subscriptions ?? 0 },
			]} />` : html`<${Empty}>None: it has not used a server that keeps something for it.<//>`}
			<${Command} line=${`mcpraft sessions show ${s.id.slice(0, 8)}`} />`}<//>
	<//>`;
}
