// The list of API tokens.
import { html } from '../lib/html.js';
import { me, path } from '../lib/api.js';
import { useAll } from '../lib/data.js';
import { command, plain, principal, sentence } from '../lib/format.js';
import { coverageOf } from '../lib/names.js';
import { createAction, editAction, ownerColumn, ownerOf } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Badge, Time } from '../ui/basics.js';
import { NewToken } from '../ui/connect.js';
import { preview, sendChange } from '../ui/consequences.js';
import { confirm, openDialog } from '../ui/dialog.js';
import { Empty } from '../ui/page.js';
import { List } from '../ui/table.js';

const warnBeforeMs = 7 * 86_400_000;

/** newSecret returns 26 random base32 characters. The caller of a rotation generates the secret. */
const newSecret = () => Array.from(crypto.getRandomValues(new Uint8Array(26)), (byte) => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'[byte % 32]).join('');

/** @param {API.Token} token */
async function confirmRotation({ name, revision }) {
	const secret = newSecret();
	const request = { method: 'POST', route: path`/v1/tokens/${name}/rotate`, body: { secret, hand_over: false }, revision };
	const { rejection } = await preview(request);
	const hasFiles = !!rejection?.details?.homes;
	request.body.hand_over = hasFiles;
	confirm({
		title: hasFiles ? `Rotate token ${name} and hand over its files?` : `Rotate token ${name}?`,
		text: hasFiles && html`The token has private files at stdio servers, and whoever gets the new secret can read them. To delete them first, see <code>${command('mcpraft', 'upstreams', 'files', '--help')}</code>.`,
		button: hasFiles ? 'Rotate and hand over' : 'Rotate token',
		typeName: hasFiles ? name : undefined,
		command: command('mcpraft', 'token', 'rotate', name, ...hasFiles ? ['--hand-over'] : []),
		request,
		done: `Token ${name} rotated.`,
		async run() {
			await sendChange(request);
			openDialog(NewToken, { name, token: `mcpraft_${name}_${secret}` });
		},
	});
}

/** @param {API.Token} token @returns {(import('../ui/actions.js').Action | false)[]} */
function actionsOf(token) {
	const { name } = token;
	return [
		ownerOf('token', name) ? editAction('token', name) : { ...editAction('token', name, 'Edit roles'), needs: 'tokens.put_roles' },
		!ownerOf('token', name) && { label: 'Rotate', icon: 'key', needs: 'tokens.rotate', run: () => confirmRotation(token) },
		{ label: 'Revoke', icon: 'trash', danger: true, needs: 'tokens.revoke', run: () => confirm({
			title: `Revoke token ${name}?`, button: 'Revoke token', danger: true, typeName: name,
			command: command('mcpraft', 'token', 'revoke', name), request: { method: 'DELETE', route: path`/v1/tokens/${name}` }, done: `Token ${name} revoked.`,
		}) },
	];
}

/** @param {API.Token} token */
const permissionsOf = ({ roles, admin }) => (roles?.length ? plain(roles.map((r) => (r.on?.length ? `${r.role} on ${coverageOf(r)}` : r.role)).join('; ')) : admin ? 'Administrator' : me.get().mode === 'enforce' ? "MCP only, with its user's grants" : 'MCP only, all servers');

/** @param {API.Token} token */
function expiryOf({ expires, disabled }) {
	if (disabled) return html`<${Badge} tone="off">${sentence(disabled)}<//>`;
	const left = Date.parse(expires) - Date.now();
	if (left < 0) return html`<${Badge} tone="off">Expired<//>`;
	return left < warnBeforeMs ? html`<${Badge} tone="warn"><${Time} at=${expires} /><//>` : html`<${Time} at=${expires} />`;
}

export const Tokens = () => html`<${List} of=${useAll('/v1/tokens')} label="API tokens" noun="token" command="mcpraft token ls" id=${(t) => t.name} actions=${actionsOf}
	filterLabel="Filter by name or user" text=${(t) => `${t.name} ${principal(t.user)}`}
	empty=${html`<${Empty} icon="key" tone="info" title="No API tokens yet" actions=${html`<${Button} action=${createAction('token')} />`} command="mcpraft token create NAME">A client authenticates to the gateway with an API token.<//>`}
	columns=${[
		{ title: 'Name', style: 'text', cell: (t) => html`<b>${t.name}</b>` },
		{ title: 'User', style: 'text wide', cell: (t) => principal(t.user) },
		{ title: 'Permissions', style: 'text wide', cell: (t) => html`${permissionsOf(t)}${t.limited ? ", within the user's access" : ''}` },
		{ title: 'Expires', sort: (t) => t.expires, cell: expiryOf },
		{ title: 'Created', style: 'extra', cell: (t) => html`<${Time} at=${t.created} />` },
		ownerColumn('token', (t) => t.name),
	]} />`;
