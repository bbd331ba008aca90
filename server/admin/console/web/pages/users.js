// The list of users.
import { html } from '../lib/html.js';
import { usePages } from '../lib/data.js';
import { command, plain, plural, userID } from '../lib/format.js';
import { describeSubject, groupSubject, unknownGroups } from '../lib/names.js';
import { href, setQuery, useQuery } from '../lib/route.js';
import { useTraffic } from '../lib/traffic.js';
import { Card } from '../ui/basics.js';
import { FilterBox } from '../ui/inputs.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { Directories } from '../ui/provisioning.js';
import { Pager, Table } from '../ui/table.js';
import { userActions } from './user-actions.js';
import { Email, isNamed, lastSeen, nameOf, State, User } from './user.js';

const maxGroups = 3;

/** @param {{path: string[]}} props */
export default function Users({ path }) {
	return path.length ? html`<${User} id=${path[0]} />` : html`<${UserList} />`;
}

/** @param {API.User} u */
function groupsText({ user, groups = [] }) {
	const known = groups.filter((name) => name !== unknownGroups);
	const text = known.slice(0, maxGroups).map((name) => describeSubject(groupSubject(user.issuer, name)).label).join(', ') + (known.length > maxGroups ? ` and ${known.length - maxGroups} more` : '');
	return known.length === groups.length ? text || '–' : text ? `${text}; others are unknown` : 'Unknown';
}

/** detailOf returns the text that distinguishes users with the same name. @param {API.User} u */
function detailOf(u) {
	if (isNamed(u)) return userID(u.user);
	return u.owns_email ? u.email : u.provisioning?.user_name ?? u.user.subject;
}

/** @param {Map<string, unknown> | undefined} active @returns {import('../ui/table.js').Column[]} */
const columnsOf = (active) => [
	{ title: 'Name', style: 'text', cell: (u) => html`<a href=${href('users', userID(u.user))}><b><bdi>${nameOf(u)}</bdi></b></a>
		<small class=${u.owns_email ? 'compact' : ''}>${plain(detailOf(u))}</small>` },
	{ title: 'Email', style: 'text wide', cell: (u) => (u.owns_email ? plain(u.email) : u.email ? html`<${Email} of=${u} />` : '–') },
	{ title: 'Groups', style: 'text wide', cell: (u) => html`<div class="cut" title=${groupsText(u)}>${groupsText(u)}</div>` },
	{ title: 'Status', cell: (u) => (u.state === 'active' ? html`<span class="muted">Active</span>` : html`<${State} of=${u} />`) },
	{ title: 'Last seen', style: 'num wide', cell: (u) => lastSeen(u, active) },
];

function UserList() {
	const { q = '' } = useQuery();
	const list = usePages('/v1/users', { q: q.trim() }, { ms: 30_000 });
	const columns = columnsOf(useTraffic('users'));
	const clear = html`<button type="button" class="btn" onClick=${() => setQuery({ q: '' })}>Clear search</button>`;
	return html`<${Page} title="Users" description="The users of your identity providers, and the people who have an API token.">
		<${Directories} />
		<div class="row wrap"><${FilterBox} label="Search by name, email or ID" value=${q} onChange=${(/** @type {string} */ value) => setQuery({ q: value })} /></div>
		<${Loaded} of=${list} what="users">${(/** @type {{items: API.User[]}} */ { items }) => {
			if (!items.length && q) return html`<${Card}><${Empty} icon="search" title="No users match “${plain(q)}”" actions=${clear}>Users appear after their first request, or after SCIM provisions them.<//><//>`;
			if (!items.length) return html`<${Card}><${Empty} icon="user" title="No users yet">Users appear after they sign in, or when you create an API token for a person.<//><//>`;
			const footer = html`<small class="grow">${plural(items.length, 'user')}</small><code class="muted wide">${command('mcpraft', 'users', 'ls', q.trim())}</code><${Pager} of=${list} />`;
			return html`<${Card} footer=${footer}><${Table} label="Users" items=${items} id=${(/** @type {API.User} */ u) => userID(u.user)} columns=${columns} actions=${userActions} /><//>`;
		}}<//>
	<//>`;
}
