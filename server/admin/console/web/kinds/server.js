// The form of a server. Its authentication fields describe a separate credential.
import { APIError, call, can, get, me, path } from '../lib/api.js';
import { getAll } from '../lib/data.js';
import { href } from '../lib/route.js';
import { authMethods, authOf, inClients, ownCredentials, removeOwnCredential, transports } from '../lib/servers.js';
import { openDialog } from '../ui/dialog.js';
import { secretVariable } from './cli.js';
import { serverCommand } from './server-command.js';
import { Login } from './server-login.js';
import { reportOf } from './server-test.js';
import { same } from './spec.js';

/** @typedef {import('./spec.js').Draft} Draft */

const isRemote = (/** @type {any} */ values) => values.transport !== 'stdio' && !inClients(values);
const isREST = (/** @type {any} */ values) => values?.transport === 'rest';
const isOAuth = (/** @type {any} */ values) => ['personal', 'shared'].includes(values.auth);
const takesClient = (/** @type {any} */ values) => isOAuth(values) || values.auth === 'exchange';
/** isDiscovered reports whether the cluster discovers the server's authorization server. @param {any} values */
const isDiscovered = (values) => isOAuth(values) || (values.auth === 'exchange' && !!values.client_id);
const hasAccounts = (/** @type {any} */ values) => isOAuth(values) || ['key', 'exchange'].includes(values.auth);
const identity = (/** @type {string[]} */ names) => ({ enum: names, labels: Object.fromEntries(names.map((name) => [name, name])), widget: /** @type {const} */ ('select') });

/** clientFields lists the fields of a server that runs in its clients. The cluster rejects the others. */
const clientFields = ['transport', 'auth', 'request_timeout', 'failover_timeout', 'pool', 'disabled', 'metadata'];

/** split separates the fields of the server from those of its credential. @param {any} spec */
const split = ({ auth, header, secret, client_id, client_secret, authorize_url, token_url, scopes, disconnect, move_credentials, keep_headers, fixed_headers, ...server }) => ({ server, account: { auth, header, secret, client_id, client_secret, authorize_url, token_url, scopes, disconnect } });

/** lineFields lists the fields of a package that the form retains. The CLI changes them with a new line. */
const lineFields = ['extras', 'with', 'python', 'prerelease', 'bin', 'args', 'env', 'personal_env'];

/** unversioned returns the name of a package as nodes compare it. @param {string} text */
const unversioned = (text) => text.replace(/(?<!:)@.*/, '').replace(/^pypi:.*/, (name) => name.toLowerCase().replace(/[-_.]+/g, '-'));

/** originsOf returns the only destinations to which a login's tokens can be sent. @param {any} spec */
function originsOf({ transport, command, package: pkg, url, fallback_urls = [], host_header }) {
	if (transport === 'stdio') return [`command:${command}${pkg ? `/${unversioned(pkg)}` : ''}`];
	const origins = [url, ...fallback_urls].flatMap((address) => {
		const [, scheme = '', host = ''] = /^([^:/]+):\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(address ?? '') ?? [];
		return [host, host_header].filter(Boolean).map((h) => `${scheme}://${h}`.toLowerCase());
	});
	return [...new Set(origins)].sort();
}

