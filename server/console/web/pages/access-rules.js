// The lists of roles, grants and blocks.
import { html, useMemo } from '../lib/html.js';
import { accessModes, changeAccess, getAccess, objectName } from '../lib/access.js';
import { useLoad } from '../lib/data.js';
import { command, plain, principal, subjectName } from '../lib/format.js';
import { createAction, editAction, exportAction, ownerColumn, ownerOf, removeAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Banner, Tag, Time } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';
import { Empty } from '../ui/page.js';
import { List } from '../ui/table.js';

/** AccessMode explains the effect of the rules. @param {{of: API.Access | undefined}} props */
export function AccessMode({ of }) {
	const mode = accessModes[of?.mode];
	return mode && html`<div class="row wrap"><div class="grow"><${Banner} tone=${of.mode === 'enforce' ? undefined : 'warn'} icon="shield" title="Access mode: ${mode[0]}.">${mode[1]}<//></div>
		<${Button} action=${editAction('access', '', 'Change mode')} /></div>`;
}

/** Rules shows one list of rules below the access mode. Other properties go to the List. @param {{kind: 'role' | 'grant' | 'block', columns: any[], [property: string]: any}} props */
function Rules({ kind, columns, ...list }) {
	const access = useLoad('access', getAccess, 30_000);
	const data = useMemo(() => access.data && { items: access.data[`${kind}s`] }, [access.data]);
	const id = (/** @type {any} */ rule) => objectName(kind, rule);
	return html`<${AccessMode} of=${access.data} />
		<${List} ...${list} of=${{ ...access, data }} noun=${kind} id=${id} columns=${[...columns, ownerColumn(kind, id)]} toolbar=${html`<${Button} style="end wide" action=${exportAction(kind)} />`} />`;
}

const codes = (/** @type {string[] | undefined} */ list, otherwise = '–') => (list?.length ? html`<code>${plain(list.join(', '))}</code>` : otherwise);
const expires = (/** @type {string | undefined} */ time) => (time ? html`<${Time} at=${time} />` : 'Never');

export const Roles = () => html`<${Rules} kind="role" label="Roles" command="mcpraft auth roles ls" empty=${html`<${Empty} icon="user" title="No roles">You are not allowed to see any role.<//>`}
	actions=${(/** @type {API.Role} */ r) => (r.built_in ? [] : [editAction('role', r.name), removeAction('role', r.name, {
		text: 'You can remove a role only if no grant or token has it.', command: command('mcpraft', 'auth', 'roles', 'rm', r.name), run: () => changeAccess({ remove: { roles: [r.name] } }),
	})])}
	columns=${[
		{ title: 'Role', style: 'text', cell: (r) => html`<b>${r.name}</b> ${r.built_in && html`<${Tag}>Built-in<//>`}<small>${plain(r.description)}</small>` },
		{ title: 'Permissions', style: 'wide', cell: (r) => html`<div class="cut" title=${r.permissions.join(', ')}>${codes(r.permissions)}</div>` },
		{ title: 'Resources', style: 'text', cell: (r) => html`${codes(r.resources)}${r.when && html`<small>When <code>${plain(r.when)}</code></small>`}` },
	]} />`;

/** revokeAction revokes a grant, or only one of its resources. @param {API.Grant} g @param {string} [on] @returns {import('../ui/actions.js').Action | false} */
export const revokeAction = (g, on) => !ownerOf('grant', objectName('grant', g)) && { label: 'Revoke', icon: 'trash', danger: true, needs: 'access.change', run: () => confirm({
	title: `Revoke role ${g.role}?`, text: `${subjectName(g.subject)} loses the role${on ? ` on ${on}` : ''} immediately.`, button: 'Revoke grant', danger: true, done: 'Grant revoked.',
	command: command('mcpraft', 'auth', 'revoke', g.role, g.subject, on && '--on', on), run: () => changeAccess({ remove: { grants: [{ subject: g.subject, role: g.role, on: on && [on] }] } }),
}) };

export const Grants = () => html`<${Rules} kind="grant" label="Grants" command="mcpraft export" filterLabel="Filter by subject or role"
	empty=${html`<${Empty} icon="user" tone="info" title="No grants yet" actions=${html`<${Button} action=${createAction('grant')} />`} command="mcpraft auth grant ROLE SUBJECT">A grant assigns a role to a user, group or client.<//>`}
	actions=${(g) => [editAction('grant', objectName('grant', g)), revokeAction(g)]}
	columns=${[
		{ title: 'Subject', style: 'text', cell: (g) => html`<b>${subjectName(g.subject)}</b>` },
		{ title: 'Role', style: 'text', cell: (g) => html`${g.role}${g.scopes?.length > 0 && html`<small>Requires scope ${plain(g.scopes.join(', '))}</small>`}` },
		{ title: 'Resources', style: 'text wide', cell: (g) => codes(g.on, 'All of the role') },
		{ title: 'Expires', style: 'wide', cell: (g) => expires(g.expires) },
		{ title: 'Granted by', style: 'text extra', cell: (g) => principal(g.by) },
	]} />`;

/** @param {API.Block} b @returns {import('../ui/actions.js').Action | false} */
const unblockAction = (b) => !ownerOf('block', b.subject) && { label: 'Unblock', icon: 'ok', needs: 'access.change', run: () => confirm({
	title: `Unblock ${subjectName(b.subject)}?`, text: 'Its roles apply again.', button: 'Unblock', done: 'Block removed.',
	command: command('mcpraft', 'auth', 'unblock', b.subject), run: () => changeAccess({ remove: { blocks: [b.subject] } }),
}) };

export const Blocks = () => html`<${Rules} kind="block" label="Blocks" command="mcpraft export" filterLabel="Filter by subject"
	empty=${html`<${Empty} icon="deny" title="No blocks" actions=${html`<${Button} action=${createAction('block')} />`} command="mcpraft auth block SUBJECT">A block denies all requests of a user or client, regardless of roles.<//>`}
	actions=${(b) => [editAction('block', b.subject), unblockAction(b)]}
	columns=${[
		{ title: 'Subject', style: 'text', cell: (b) => html`<b>${subjectName(b.subject)}</b>` },
		{ title: 'Reason', style: 'text', cell: (b) => plain(b.reason ?? '–') },
		{ title: 'Expires', style: 'wide', cell: (b) => expires(b.until) },
		{ title: 'Blocked by', style: 'text wide', cell: (b) => principal(b.by) },
	]} />`;
