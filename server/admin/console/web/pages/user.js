// The page of one user.
import { html } from '../lib/html.js';
import { can } from '../lib/api.js';
import { callsHref } from '../lib/calls.js';
import { useAll, useData } from '../lib/data.js';
import { clock, command, plain, principal, relative, sentence, userID } from '../lib/format.js';
import { coverageOf, describeSubject, withNames } from '../lib/names.js';
import { href } from '../lib/route.js';
import { useTraffic } from '../lib/traffic.js';
import { grantAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Badge, Banner, Card, Code, Facts, Icon, Time } from '../ui/basics.js';
import { CallStatus } from '../ui/call-status.js';
import { Client } from '../ui/client.js';
import { Loaded, Page } from '../ui/page.js';
import { Groups, Standing } from '../ui/provisioning.js';
import { List, Table } from '../ui/table.js';
import { VerdictBadge } from '../ui/verdict.js';
import { discardCommands, endSignInAction, releaseAction, revokeTokenAction, userActions } from './user-actions.js';

/** @type {Record<string, import('../ui/basics.js').Tone>} */
const tones = { active: 'ok', blocked: 'deny', offboarded: 'off', rejected: 'warn', deactivated: 'deny', unprovisioned: 'warn' };

/** nameOf returns the best name that a user has. @param {API.User} u */
export const nameOf = (u) => plain(u.name || u.username || (u.owns_email && u.email) || u.user.subject);

/** @param {{of: API.User}} props */
export const State = ({ of }) => html`<${Badge} tone=${tones[of.state] ?? 'off'} title=${of.state === 'rejected' ? 'The identity provider rejected the last sign-in' : undefined}>${sentence(of.state)}<//>`;

/** Email shows an address, and whether rules by address apply. @param {{of: API.User}} props */
export const Email = ({ of }) => html`${plain(of.email)} <${Badge} tone=${of.owns_email ? 'ok' : 'warn'}>${of.owns_email ? 'Verified' : of.email_verified ? 'Conflict' : 'Unverified'}<//>`;

/** isNamed reports whether a user has no identity provider. @param {API.User} u */
export const isNamed = (u) => u.user.issuer === 'mcpraft';

/** lastSeen describes a user's last request. The stored time can be an hour behind. @param {API.User} u @param {Map<string, unknown> | undefined} active the users of the last minute */
export function lastSeen(u, active) {
	if (active?.has(userID(u.user))) return 'Just now';
	if (isNamed(u)) return '–'; // it is not recorded
	if (!u.last_seen) return 'Never';
	return Date.now() - Date.parse(u.last_seen) < 3_600_000 ? 'Within the last hour' : relative(u.last_seen);
}

/** @param {string} name */
const initials = (name) => name.split(' ').slice(0, 2).map((word) => /\p{L}|\p{N}/u.exec(word)?.[0] ?? '').join('').toUpperCase();

/** @param {{id: string}} props */
export function User({ id }) {
	const profile = useData('/v1/users/profile', { user: id }, 30_000);
	const u = /** @type {API.UserProfile | undefined} */ (profile.data);
	return html`<${Page} title=${u ? nameOf(u) : 'User'} avatar=${u && (initials(nameOf(u)) || html`<${Icon} name="user" />`)} badge=${u && html`<${State} of=${u} />`}
		description=${u && plain(u.owns_email ? u.email : shortID(u))} actions=${u && userActions(u, u.block).map((action) => html`<${Button} action=${action} style=${action && action.danger ? 'bad tone' : ''} />`)}>
		<${Loaded} of=${profile} what="the user">${() => html`
			${u.block && html`<${Banner} tone="deny" title="Blocked by ${principal(u.block.by)} ${relative(u.block.at)}.">${plain(u.block.reason)}<//>`}
			<${Standing} of=${u.provisioning} />
			${u.email_owner && html`<div class="row"><div class="grow"><${Banner} tone="warn" title="${plain(u.email)} belongs to another user.">
				<a href=${href('users', userID(u.email_owner))}>${principal(u.email_owner)}</a> presented it first, so grants to the address do not apply to this user.<//></div><${Button} action=${releaseAction(u)} /></div>`}
			<div class="cols">
				<div class="stack"><${Access} of=${u} />${can('audit.read') && html`<${Problems} of=${u} />`}<${Credentials} of=${u} /></div>
				<div class="stack"><${Identity} of=${u} /><${Accounts} of=${u} /><${Holdings} of=${u} /></div>
			</div>
			${can('tools.list') && can('access.explain') && html`<h2>Tools</h2><${Tools} of=${u} />`}`}<//>
	<//>`;
}