/** changesPath reports whether spec has a URL that the accounts of old were not connected for. @param {any} spec @param {any} old */
function changesPath(spec, old) {
	const base = (/** @type {string} */ address) => address.replace(/\/?([?#].*)?$/, '/');
	const [url, before, resource] = [spec.url, old.url, old.stored?.resource].map((address) => base(address ?? ''));
	return (spec.auth !== 'exchange' || isDiscovered(spec)) && url !== before && !url.startsWith(resource);
}

/** credentialOf returns the credential that the server will use. spec is set if the form creates it, and changed is set if it must be written. @param {Draft} draft */
function credentialOf({ name, spec, old }) {
	const { server, account } = split(spec);
	if (spec.auth === 'none' || spec.auth === 'credential') return { name: server.credential, changed: false };
	const moved = hasAccounts(spec) && !!old && (changesPath(spec, old.object) || !originsOf(spec).every((origin) => old.object.stored?.login?.origins?.includes(origin)));
	const changed = !old || moved || !same({ ...account, disconnect: undefined }, split(old.spec).account);
	const current = old?.object.credential;
	const names = ownCredentials(spec.auth === 'header' ? 'header' : 'login', name);
	const inPlace = !changed || (hasAccounts(spec) && names.includes(current) && !moved);
	const usesIDJAG = (/** @type {any} */ values) => values.auth === 'exchange' && isDiscovered(values);
	const sameGrant = inPlace && usesIDJAG(spec) === usesIDJAG(old.spec);
	const { issuer, params, omit_resource } = (sameGrant && old.object.stored?.login) || {};
	const resource = sameGrant ? old.object.stored?.resource : undefined;
	const stored = old?.object.stored;
	const login = { personal: spec.auth !== 'shared', issuer, params, omit_resource, authorize_url: account.authorize_url };
	const specs = {
		header: { kind: 'header', header: account.header },
		key: { kind: 'key', header: account.header, ...(!account.header && { query: stored?.query, basic: stored?.basic }), login: { personal: true } },
		exchange: { kind: 'exchange', scopes: account.scopes, ...(usesIDJAG(spec) && { client_id: account.client_id, resource, login: { personal: true, issuer, params, omit_resource } }) },
	};
	const credential = specs[spec.auth] ?? { kind: 'login', token_url: account.token_url, client_id: account.client_id, scopes: account.scopes, resource, login };
	return { name: inPlace ? current : names.find((n) => n !== current), spec: credential, secret: account.secret ?? account.client_secret, changed, inPlace };
}

/** keyHeader matches the name of a header that probably stands for an account. The form only uses it for a proposal. */
const keyHeader = /authori[sz]ation|cookie|credential|passw|secret|token|(key|auth|jwt|session|signature)s?$/i;

/**
 * fixedHeadersOf returns the credential with the headers that will accompany the server's credential. body is set if the form creates it.
 * A node copies the values that stay, because no client can read them.
 * @param {Draft} draft @returns {Promise<{name?: string, body?: object}>}
 */
async function fixedHeadersOf({ name, spec, old }) {
	const current = spec.header_credential;
	const names = ownCredentials('fixed', name);
	const spare = names.find((n) => n !== current && n !== old?.object.header_credential);
	if (spec.fixed_headers) return { name: spare, body: { kind: 'header', ...spec.fixed_headers } };
	if (!spec.keep_headers) return { name: current };
	if (current && !names.includes(current)) {
		throw new APIError(`cannot keep the headers: the server takes its fixed headers from credential ${current}`, { hint: 'Add them to that credential, and clear "Headers to keep".' });
	}
	const had = current ? ((await get(path`/v1/credentials/${current}`)).header ?? 'Authorization').split(',') : [];
	const added = spec.keep_headers.filter((h) => !had.some((other) => other.toLowerCase() === h.toLowerCase()));
	return { name: spare, body: { kind: 'header', header: [...had, ...added].join(), keep_from: [current, old.object.credential].filter(Boolean) } };
}

/** save writes the credential, and then the server. It removes the credential that is no longer needed. @param {Draft} draft */
async function save(draft) {
	const { name, spec, old } = draft;
	const credential = credentialOf(draft);
	const created = credential.changed && !credential.inPlace;
	if (!old && (await get(path`/v1/upstreams/${name}`).catch(() => null))) throw new APIError(`server ${name} already exists`, { code: 'conflict', hint: 'Choose another name.' });
	if (old && hasAccounts(old.spec) && credential.name !== old.object.credential && !spec.disconnect) {
		throw new APIError('this change disconnects all accounts', { hint: 'To confirm, select "Allow disconnecting accounts".' });
	}
	if (credential.changed && spec.auth === 'header' && !credential.secret) throw new APIError('invalid secret: must be entered to change the header', { code: 'invalid' });
	const fixed = await fixedHeadersOf(draft);
	const fresh = [created && credential.name, fixed.body && fixed.name].filter(Boolean);
	for (const n of fresh) await removeOwnCredential(name, n); // left by an interrupted change
	try {
		if (fixed.body) await call('PUT', path`/v1/credentials/${fixed.name}`, { body: fixed.body });
		if (credential.changed) {
			const discovery = isDiscovered(spec) && { upstream: name, server_url: spec.url, header_credential: fixed.name };
			const login = hasAccounts(spec) ? { ...credential.spec.login, origins: originsOf(spec), disconnect: spec.disconnect, ...discovery } : undefined;
			await call('PUT', path`/v1/credentials/${credential.name}`, { body: { ...credential.spec, login, secret: credential.secret }, revision: created ? undefined : old.object.stored?.revision, moveCredentials: spec.move_credentials });
		}
		// A request retains the first three fields and the overrides if it omits them.
		const body = { pin: 'report', cache: [], require_sandbox: 'off', ...serverSpec(draft), header_credential: fixed.name, overrides: undefined };
		await call('PUT', path`/v1/upstreams/${name}`, { body, revision: old?.revision, moveCredentials: spec.move_credentials });
	} catch (error) {
		for (const n of fresh) await removeOwnCredential(name, n);
		throw error;
	}
	if (old && old.object.header_credential !== fixed.name) await removeOwnCredential(name, old.object.header_credential);
	if (old && old.object.credential !== credential.name) await removeOwnCredential(name, old.object.credential);
	return created;
}

/** retained returns the fields that leave the operations of a REST API and the line of a package unchanged. @param {Draft} draft */
const retained = ({ old }) => ({ openapi: old?.object.openapi, operations_digest: old?.object.operations_digest, ...Object.fromEntries(lineFields.filter((key) => old?.object[key]).map((key) => [key, old.object[key]])) });

/** @param {Draft} draft */
const serverSpec = (draft) => ({ ...(!isRemote(draft.spec) && draft.spec.auth === 'key' && { session_mode: 'per_principal' }), ...(draft.old?.object.origin && { origin: draft.old.object.origin }), ...(draft.old?.object.overrides && { overrides: draft.old.object.overrides }), ...retained(draft), ...split(draft.spec).server, credential: credentialOf(draft).name });

/** @type {import('./spec.js').Definition} */
export const server = {
	nameHelp: 'Clients see tools as NAME__TOOL. Use up to 16 lowercase letters, digits and hyphens. You cannot change the name later.',
	initial: { transport: 'http', auth: 'none' },
	advanced: 'Sessions, health checks, cache, TLS and more',
	applies: Object.fromEntries([
		...['recovery', 'require_sandbox', 'files'].map((key) => [key, (/** @type {any} */ v) => v.transport === 'stdio']),
		...['secret_ref', 'fallback_urls', 'balance', 'weights', 'server_name', 'server_ca', 'client_credential'].map((key) => [key, isRemote]),
		...['host_header', 'header_credential', 'identity_header', 'forward_headers'].map((key) => [key, (/** @type {any} */ v) => isRemote(v) && v.transport !== 'tcp']),
		...['session_mode', 'protocol_version', 'event_webhooks'].map((key) => [key, (/** @type {any} */ v) => !isREST(v)]),
	]),
	async fields(old) {
		const list = (/** @type {string} */ operation, /** @type {() => Promise<any>} */ load) => (can(operation) ? load().then((page) => page.items, () => null) : null);
		const [members, credentials] = await Promise.all([list('members.list', () => get('/v1/cluster/members')), list('credentials.list', () => getAll('/v1/credentials'))]);
		const commands = members && [...new Set([...members.flatMap((m) => m.commands ?? []), old?.command].filter(Boolean))].sort();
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
			auth: { title: 'Authentication', enum: Object.keys(authMethods).filter((m) => m === old?.auth || (!inClients(old) && !old?.package && (offered[m] ?? can('credentials.put')))), labels: authMethods, widget: 'choices', mandatory: true },
			credential: { when: (v) => v.auth === 'credential', mandatory: true, description: '', ...(stored && identity(stored)) },
			header: { type: 'string', title: 'Header', placeholder: 'Authorization', when: (v) => isRemote(v) && ['header', 'key'].includes(v.auth) },
			secret: {
				type: 'string', title: 'Secret', writeOnly: true, mandatory: old?.auth !== 'header', when: (v) => v.auth === 'header',
				vary: ({ header = '' }) => ({
					widget: header.includes(',') ? 'multiline' : undefined,
					description: `${header.includes(',') ? 'One line for each header, in the same order.' : `The complete header value${/^(authorization)?$/i.test(header) ? ', such as "Bearer KEY"' : ''}.`}${old?.auth === 'header' ? ' Leave it empty to keep the stored secret.' : ''}`,
				}),
			},
			keep_headers: {
				type: 'array', items: { type: 'string' }, title: 'Headers to keep', when: (v) => old?.auth === 'header' && v.auth !== 'header' && isRemote(v),
				description: `The server now receives ${old?.header ?? 'Authorization'}. Only the headers in this list stay, and they accompany the calls of every user.`,
			},
			client_id: { type: 'string', title: 'Client ID', when: takesClient, description: 'Only if the provider requires a client that you have registered. For a token exchange, a client at the server\'s authorization server selects enterprise-managed authorization (ID-JAG).' },
			client_secret: { type: 'string', title: 'Client secret', writeOnly: true, when: (v) => takesClient(v) && !!v.client_id },
			authorize_url: { type: 'string', title: 'Authorization URL', when: (v) => isOAuth(v) && isREST(v), description: 'Only if the API publishes no OAuth metadata. It requires a client ID and a secret.' },
			token_url: { type: 'string', title: 'Token URL', mandatory: true, when: (v) => isOAuth(v) && isREST(v) && !!v.authorize_url },
			scopes: { type: 'array', items: { type: 'string' }, title: 'Scopes', when: takesClient, description: 'By default, the scopes that the server requests.' },
			disconnect: { type: 'boolean', title: 'Allow disconnecting accounts', when: () => !!old && hasAccounts(old), description: 'A new provider, client or host requires all users to connect again.' },
			move_credentials: {
				type: 'boolean', title: 'Send the stored key to the new address',
				when: (v) => isRemote(v) && !!old && !!(old.secret_ref || old.header_credential || (old.credential && !old.login)) && !originsOf(v).every((origin) => originsOf(old).includes(origin)),
			},
			pin: { title: 'Tool definition changes', widget: 'select', description: '', labels: { report: 'Accept and report', changes: 'Require review of changes', everything: 'Require review of all definitions', off: 'Accept without a report' } },
			request_timeout: {},
			max_result: { when: isREST },
		};
	},
	omit: (old, keys) => inClients(old) ? keys.filter((key) => !clientFields.includes(key)) : [...lineFields, 'origin', 'url_file', 'url_env', 'operations', 'openapi', 'overrides'],
	async load(name) {
		const u = await get(path`/v1/upstreams/${name}`);
		const stored = u.credential && (await get(path`/v1/credentials/${u.credential}`).catch(() => null)); // needs another permission
		const own = stored && (authOf(u) === 'header' || ownCredentials('login', name).includes(u.credential));
		if (!own) return { ...u, auth: u.credential ? 'credential' : 'none' };
		const keep_headers = stored.kind === 'header' ? stored.header?.split(',').filter((h) => !keyHeader.test(h)) : undefined;
		const endpoints = stored.login?.explicit && { authorize_url: stored.login.authorize_url, token_url: stored.token_url };
		return { ...u, ...endpoints, proposed: { keep_headers }, auth: authOf(u), stored, header: stored.header, scopes: stored.scopes, client_id: stored.login?.registration === 'preregistered' ? stored.client_id : undefined };
	},
	save,
	command: (draft) => serverCommand(draft, credentialOf(draft).changed),
	documents(draft) {
		const { name, spec, secret, changed } = credentialOf(draft);
		const source = secret || (changed && spec?.kind === 'header') ? { value_env: secretVariable } : spec?.kind === 'header' || draft.old?.object.stored?.login?.auth_method?.startsWith('client_secret') && spec?.client_id ? { keep_secret: true } : {};
		const { keep_headers, header_credential } = draft.spec;
		const kept = keep_headers && !header_credential && { kind: 'credential', name: ownCredentials('fixed', draft.name)[0], spec: { kind: 'header', header: keep_headers.join(), value_file: 'headers.secret' } };
		const upstream = { kind: 'upstream', name: draft.name, spec: { ...serverSpec(draft), ...(kept && { header_credential: kept.name }) } };
		return [...(spec ? [{ kind: 'credential', name, spec: { ...spec, ...source } }] : []), ...(kept ? [kept] : []), upstream];
	},
	test: (draft) => isRemote(draft.spec) && can('upstreams.test') && (async () => {
		const { header, secret } = draft.spec;
		const body = { ...serverSpec(draft), ...((secret || hasAccounts(draft.spec) || credentialOf(draft).changed) && { credential: undefined }), ...(secret && { header, secret }) };
		return reportOf(await call('POST', path`/v1/upstreams/${draft.name || 'new'}/test`, { body, moveCredentials: draft.spec.move_credentials }), draft.spec);
	}),
	saved({ name, spec, old }, createdCredential) {
		if (!old) location.hash = href('servers', name);
		if (createdCredential && (isREST(spec) ? spec.auth === 'shared' : hasAccounts(spec))) openDialog(Login, { server: name, mode: spec.auth });
	},
};
