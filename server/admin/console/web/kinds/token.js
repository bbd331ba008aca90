// The form of an API token. After a token is created, only its roles can change.
import { APIError, call, get, path } from '../lib/api.js';
import { describeSubject } from '../lib/names.js';
import { subjects } from '../lib/sources.js';
import { openDialog } from '../ui/dialog.js';
import { NewToken } from '../ui/connect.js';
import { heldRole, withChoice } from './access.js';
import { cli, flag, noCommand } from './cli.js';
import { picked } from './pickers.js';

const people = subjects('user');

/** holderOf removes the kind from the subject of a person, because a token names its user without one. @param {string | undefined} subject */
const holderOf = (subject) => subject?.replace(/^user:(?=.+#)|^email:[^#]+#/, '');

/** @type {import('../lib/sources.js').Source} */
const holders = {
	...people,
	describe: (value) => describeSubject(/^(?!email:|user:).+#/.test(value) ? `user:${value}` : value),
	search: (text, signal) => people.search(text, signal).then((found) => ({ ...found, options: found.options.map((o) => ({ ...o, value: holderOf(o.value) })) })),
};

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
		const held = await heldRole();
		const role = { type: 'string', title: 'Role', ...held.role };
		const on = { type: 'array', items: { type: 'string' }, ...held.on };
		const roles = { items: { type: 'object', required: ['role'], properties: { role, on } }, description: 'The user role allows MCP requests to its servers and tools. The other built-in roles are for the admin API.' };
		return old ? { roles } : {
			ttl: { title: 'Expires in', enum: ['24h', '720h', '2160h', '8784h'], labels: { '24h': '1 day', '720h': '30 days', '2160h': '90 days', '8784h': '1 year' }, widget: 'segments', mandatory: true },
			holder: { ...picked(holders), type: 'string', title: 'User', description: "The token acts as this user, and the default is the token's name. A token for another user of an identity provider never exceeds that user's access, and cannot use the portal or personal accounts." },
			roles,
		};
	},
	omit: (old) => ['hash', 'keep_secret', 'expires', 'user', ...(old ? ['admin', 'scopes', 'client_id', 'sessions'] : [])],
	load: (name) => get(path`/v1/tokens/${name}`).then((stored) => ({ ...stored, roles: stored.roles?.map((held) => withChoice(held)) })),
	async save({ name, spec: { holder, ...spec }, old }) {
		if (old) return call('PUT', path`/v1/tokens/${name}/roles`, { body: spec, revision: old.revision });
		return call('POST', '/v1/tokens', { body: { name, user: userOf(holderOf(holder)), literal_user: holderOf(holder)?.startsWith('mcpraft#') || undefined, ...spec } }).catch((error) => {
			if (error.details?.field !== 'user') throw error;
			throw new APIError(error.message, { code: error.code, hint: 'Select a person from the list.', details: { ...error.details, field: 'holder' } });
		});
	},
	command: ({ name, spec, old }) => (spec.roles?.some((held) => held.on?.join('').includes(',')) ? noCommand // --role splits every kind of resource
		: old ? cli(['token', 'roles', name], spec.roles ? roleFlags(spec.roles) : flag('role', ''))
		: cli(['token', 'create', name], flag('expires', spec.ttl), flag('for', holderOf(spec.holder)), roleFlags(spec.roles), flag('admin', spec.admin), flag('scope', spec.scopes), flag('client', spec.client_id), flag('sessions', spec.sessions))),
	documents({ name, spec, old }) {
		if (!old) return 'A file declares a token by its hash. To generate the token and its document, add --offline to the command.';
		const { expires, user, client_id, admin, scopes, sessions } = old.object;
		return [{ kind: 'token', name, spec: { keep_secret: true, expires, user, client_id, admin: admin || undefined, scopes, sessions, ...spec } }];
	},
	warning: ({ spec, old }) => !spec.roles && !old?.spec.roles && "A token without a role can use all servers, or all of its user's servers.",
	saved: ({ old }, created) => old || openDialog(NewToken, { name: created.name, token: created.token, warning: created.warning }),
};
