// The Access page: grants, roles, API tokens, blocks, the firewall and the access check.
import { html } from '../lib/html.js';
import { can } from '../lib/api.js';
import { href } from '../lib/route.js';
import { createAction, editAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Card } from '../ui/basics.js';
import { Page, PermissionRequired, Tabs } from '../ui/page.js';
import { Check } from './access-check.js';
import { Firewall } from './access-firewall.js';
import { Blocks, Grants, Roles } from './access-rules.js';
import { Tokens } from './access-tokens.js';

const tabs = [
	{ name: 'grants', title: 'Grants', needs: 'access.show', View: Grants, action: () => createAction('grant') },
	{ name: 'roles', title: 'Roles', needs: 'access.show', View: Roles, action: () => createAction('role') },
	{ name: 'tokens', title: 'API tokens', needs: 'tokens.list', View: Tokens, action: () => createAction('token') },
	{ name: 'blocks', title: 'Blocks', needs: 'access.show', View: Blocks, action: () => createAction('block') },
	{ name: 'firewall', title: 'Firewall', needs: 'firewall.show', View: Firewall, action: () => editAction('firewall', '', 'Edit firewall') },
	{ name: 'check', title: 'Check access', needs: 'access.explain', View: Check },
].map((tab) => ({ ...tab, href: href('access', tab.name) }));

/** @param {{path: string[]}} props */
export default function Access({ path: [name] }) {
	const allowed = tabs.filter((t) => can(t.needs));
	const tab = tabs.find((t) => t.name === name) ?? allowed[0];
	return html`<${Page} title="Access" description="Roles are additive. Grants and API tokens assign them to users and clients." actions=${html`<${Button} style="primary" action=${tab.action?.()} />`}>
		<${Tabs} tabs=${allowed} current=${tab.name} />
		${allowed.includes(tab) ? html`<${tab.View} />` : html`<${Card}><${PermissionRequired} operation=${tab.needs} /><//>`}
	<//>`;
}
