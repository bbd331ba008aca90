// The lists of roles, grants and blocks.
import { html, useMemo } from '../lib/html.js';
import { accessModes, accessRequest, getAccess, objectName, partsOf, removePart, withoutPart } from '../lib/access.js';
import { useLoad } from '../lib/data.js';
import { command, plain, principal, relative } from '../lib/format.js';
import { coverageOf, describeSubject, shortSubject, subjectsText } from '../lib/names.js';
import { createAction, editAction, exportAction, ownerColumn, ownerOf, removeAction } from '../kinds/actions.js';
import { misread, noCommand } from '../kinds/cli.js';
import { Button } from '../ui/actions.js';
import { Banner, Tag } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';
import { Empty } from '../ui/page.js';
import { Expired, Expiry, hasExpired, Subject } from '../ui/subject.js';
import { List } from '../ui/table.js';

/** AccessMode explains the effect of the rules. @param {{of: API.Access | undefined}} props */
export function AccessMode({ of }) {
	const mode = accessModes[of?.mode];
	return mode && html`<div class="row wrap"><div class="grow"><${Banner} tone=${of.mode === 'enforce' ? undefined : 'warn'} icon="shield" title="Access mode: ${mode[0]}.">${mode[1]}<//></div>
		<${Button} action=${editAction('access', '', 'Change mode')} /></div>`;
}

/** Rules shows one list of rules below the access mode. Other properties go to the List. @param {{kind: 'role' | 'grant' | 'block', columns: any[], [property: string]: any}} props */
function Rules({ kind, columns, ...list }) {
	const access = useLoad('access', () => getAccess(), 30_000);
	const data = useMemo(() => access.data && { items: kind === 'grant' ? access.data.grants.flatMap(partsOf) : access.data[`${kind}s`] }, [access.data]);
	const id = (/** @type {any} */ rule) => objectName(kind, rule);
	return html`<${AccessMode} of=${access.data} />
		<${List} ...${list} of=${{ ...access, data }} noun=${kind} id=${(/** @type {any} */ rule) => `${id(rule)} ${rule.part ?? ''}`} columns=${[...columns, ownerColumn(kind, id)]} toolbar=${html`<${Button} style="end wide" action=${exportAction(kind)} />`} />`;
}

const codes = (/** @type {string[] | undefined} */ list) => (list?.length ? html`<code>${plain(list.join(', '))}</code>` : '–');
const labelOf = (/** @type {{subject: string}} */ rule) => describeSubject(rule.subject).label;

/** grantName names a grant, or one of its parts, in its menu. @param {{subject: string, role: string, on?: string[], whole?: API.Grant}} g */
export const grantName = (g) => `${labelOf(g)} as ${g.role}${g.whole?.also ? ` on ${coverageOf(g)}` : ''}`;

/** editGrantAction opens the form of one part of a grant. @param {import('../lib/access.js').GrantPart} g */
export const editGrantAction = (g) => editAction('grant', `${ownerOf('grant', objectName('grant', g)) ? '' : `${g.part}:`}${objectName('grant', g)}`);

const states = [{ value: 'active', label: 'Active', has: (g) => !hasExpired(g.expires) }, { value: 'expired', label: 'Expired', has: (g) => hasExpired(g.expires) }];

