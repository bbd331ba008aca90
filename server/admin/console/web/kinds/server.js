// The form of a server. Its authentication fields and variables describe the server's own secrets.
import { call, can, get, me, path } from '../lib/api.js';
import { getAll } from '../lib/data.js';
import { href } from '../lib/route.js';
import { authMethods, authOf, inClients, isOwnCredential, settingsOf, transports } from '../lib/servers.js';
import { openDialog } from '../ui/dialog.js';
import { serverCommand } from './server-command.js';
import { serverDocuments } from './server-documents.js';
import { Login } from './server-login.js';
import { allSettings, changesCredential, hasAccounts, headerNames, missingFrom, saveServer } from './server-save.js';
import { reportOf } from './server-test.js';
import { rowsOf, variablesProperty } from './variables.js';

/** @typedef {import('./spec.js').Draft} Draft */

const isRemote = (/** @type {any} */ values) => values.transport !== 'stdio' && !inClients(values);
const isREST = (/** @type {any} */ values) => values?.transport === 'rest';
const isOAuth = (/** @type {any} */ values) => ['personal', 'shared'].includes(values.auth);
const takesClient = (/** @type {any} */ values) => isOAuth(values) || values.auth === 'exchange';
const identity = (/** @type {string[]} */ names) => ({ enum: names, labels: Object.fromEntries(names.map((name) => [name, name])), widget: /** @type {const} */ ('select') });

/** clientFields lists the fields of a server that runs in its clients. The cluster rejects the others. */
const clientFields = ['transport', 'auth', 'request_timeout', 'failover_timeout', 'pool', 'disabled', 'metadata'];

/** lineFields lists the fields of a package that the form does not show. The CLI changes them with a new line. */
const lineFields = ['extras', 'with', 'python', 'prerelease', 'bin', 'args', 'env', 'personal_env'];

/** commandsOf returns the runners of a node if the server is a package, and otherwise its programs. @param {API.Member} member @param {boolean} isPackage */
function commandsOf({ commands = [], runners = [] }, isPackage) {
	const isRunner = (/** @type {string} */ name) => runners.some((runner) => runner.command === name);
	return commands.filter((name) => isRunner(name) === isPackage);
}

/** readCredential returns a credential, or null if the user lacks the permission to read it. @param {string} name @returns {Promise<API.Credential | null>} */
const readCredential = (name) => get(path`/v1/credentials/${name}`).catch(() => null);

/** ownVariables returns the rows of a package's own variables, or undefined if the form cannot edit its variables. @param {API.Upstream} u */
async function ownVariables(u) {
	if (!u.package || !can('credentials.put')) return undefined;
	const name = u.personal_env ? u.header_credential : u.credential;
	if (!name) return [];
	if (!isOwnCredential('env', u.alias, name)) return undefined;
	const stored = await readCredential(name);
	return stored ? rowsOf(stored.variables) : undefined;
}

/** ownAuthentication returns the fields that describe the server's own headers or login, or null if it has neither. @param {API.Upstream} u */
async function ownAuthentication(u) {
	const isOwn = isOwnCredential('header', u.alias, u.credential) || isOwnCredential('login', u.alias, u.credential);
	const stored = isOwn && (await readCredential(u.credential));
	if (!stored) return null;
	const fields = { auth: authOf(u), stored, header: stored.header, scopes: stored.scopes };
	if (stored.login?.registration === 'preregistered') fields.client_id = stored.client_id;
	if (stored.login?.explicit) {
		fields.authorize_url = stored.login.authorize_url;
		fields.token_url = stored.token_url;
	}
	return fields;
}

/** load returns a server with the fields that describe its own secrets. @param {string} name */
async function load(name) {
	const u = await get(path`/v1/upstreams/${name}`);
	const [settings, variables, own] = await Promise.all([settingsOf(u), ownVariables(u), ownAuthentication(u)]);
	return { ...u, settings, variables, auth: u.credential ? 'credential' : 'none', ...own };
}

/** secretHints returns the hints of the field secret, which depend on the headers. @param {any} values @param {any} old @returns {import('./spec.js').Property} */
function secretHints(values, old) {
	const names = headerNames(values);
	const mandatory = missingFrom(names, headerNames(old)).length > 0;
	const keeping = mandatory ? '' : ' Leave it empty to keep the stored secret.';
	if (names.length > 1) return { mandatory, widget: 'multiline', description: `One line for each header, in the same order.${keeping}` };
	const example = names[0]?.toLowerCase() === 'authorization' ? ', such as "Bearer KEY"' : '';
	return { mandatory, description: `The complete header value${example}.${keeping}` };
}

/** testDraft tests the connection of a server that is not saved yet. It uses no connected account. @param {Draft} draft */
async function testDraft(draft) {
	const { name, spec, confirmed } = draft;
	const body = allSettings(draft);
	delete body.overrides;
	if (spec.secret || hasAccounts(spec)) body.credential = undefined;
	if (spec.secret) {
		body.header = spec.header;
		body.secret = spec.secret;
	}
	const result = await call('POST', path`/v1/upstreams/${name || 'new'}/test`, { body, moveCredentials: confirmed?.includes('moves') });
	return reportOf(result, spec);
}

