// The Access tab of a server: the grants and API tokens that apply to it.
import { html } from '../lib/html.js';
import { getAccess, objectName, partsOf } from '../lib/access.js';
import { can } from '../lib/api.js';
import { getAll, useLoad } from '../lib/data.js';
import { plain, sentence } from '../lib/format.js';
import { reachOf, virtualsOf } from '../lib/reach.js';
import { href } from '../lib/route.js';
import { editAction, grantAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Badge, Banner, Card } from '../ui/basics.js';
import { Empty, Loaded, PermissionRequired } from '../ui/page.js';
import { Expiry, Subject } from '../ui/subject.js';
import { Table } from '../ui/table.js';
import { AccessMode, editGrantAction, grantName, revokeAction } from './access-rules.js';

/** @typedef {{access: API.Access, tokens?: API.Token[], virtuals?: any[]}} Rules a list is undefined if the user cannot read it */

/** @returns {Promise<Rules>} */
async function load() {
	const list = async (/** @type {string} */ kind) => (can(`${kind}.list`) ? (await getAll(`/v1/${kind}`)).items : undefined);
	const [access, tokens, virtuals] = await Promise.all([getAccess(), list('tokens'), list('virtuals')]);
	return { access, tokens, virtuals };
}

/** describe explains a result of reachOf. @param {NonNullable<ReturnType<typeof reachOf>>} reach */
const describe = ({ kinds, only, except }) => plain(sentence(kinds.map((kind) => `${kind}s`).join(', ') + only.map((list, i) => `${i ? ' and' : ' that'} match ${list.join(' or ')}`).join('') + (except.length ? `, except ${except.join(', ')}` : '')));

/** holdersOf returns the unexpired grants and tokens whose role covers the server, or is not visible. @param {Rules} rules @param {string} server */
function holdersOf({ access, tokens = [], virtuals = [] }, server) {
	const roles = new Map(access.roles.map((r) => [r.name, r]));
	const through = virtualsOf(virtuals, server);
	/** @type {{subject: string, role: string, on?: string[], expires?: string, grant?: import('../lib/access.js').GrantPart, token?: string, limited?: boolean}[]} */
	const held = [
		...access.grants.flatMap(partsOf).map((grant) => ({ ...grant, grant })),
		...tokens.filter((t) => !t.disabled).flatMap((t) => (t.roles?.length ? t.roles : [{ role: t.admin ? 'admin' : 'user' }]).map((h) => ({ ...h, subject: `token/${t.name}`, token: t.name, limited: t.limited, expires: t.expires }))),
	];
	return held.filter((h) => !(Date.parse(h.expires) < Date.now())).flatMap((h) => {
		const role = roles.get(h.role);
		if (!role) return [{ ...h, uses: ['Unknown, because you cannot see this role'], when: '' }];
		const [direct, ...others] = ['', ...through.map((v) => v.name)].map((via) => reachOf(role, h.on, server, via)).map((reach) => reach && describe(reach));
		const uses = [direct, ...others.map((text, i) => text && text !== direct && `The items in virtual server ${through[i].name}`)].filter(Boolean);
		return uses.length ? [{ ...h, uses: h.limited ? uses.map((text) => `${text}, within its user's access`) : uses, when: role.when }] : [];
	});
}

/** @param {{server: API.Upstream}} props */
export function Access({ server: { alias } }) {
	const rules = useLoad(can('access.show') ? 'access' : '', load, 30_000);
	if (!can('access.show')) return html`<${Card}><${PermissionRequired} operation="access.show" /><//>`;
	const on = `server/${alias}`;
	return html`<${Loaded} of=${rules} what="access rules">${(/** @type {Rules} */ data) => {
		const holders = holdersOf(data, alias);
		const hidden = [!data.tokens && 'API tokens', !data.virtuals && 'virtual servers'].filter(Boolean);
		const check = { label: 'Check access', needs: 'access.explain', href: `${href('access', 'check')}?${new URLSearchParams({ on })}` };
		return html`<${AccessMode} of=${data.access} />
			${hidden.length > 0 && html`<${Banner} tone="warn" title="The list is incomplete.">You are not allowed to list ${hidden.join(' or ')}.<//>`}
			<${Card} title="Grants and API tokens" aside=${html`<${Button} action=${check} /><${Button} style="primary" action=${grantAction({ on: [on] })} />`}
				footer=${html`<small>Shows the rules that you can see. Blocks, hidden tools and guardrails also apply.</small>`}>
				${!holders.length ? html`<${Empty} icon="user" title="No grants or API tokens apply to ${alias}" />` : html`<${Table} label="Access" items=${holders} id=${(h) => `${objectName('grant', h)} ${h.grant?.part}`} name=${grantName}
					actions=${({ grant, token }) => (grant ? [editGrantAction(grant), grant.on?.includes(on) && revokeAction(grant, on)] : [{ ...editAction('token', token, 'Edit roles'), needs: 'tokens.put_roles' }])}
					columns=${[
						{ title: 'Name', style: 'text', cell: (h) => html`<${Subject} of=${h.subject}>
							${data.access.blocks.some((b) => b.subject === h.subject && !(Date.parse(b.until) < Date.now())) && html`<${Badge} tone="deny">Blocked<//>`}<//>` },
						{ title: 'Role', style: 'wide', cell: (h) => h.role },
						{ title: 'Can use', style: 'text', cell: (h) => html`${h.uses.map((text) => html`<div>${text}</div>`)}${h.when && html`<small>When <code>${plain(h.when)}</code></small>`}
							${h.grant?.scopes?.length > 0 && html`<small>Requires scope ${plain(h.grant.scopes.join(', '))}</small>`}` },
						{ title: 'Expires', style: 'wide', cell: (h) => html`<${Expiry} at=${h.expires} />` },
					]} />`}<//>`;
	}}<//>`;
}