/** @param {API.UserProfile} u */
const shortID = (u) => `${u.issuer_name ?? u.user.issuer}#${u.user.subject}`;

/** @param {string} text */
const none = (text) => html`<p class="pad muted">${text}</p>`;

/** grantedThrough describes the subject of a grant. @param {string} subject */
function grantedThrough(subject) {
	if (subject.startsWith('token/')) return `API token ${describeSubject(subject).label}`;
	const kind = subject.split(':')[0];
	return { user: 'Direct grant', issuer: 'All users of the provider', anyone: 'Anyone' }[kind] ?? `${sentence(kind)} ${describeSubject(subject).label}`;
}

/** @param {{of: API.UserProfile}} props */
const Access = ({ of }) => html`<${Card} title="Access" aside=${html`${can('access.explain') && html`<a class="link" href="${href('access', 'check')}?${new URLSearchParams({ as: `user:${shortID(of)}` })}">Check a permission</a>`}
	<${Button} action=${!of.provisioning?.denied && grantAction({ subject: `user:${shortID(of)}` })} />`}>
	${!of.roles.length ? none('No roles.') : html`<${Table} label="Roles" items=${of.roles} id=${(h) => JSON.stringify(h)} columns=${[
		{ title: 'Servers and tools', style: 'text', cell: (h) => html`<b>${coverageOf(h)}</b><small class="compact">${h.role} · ${grantedThrough(h.subject)}</small>
			${h.when && html`<small>If ${plain(h.when)}</small>`}${h.scopes && html`<small>With scopes ${plain(h.scopes.join(' '))}</small>`}` },
		{ title: 'Role', style: 'wide', cell: (h) => h.role },
		{ title: 'Granted through', style: 'text wide', cell: (h) => grantedThrough(h.subject) },
		{ title: 'Expires', style: 'num', cell: (h) => (h.expires ? html`<${Time} at=${h.expires} />` : 'Never') },
	]} />`}<//>`;

const reaches = (/** @type {API.Tool} */ t) => t.verdict.callable || t.verdict.state === 'virtual only';
const toolGroups = [{ value: 'callable', label: 'Can call', has: reaches }, { value: 'missing', label: 'Cannot call', has: (t) => !reaches(t) }];

/** Tools lists every tool with the node's verdict for the user. @param {{of: API.UserProfile}} props */
const Tools = ({ of }) => html`<${List} of=${useAll('/v1/tools', { as: `user:${shortID(of)}` }, 30_000)} label="Tools" noun="tool" id=${(t) => t.name} groups=${toolGroups} limit=${20}
	command=${command('mcpraft', 'tools', 'ls', '--as', shortID(of), '--all')} empty=${none('No server lists a tool.')}
	actions=${(t) => [{ label: 'Check access', icon: 'user', href: `${href('access', 'check')}?${new URLSearchParams({ as: `user:${shortID(of)}`, on: t.name })}` }]} columns=${[
		{ title: 'Tool', style: 'text fill', cell: (t) => html`<code>${plain(t.name)}</code><small>${t.verdict.why && sentence(withNames(t.verdict.why))}</small>` },
		{ title: 'Status', cell: (t) => html`<${VerdictBadge} of=${t.verdict} />` },
	]} />`;

/** @param {{of: API.UserProfile}} props */
const Problems = ({ of }) => html`<${Card} title="Problems in the last 24 hours" aside=${html`<a class="link" href=${callsHref({ user: `user:${userID(of.user)}`, since: '24h' })}>All calls</a>`}>
	${of.incomplete?.problems?.map((reason) => none(`Incomplete: ${plain(reason)}.`))}
	${!of.problems.length ? !of.incomplete?.problems && none('The audit log has no failed calls.') : html`<${Table} label="Problems" items=${of.problems} id=${(e) => e.id} columns=${[
		{ title: 'Time', cell: (e) => html`<a class="muted" href=${callsHref({ user: e.user, since: '24h', id: e.id })}>${clock(e.timestamp)}</a>` },
		{ title: 'Tool', style: 'text', cell: (e) => html`<code>${plain(e.call.name) || '–'}</code><small>${plain(e.call.summary)}</small>` },
		{ title: 'Status', cell: (e) => html`<${CallStatus} of=${e.call} />` },
	]} />`}<//>`;

