// Roles, who has them, and who is kept out.
import { html } from '../lib/html.js';
import { call, may } from '../lib/api.js';
import { Long, Turn, usePages } from '../lib/list.js';
import { Command, Do, Empty, Loaded, Table } from '../lib/ui.js';
import { clock, command, plain } from '../lib/words.js';

const modes = {
	open: 'Whoever has a good token may use every tool, prompt and resource. Roles count for the admin API only.',
	observe: 'Whoever has a good token may use everything; what no role allows is noted.',
	enforce: 'Clients may use what their roles allow, and nothing else.',
};

export function Rules() {
	const rules = usePages('/v1/access', { limit: '' });
	const mayChange = may('access.change');
	const change = (body) => async () => {
		await call('POST', '/v1/access', { body });
		await rules.reload();
	};
	return html`<${Loaded} of=${rules}>${(r) => html`
		<p><strong>Mode: ${r.mode}.</strong> ${modes[r.mode]}</p>
		${mayChange && html`<${Command} line="mcpraft auth mode ${r.mode === 'open' ? 'observe' : r.mode === 'observe' ? 'enforce --keep-existing' : 'open'}" />`}
		<h2>Grants</h2>
		<${Grants} items=${r.grants} change=${change} />
		${mayChange && html`<${Command} line="mcpraft auth grant ROLE ISSUER#NAME --on server/NAME --for 8h" />`}
		<h2>Roles</h2>
		<${Roles} items=${r.roles} />
		${mayChange && html`<${Command} line="mcpraft auth roles put NAME --on server/NAME --except 'NAME__delete_*'" />`}
		<h2>Blocked</h2>
		<${Blocks} items=${r.blocks} change=${change} />
		${mayChange && html`<${Command} line="mcpraft auth block ISSUER#NAME --reason 'laptop stolen'" />`}`}<//>
		<${Turn} of=${rules} />`;
}

function Grants({ items, change }) {
	if (!items.length) return html`<${Empty}>Nobody has a role by a grant. Tokens can have roles of their own.<//>`;
	return html`<${Long} items=${items}>${(some) => html`<${Table} label="Grants" items=${some} id=${(g) => g.subject + g.role + (g.scopes ?? [])} columns=${[
		{ title: 'Who', cell: (g) => plain(g.subject) },
		{ title: 'Role', cell: (g) => (g.scopes?.length ? plain(`${g.role}, only with tokens for ${g.scopes.join(' and ')}`) : g.role) },
		{ title: 'On', cell: (g) => plain(g.on?.join(', ') || 'all that the role is about') },
		{ title: 'Until', cell: (g) => (g.expires ? html`<time>${clock(g.expires)}</time>` : 'it is taken back') },
		{ title: 'By', cell: (g) => plain(g.by.subject) },
		...(may('access.change') ? [{ title: 'Change', cell: (g) => html`<${Do} danger label="Take back…" about=${`${g.role} from ${g.subject}`} ask=${html`${plain(g.subject)} loses the role ${g.role}.`}
			command=${command('mcpraft', 'auth', 'revoke', g.role, g.subject)} run=${change({ remove: { grants: [{ subject: g.subject, role: g.role }] } })} done="The role is taken back." />` }] : []),
	]} />`}<//>`;
}

const Roles = ({ items }) => html`<${Long} items=${items}>${(some) => html`<${Table} label="Roles" items=${some} id=${(r) => r.name} columns=${[
	{ title: 'Role', cell: (r) => r.name },
	{ title: 'May', cell: (r) => (r.description ? plain(r.description) : plain(r.permissions.join(', '))) },
	{ title: 'On', cell: (r) => plain(r.resources.join(', ').replace(/^\*$/, 'everything')) },
	{ title: 'If', cell: (r) => (r.when ? html`<code>${plain(r.when)}</code>` : '–') },
	{ title: 'Made', cell: (r) => (r.built_in ? 'built in' : html`<time>${clock(r.updated)}</time>`) },
]} />`}<//>`;

function Blocks({ items, change }) {
	if (!items.length) return html`<${Empty}>Nobody is blocked.<//>`;
	return html`<${Long} items=${items}>${(some) => html`<${Table} label="Blocked" items=${some} id=${(b) => b.subject} columns=${[
		{ title: 'Who', cell: (b) => plain(b.subject) },
		{ title: 'Reason', cell: (b) => plain(b.reason ?? '–') },
		{ title: 'Until', cell: (b) => (b.until ? html`<time>${clock(b.until)}</time>` : 'somebody lets them in') },
		{ title: 'By', cell: (b) => plain(b.by.subject) },
		...(may('access.change') ? [{ title: 'Change', cell: (b) => html`<${Do} label="Let in…" about=${b.subject} ask=${html`${plain(b.subject)} gets in again, with the roles that they have.`}
			command=${command('mcpraft', 'auth', 'unblock', b.subject)} run=${change({ remove: { blocks: [b.subject] } })} done="They are let in again." />` }] : []),
	]} />`}<//>`;
}