export const Roles = () => html`<${Rules} kind="role" label="Roles" command="mcpraft auth roles ls" empty=${html`<${Empty} icon="user" title="No roles">You are not allowed to see any role.<//>`}
	actions=${(/** @type {API.Role} */ r) => (r.built_in ? [] : [editAction('role', r.name), removeAction('role', r.name, {
		command: command('mcpraft', 'auth', 'roles', 'rm', r.name), request: accessRequest({ remove: { roles: [r.name] } }),
	})])}
	columns=${[
		{ title: 'Role', style: 'text', cell: (r) => html`<b>${r.name}</b> ${r.built_in && html`<${Tag}>Built-in<//>`}<small>${plain(r.description)}</small>` },
		{ title: 'Permissions', style: 'wide', cell: (r) => html`<div class="cut" title=${r.permissions.join(', ')}>${codes(r.permissions)}</div>` },
		{ title: 'Resources', style: 'text', cell: (r) => html`${codes(r.resources)}${r.when && html`<small>When <code>${plain(r.when)}</code></small>`}` },
	]} />`;

/** revokeAction revokes a part of a grant, or only one of its resources. @param {import('../lib/access.js').GrantPart} g @param {string} [only] @returns {import('../ui/actions.js').Action | false} */
export function revokeAction(g, only) {
	const resourcesOf = (/** @type {API.Grant} */ part) => part.on ?? ['*'];
	const on = only ? [only] : g.whole.also && resourcesOf(g);
	const overlaps = !only && on && partsOf(g.whole).some((other) => other.part !== g.part && resourcesOf(other).some((resource) => on.includes(resource)));
	return !ownerOf('grant', objectName('grant', g)) && { label: 'Revoke', icon: 'trash', danger: true, needs: 'access.change', run: () => confirm({
		title: `Revoke role ${g.role}?`, button: 'Revoke grant', danger: true, done: 'Grant revoked.',
		text: `The grant is to ${subjectsText([g.subject])}${on || g.on ? `, on ${coverageOf({ role: g.role, on: on ?? g.on })}` : ''}.`,
		command: overlaps ? undefined : on?.some(misread) ? noCommand : command('mcpraft', 'auth', 'revoke', g.role, shortSubject(g.subject), ...(on ?? []).flatMap((resource) => ['--on', resource])),
		request: accessRequest(overlaps ? withoutPart(g) : { remove: { grants: [{ subject: g.subject, role: g.role, on }] } }),
		run: overlaps ? () => removePart(g) : undefined,
	}) };
}

export const Grants = () => html`<${Rules} kind="grant" label="Grants" command="mcpraft export" filterLabel="Filter by name, server or role" name=${grantName} groups=${states}
	text=${(g) => `${subjectsText([g.subject])} ${g.subject} ${g.role} ${coverageOf(g)}`}
	empty=${html`<${Empty} icon="user" tone="info" title="No grants yet" actions=${html`<${Button} action=${createAction('grant')} />`} command="mcpraft auth grant ROLE SUBJECT">A grant assigns a role to a user, group or client.<//>`}
	actions=${(g) => [editGrantAction(g), revokeAction(g)]}
	columns=${[
		{ title: 'Person or group', style: 'text', cell: (g) => html`<${Subject} of=${g.subject}><${Expired} at=${g.expires} /><//>
			<div class="compact">${coverageOf(g)} <span class="muted">· ${g.role}${g.expires && ` · ${hasExpired(g.expires) ? 'ended' : 'ends'} ${relative(g.expires)}`}</span></div>` },
		{ title: 'Servers and tools', style: 'text wide', cell: (g) => html`<span title=${g.on?.join(', ')}>${coverageOf(g)}</span>` },
		{ title: 'Role', style: 'text wide', cell: (g) => html`${g.role}${g.scopes?.length > 0 && html`<small>Requires scope ${plain(g.scopes.join(', '))}</small>`}` },
		{ title: 'Expires', style: 'wide', sort: (g) => g.expires ?? 'never', cell: (g) => html`<${Expiry} at=${g.expires} />` },
		{ title: 'Granted by', style: 'text extra', cell: (g) => principal(g.by) },
	]} />`;

/** @param {API.Block} b @returns {import('../ui/actions.js').Action | false} */
const unblockAction = (b) => !ownerOf('block', b.subject) && { label: 'Unblock', icon: 'ok', needs: 'access.change', run: () => confirm({
	title: `Unblock ${labelOf(b)}?`, button: 'Unblock', done: 'Block removed.',
	command: command('mcpraft', 'auth', 'unblock', b.subject), request: accessRequest({ remove: { blocks: [b.subject] } }),
}) };

export const Blocks = () => html`<${Rules} kind="block" label="Blocks" command="mcpraft export" name=${labelOf} text=${(b) => `${subjectsText([b.subject])} ${b.subject}`}
	empty=${html`<${Empty} icon="deny" title="No blocks" actions=${html`<${Button} action=${createAction('block')} />`} command="mcpraft auth block SUBJECT">A block denies all requests of a user or client, regardless of roles.<//>`}
	actions=${(b) => [editAction('block', b.subject), unblockAction(b)]}
	columns=${[
		{ title: 'Person or client', style: 'text', cell: (b) => html`<${Subject} of=${b.subject}><${Expired} at=${b.until} /><//>` },
		{ title: 'Reason', style: 'text', cell: (b) => plain(b.reason ?? '–') },
		{ title: 'Expires', style: 'wide', cell: (b) => html`<${Expiry} at=${b.until} />` },
		{ title: 'Blocked by', style: 'text wide', cell: (b) => principal(b.by) },
	]} />`;