/** @param {{icon: string, name: any, detail: string, children?: any}} props */
const Item = ({ icon, name, detail, children }) => html`<li><div class="row"><span class="avatar" aria-hidden="true"><${Icon} name=${icon} /></span>
	<div class="grow"><b>${name}</b><small>${plain(detail)}</small></div>${children}</div></li>`;

/** @param {{of: API.UserProfile}} props */
const Credentials = ({ of }) => html`<${Card} title="Clients and tokens">${of.sign_ins.length + of.tokens.length === 0 ? none('No clients or API tokens.') : html`<ul class="list">
	${of.sign_ins.map((s) => html`<${Item} icon="plug" name=${html`<${Client} id=${s.client_id} label=${s.client_name} />`} detail="Signed in ${relative(s.created)} · refreshed ${relative(s.refreshed)}"><${Button} action=${endSignInAction(s)} /><//>`)}
	${of.tokens.map((t) => html`<${Item} icon="key" name=${t.name} detail="API token ${userID(t.user) === userID(of.user) ? 'that acts as' : 'created by'} this user${t.expires ? ` · expires ${relative(t.expires)}` : ''}">
		${t.disabled && html`<${Badge} tone="off">${sentence(t.disabled)}<//>`}<${Button} action=${revokeTokenAction(t)} /><//>`)}
</ul>`}<//>`;

/** @param {{of: API.UserProfile}} props */
const Identity = ({ of }) => html`<${Card} title="Identity" footer=${html`<code class="muted text">${command('mcpraft', 'users', 'show', plain(of.owns_email ? of.email : shortID(of)))}</code>`}><${Facts} of=${[
	['Email', of.email && html`<${Email} of=${of} />`],
	['Username', plain(of.username)],
	['Provider', isNamed(of) ? 'None (API tokens)' : plain(of.issuer_name ?? of.user.issuer)],
	['ID', html`<code>${plain(shortID(of))}</code>`],
	['Directory', of.provisioning && html`${sentence(of.provisioning.state)}${of.provisioning.modified && html`<small class="block">Updated ${relative(of.provisioning.modified)}</small>`}`],
	['Groups', !isNamed(of) && html`<${Groups} issuer=${of.user.issuer} names=${of.groups} of=${of.provisioning} />`],
	['First seen', of.first_seen && clock(of.first_seen)],
	['Last seen', lastSeen(of, useTraffic('users'))],
	['Signed out', of.signed_out && clock(of.signed_out)],
]} /><//>`;

/** @param {{of: API.UserProfile}} props */
const Accounts = ({ of }) => html`<${Card} title="Accounts">${!of.connections.length ? none('No accounts at servers.') : html`<ul class="list">
	${of.connections.map((c) => html`<${Item} icon="server" name=${c.upstream} detail="Connected ${relative(c.created)}"><${Badge} tone=${c.state === 'connected' ? 'ok' : 'warn'}>${sentence(c.state)}<//><//>`)}
</ul>`}<//>`;

/** Holdings lists a user's processes and homes, and counts the other resources. @param {{of: API.UserProfile}} props */
function Holdings({ of: { processes = [], homes = [], resources = [], incomplete = {} } }) {
	const reasons = new Set(['processes', 'homes', 'resources'].flatMap((list) => incomplete[list] ?? []));
	const isEmpty = processes.length + homes.length + resources.length + reasons.size === 0;
	return html`<${Card} title="Processes and stored data">
		${isEmpty && none('No processes, homes or sessions.')}
		${[...reasons].map((reason) => none(`Incomplete: ${plain(reason)}.`))}
		${!isEmpty && html`<ul class="list">
			${processes.map((p) => html`<${Item} icon="server" name=${p.upstream} detail="Process on ${p.node}" />`)}
			${homes.map((h) => html`<${Item} icon="server" name=${h.upstream} detail="Home on ${h.node}" />`)}
			${resources.map((r) => html`<li><div class="row"><span class="grow">${sentence(r.name)}</span><b>${r.count}</b></div></li>`)}
		</ul>`}
		${discardCommands(homes).map((text) => html`<div class="pad field"><span>To delete the homes permanently, run</span><${Code} text=${text} /></div>`)}
	<//>`;
}
