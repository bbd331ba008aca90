// Users' accounts at servers.
import { html } from '../lib/html.js';
import { call, path } from '../lib/api.js';
import { usePages } from '../lib/data.js';
import { command, plain, principal } from '../lib/format.js';
import { href } from '../lib/route.js';
import { Badge, Card, Code, Tag, Time } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';
import { Empty, Loaded } from '../ui/page.js';
import { Pager, Table } from '../ui/table.js';

const states = { connected: ['ok', 'Connected'], retrying: ['warn', 'Retrying'], 'needs login': ['warn', 'Needs sign-in'] };
const nameOf = (/** @type {API.Connection} */ c) => (c.user ? principal(c.user) : 'Shared account');

/** @param {API.Connection} c @returns {import('../ui/actions.js').Action} */
function disconnectAction(c) {
	const user = c.user && `${c.user.issuer}#${c.user.subject}`;
	return { label: 'Disconnect', icon: 'trash', danger: true, needs: user ? 'connections.remove' : 'credentials.put', run: () => confirm({
		title: `Disconnect ${nameOf(c)} from ${c.upstream}?`, text: 'The gateway deletes the tokens and asks the provider to revoke them. Calls fail until the account is connected again.',
		button: 'Disconnect account', danger: true, done: (r) => (r.removed ? 'Account disconnected.' : 'The account was already disconnected.'),
		command: user ? command('mcpraft', 'connections', 'rm', c.upstream, '--user', user) : command('mcpraft', 'upstreams', 'logout', c.upstream),
		run: () => (user ? call('DELETE', path`/v1/upstreams/${c.upstream}/connections`, { query: { user } }) : call('DELETE', path`/v1/upstreams/${c.upstream}/connection`)),
	}) };
}

/** Connections lists the accounts at one server, or at all servers. @param {{server?: API.Upstream}} props */
export function Connections({ server }) {
	const list = usePages('/v1/connections', { upstream: server?.alias }, { ms: 15_000 });
	return html`${server?.login.url && html`<div class="field"><span>Users connect their accounts at</span><${Code} label="URL" text=${server.login.url} /></div>`}
		<${Loaded} of=${list} what="connections">${({ items }) => (!items.length && !list.previous
			? html`<${Card}><${Empty} icon="plug" title="No connections yet" command="mcpraft upstreams login NAME">Accounts appear here after users sign in to a server that uses OAuth or per-user API keys.<//><//>`
			: html`<${Card} footer=${html`<code class="muted grow">mcpraft connections ls</code><${Pager} of=${list} />`}>
				<${Table} label="Connections" items=${items} id=${(c) => `${nameOf(c)} at ${c.upstream}`} actions=${(c) => [disconnectAction(c)]} columns=${[
					{ title: 'User', style: 'text', cell: (c) => html`<b>${nameOf(c)}</b> ${c.catalog && html`<${Tag}>Lists the tools<//>`}` },
					!server && { title: 'Server', cell: (c) => html`<a href=${href('servers', c.upstream)}>${c.upstream}</a>` },
					{ title: 'Status', cell: (c) => html`<${Badge} tone=${states[c.state]?.[0] ?? 'warn'} title=${plain(c.reason)}>${states[c.state]?.[1] ?? c.state}<//>` },
					{ title: 'Scopes', style: 'text wide', cell: (c) => plain(c.scopes?.join(' ') || '–') },
					{ title: 'Connected', style: 'wide', cell: (c) => html`<${Time} at=${c.created} />` },
				]} /><//>`)}<//>`;
}