/** saved opens a new server's page, and the sign-in if the server has no account yet. @param {Draft} draft @param {{notes?: string[], disconnected?: boolean}} result */
function saved({ name, spec, old }, { notes, disconnected }) {
	if (!old) location.hash = href('servers', name);
	const isNewLogin = spec.auth !== old?.spec.auth || disconnected;
	const needsAccount = isREST(spec) ? spec.auth === 'shared' : hasAccounts(spec);
	if (isNewLogin && needsAccount) openDialog(Login, { server: name, mode: spec.auth, notes });
}

/** @type {import('./spec.js').Definition} */
export const server = {
	nameHelp: 'Clients see tools as NAME__TOOL. Use up to 16 lowercase letters, digits and hyphens. You cannot change the name later.',
	initial: { transport: 'http', auth: 'none' },
	advanced: 'Sessions, health checks, cache, TLS and more',
	applies: Object.fromEntries([
		...['recovery', 'require_sandbox', 'files', 'home', 'files_node', 'downloads'].map((key) => [key, (/** @type {any} */ v) => v.transport === 'stdio']),
		...['secret_ref', 'fallback_urls', 'balance', 'weights', 'server_name', 'server_ca', 'client_credential'].map((key) => [key, isRemote]),
		...['host_header', 'header_credential', 'identity_header', 'forward_headers'].map((key) => [key, (/** @type {any} */ v) => isRemote(v) && v.transport !== 'tcp']),
		...['session_mode', 'protocol_version', 'event_webhooks'].map((key) => [key, (/** @type {any} */ v) => !isREST(v)]),
	]),
	async fields(old) {
		const list = (/** @type {string} */ operation, /** @type {() => Promise<any>} */ load) => (can(operation) ? load().then((page) => page.items, () => null) : null);
		const [members, credentials] = await Promise.all([list('members.list', () => get('/v1/cluster/members')), list('credentials.list', () => getAll('/v1/credentials'))]);
		const commands = members && [...new Set([...members.flatMap((m) => commandsOf(m, !!old?.package)), old?.command].filter(Boolean))].sort();
		const stored = credentials && [...new Set([...credentials.filter((c) => (old?.package ? ['variables'] : ['header', 'oauth', 'basic', 'query']).includes(c.kind)).map((c) => c.name), old?.credential].filter(Boolean))];
		const offered = { none: true, credential: stored?.length !== 0, exchange: can('credentials.put') && me.get().sign_in };
		return {
			transport: { enum: Object.keys(transports).filter((transport) => isREST({ transport }) === isREST(old) && inClients({ transport }) === inClients(old) && (!old?.package || transport === 'stdio')), labels: transports, widget: 'segments', mandatory: true, description: '' },
			url: { when: isRemote, mandatory: true, placeholder: 'https://example.com/mcp', description: '' },
			plain: { when: (v) => v.transport === 'tcp' },
			package: { when: () => !!old?.package, mandatory: true, description: 'To upgrade, change the version. The old version keeps serving until the new version has passed a trial.' },
			command: {
				when: (v) => v.transport === 'stdio', mandatory: true, ...(commands?.length && identity(commands)),
				description: 'An entry of upstreams.commands in the node configuration, which alone decides what a node runs. With mcpraft dev, add a program with: mcpraft upstreams add NAME -- PROGRAM',
			},
			auth: { title: 'Authentication', enum: Object.keys(authMethods).filter((m) => m === old?.auth || (!inClients(old) && !old?.package && (offered[m] ?? can('credentials.put')))), labels: authMethods, widget: 'choices', mandatory: true, when: () => !old?.variables || hasAccounts(old) },
			credential: { when: (v) => v.auth === 'credential' && !old?.variables, mandatory: true, description: '', ...(stored && identity(stored)) },
			header: { type: 'string', title: 'Header', placeholder: 'Authorization', when: (v) => isRemote(v) && ['header', 'key'].includes(v.auth) },
			secret: { type: 'string', title: 'Secret', writeOnly: true, when: (v) => v.auth === 'header', vary: (v) => secretHints(v, old) },
			variables: { ...variablesProperty, when: () => !!old?.variables },
			client_id: { type: 'string', title: 'Client ID', when: takesClient, description: 'Only if the provider requires a client that you have registered. For a token exchange, a client at the server\'s authorization server selects enterprise-managed authorization (ID-JAG).' },
			client_secret: { type: 'string', title: 'Client secret', writeOnly: true, when: (v) => takesClient(v) && !!v.client_id },
			authorize_url: { type: 'string', title: 'Authorization URL', when: (v) => isOAuth(v) && isREST(v), description: 'Only if the API publishes no OAuth metadata. It requires a client ID and a secret.' },
			token_url: { type: 'string', title: 'Token URL', mandatory: true, when: (v) => isOAuth(v) && isREST(v) && !!v.authorize_url },
			scopes: { type: 'array', items: { type: 'string' }, title: 'Scopes', when: takesClient, description: 'By default, the scopes that the server requests.' },
			pin: { title: 'Tool definition changes', widget: 'select', description: '', labels: { report: 'Accept and report', changes: 'Require review of changes', everything: 'Require review of all definitions', off: 'Accept without a report' } },
			request_timeout: {},
			max_result: { when: isREST },
		};
	},
	omit: (old, keys) => inClients(old) ? keys.filter((key) => !clientFields.includes(key)) : [...lineFields, 'origin', 'url_file', 'url_env', 'operations', 'openapi', 'overrides'],
	load,
	save: saveServer,
	command: (draft) => serverCommand(draft, changesCredential(draft)),
	documents: serverDocuments,
	test: (draft) => isRemote(draft.spec) && can('upstreams.test') && (() => testDraft(draft)),
	saved,
};
