// The Access tab of a server: the grants and API tokens that apply to it.
import { html } from '../lib/html.js';
import { getAccess, partsOf } from '../lib/access.js';
import { can } from '../lib/api.js';
import { useLoad } from '../lib/data.js';
import { plain, sentence } from '../lib/format.js';
import { href } from '../lib/route.js';
import { editAction, grantAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Badge, Banner, Card } from '../ui/basics.js';
import { Empty, Loaded, PermissionRequired } from '../ui/page.js';
import { Expiry, Subject } from '../ui/subject.js';
import { Table } from '../ui/table.js';
import { AccessMode, editGrantAction, grantName, revokeAction } from './access-rules.js';

/** load returns the rules, with the node's list of the holders at a server. @param {string} server @returns {Promise<API.Access>} */
const load = (server) => Promise.all([getAccess(), getAccess(server)]).then(([rules, { holders }]) => ({ ...rules, holders }));

/** @param {API.Holder | API.Grant} h */
const idOf = (h) => JSON.stringify([h.subject, h.role, h.on, h.scopes, h.expires]);

/** @param {API.Holder} h @param {API.Grant[]} grants @param {string} on the server */
function actionsOf(h, grants, on) {
	const token = /^token\/(.+)/.exec(h.subject)?.[1];
	const part = grants.filter((g) => g.subject === h.subject).flatMap(partsOf).find((p) => idOf(p) === idOf(h));
	return [token && { ...editAction('token', token, 'Edit roles'), needs: 'tokens.put_roles' }, part && editGrantAction(part), part?.on?.includes(on) && revokeAction(part, on)];
}

/** @param {{server: API.Upstream}} props */
export function Access({ server: { alias } }) {
	const rules = useLoad(can('access.show') ? alias : '', () => load(alias), 30_000);
	if (!can('access.show')) return html`<${Card}><${PermissionRequired} operation="access.show" /><//>`;
	const on = `server/${alias}`;
	return html`<${Loaded} of=${rules} what="access rules">${(/** @type {API.Access} */ access) => {
		const { holders } = access;
		const hidden = [!can('tokens.list') && 'API tokens', !can('virtuals.list') && 'virtual servers'].filter(Boolean);
		const check = { label: 'Check access', needs: 'access.explain', href: `${href('access', 'check')}?${new URLSearchParams({ on })}` };
		return html`<${AccessMode} of=${access} />
			${hidden.length > 0 && html`<${Banner} tone="warn" title="The list is incomplete.">You are not allowed to list ${hidden.join(' or ')}.<//>`}
			<${Card} title="Grants and API tokens" aside=${html`<${Button} action=${check} /><${Button} style="primary" action=${grantAction({ on: [on] })} />`}
				footer=${html`<small>Shows the rules that you can see. For the result of a real call, select Check access.</small>`}>
				${!holders.length ? html`<${Empty} icon="user" title="No grants or API tokens apply to ${alias}" />` : html`<${Table} label="Access" items=${holders} id=${idOf} name=${grantName}
					actions=${(h) => actionsOf(h, access.grants, on)}
					columns=${[
						{ title: 'Name', style: 'text', cell: (h) => html`<${Subject} of=${h.subject}>${h.blocked && html`<${Badge} tone="deny">Blocked<//>`}<//>` },
						{ title: 'Role', style: 'wide', cell: (h) => h.role },
						{ title: 'Can use', style: 'text', cell: (h) => html`${h.uses.map((text) => html`<div>${sentence(text)}</div>`)}${h.when && html`<small>When <code>${plain(h.when)}</code></small>`}
							${h.scopes && html`<small>Requires scope ${plain(h.scopes.join(', '))}</small>`}` },
						{ title: 'Expires', style: 'wide', cell: (h) => html`<${Expiry} at=${h.expires} />` },
					]} />`}<//>`;
	}}<//>`;
}
