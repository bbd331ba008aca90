// The Credentials page: the gateway's secrets for servers, and users' connections.
import { html } from '../lib/html.js';
import { can, path } from '../lib/api.js';
import { useAll } from '../lib/data.js';
import { command, plain } from '../lib/format.js';
import { href } from '../lib/route.js';
import { createAction, editAction, ownerColumn, ownerOf, removeAction, yamlAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Time } from '../ui/basics.js';
import { Empty, Page, Tabs } from '../ui/page.js';
import { List } from '../ui/table.js';
import { Connections } from './connections.js';

const types = { header: 'API key or header', query: 'Query key', basic: 'Basic authentication', oauth: 'OAuth client credentials', certificate: 'TLS client certificate', login: 'OAuth login', key: 'API key, per user', exchange: 'Token exchange', variables: 'Variables' };

/** @param {{path: string[]}} props */
export default function Credentials({ path: [name] }) {
	const tabs = [
		can('credentials.list') && { name: 'stored', title: 'Credentials', href: '#/credentials', View: CredentialList },
		can('connections.list') && { name: 'connections', title: 'User connections', href: '#/credentials/connections', View: Connections },
	].filter(Boolean);
	const tab = tabs.find((t) => t.name === name) ?? tabs[0];
	return html`<${Page} title="Credentials" description="The gateway authenticates to servers with these secrets. A stored secret cannot be read." actions=${html`<${Button} style="primary" action=${createAction('credential')} />`}>
		<${Tabs} tabs=${tabs} current=${tab.name} /><${tab.View} />
	<//>`;
}

function CredentialList() {
	const servers = useAll(can('upstreams.list') && '/v1/upstreams').data?.items ?? [];
	const usersOf = (/** @type {API.Credential} */ c) => servers.filter((u) => [u.credential, u.client_credential, u.header_credential].includes(c.name));
	const others = ['sources', 'guardrails'].flatMap((page) => (useAll(can(`${page}.list`) && `/v1/${page}`).data?.items ?? []).map((object) => ({ ...object, page })));
	const linksOf = (/** @type {API.Credential} */ c) => [
		...usersOf(c).map((u) => html`<a href=${href('servers', u.alias)}>${u.alias}</a>`),
		...others.filter(({ spec }) => Object.keys(spec).some((key) => key.endsWith('credential') && spec[key] === c.name)).map((o) => html`<a href=${href(o.page)}>${o.page.slice(0, -1)} ${o.name}</a>`),
	];
	return html`<${List} of=${useAll('/v1/credentials')} label="Credentials" noun="credential" command="mcpraft credentials ls" id=${(c) => c.name}
		empty=${html`<${Empty} icon="key" tone="info" title="No credentials yet" actions=${html`<${Button} action=${createAction('credential')} />`} command="mcpraft credentials add NAME --value-file key.txt">
			Store an API key, an OAuth client or a certificate that servers require.<//>`}
		actions=${(/** @type {API.Credential} */ c) => [
			c.login ? yamlAction('credential', c.name) : editAction('credential', c.name, 'Edit or rotate'),
			c.login && usersOf(c).length === 1 && !ownerOf('upstream', usersOf(c)[0].alias) && editAction('upstream', usersOf(c)[0].alias, 'Edit server', 'auth'),
			removeAction('credential', c.name, { command: command('mcpraft', 'credentials', 'rm', c.name), request: { method: 'DELETE', route: path`/v1/credentials/${c.name}`, revision: c.revision } }),
		]}
		columns=${[
			{ title: 'Name', style: 'text', cell: (c) => html`<b>${c.name}</b>` },
			{ title: 'Type', style: 'text', cell: (c) => html`${types[c.kind] ?? c.kind}<small class="cut">${plain(c.certificate_subject ?? c.login?.issuer ?? c.token_url ?? c.header)}</small>` },
			{ title: 'Used by', style: 'text wide', cell: (c) => (linksOf(c).length ? linksOf(c).map((link, i) => [i > 0 && ', ', link]) : '–') },
			{ title: 'Expires', style: 'wide', cell: (c) => html`<${Time} at=${c.certificate_expires} />` },
			{ title: 'Updated', style: 'wide', cell: (c) => html`<${Time} at=${c.updated} />` },
			ownerColumn('credential', (c) => c.name),
		]} />`;
}
