// The form of an API token. After a token is created, only its roles can change.
import { call, get, path } from '../lib/api.js';
import { openDialog } from '../ui/dialog.js';
import { NewToken } from '../ui/connect.js';
import { roleProperty } from './access.js';
import { cli, flag } from './cli.js';

/** @param {API.HeldRole[] | undefined} roles */
const roleFlags = (roles) => flag('role', roles?.map(({ role = 'ROLE', on }) => (on ? `${role}@${on.join()}` : role)));

/** @param {string | undefined} text SUBJECT or ISSUER#SUBJECT @returns {API.Principal | undefined} */
function userOf(text) {
	const at = text?.indexOf('#');
	return text && (at < 0 ? { issuer: 'mcpraft', subject: text } : { issuer: text.slice(0, at), subject: text.slice(at + 1) });
}

/** @type {import('./spec.js').Definition} */
export const token = {
	initial: { ttl: '2160h', roles: [{ role: 'user' }] },
	advanced: 'Administrator, scopes, client ID, session storage',
	async fields(old) {
		const role = { type: 'string', title: 'Role', ...(await roleProperty()) };
		const on = { type: 'array', items: { type: 'string' }, title: 'Resources', description: 'Limits the role to patterns such as server/crm.' };
		const roles = { items: { type: 'object', required: ['role'], properties: { role, on } }, description: 'The user role allows all MCP requests. The other built-in roles are for the admin API.' };
		return old ? { roles } : {
			ttl: { title: 'Expires in', enum: ['24h', '720h', '2160h', '8784h'], labels: { '24h': '1 day', '720h': '30 days', '2160h': '90 days', '8784h': '1 year' }, widget: 'segments', mandatory: true },
			holder: { type: 'string', title: 'User', description: "A name, or ISSUER#SUBJECT. The default is the token's name." },
			roles,
		};
	},
	omit: (old) => ['hash', 'keep_secret', 'expires', 'user', ...(old ? ['admin', 'scopes', 'client_id', 'sessions'] : [])],
	load: (name) => get(path`/v1/tokens/${name}`),
	save: ({ name, spec: { holder, ...spec }, old }) => (old ? call('PUT', path`/v1/tokens/${name}/roles`, { body: spec, revision: old.revision }) : call('POST', '/v1/tokens', { body: { name, user: userOf(holder), ...spec } })),
	command: ({ name, spec, old }) => (old ? cli(['token', 'roles', name], spec.roles ? roleFlags(spec.roles) : flag('role', ''))
		: cli(['token', 'create', name], flag('expires', spec.ttl), flag('for', spec.holder), roleFlags(spec.roles), flag('admin', spec.admin), flag('scope', spec.scopes), flag('client', spec.client_id), flag('sessions', spec.sessions))),
	documents({ name, spec, old }) {
		if (!old) return 'A file declares a token by its hash. To generate the token and its document, add --offline to the command.';
		const { expires, user, client_id, admin, scopes, sessions } = old.object;
		return [{ kind: 'token', name, spec: { keep_secret: true, expires, user, client_id, admin: admin || undefined, scopes, sessions, ...spec } }];
	},
	saved: ({ old }, created) => old || openDialog(NewToken, { name: created.name, token: created.token }),
};
