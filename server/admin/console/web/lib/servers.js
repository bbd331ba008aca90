// The status and settings of servers, and the requests that several pages share.
import { call, can, get, path } from './api.js';
import { plural, relative } from './format.js';

/** The names of the transports. */
export const transports = { http: 'Streamable HTTP', stdio: 'stdio', sse: 'SSE', websocket: 'WebSocket', tcp: 'TCP', rest: 'REST API', client: 'stdio, in each client' };

/** inClients reports whether each client runs its own process of a server, which then has no URL, catalog or health. @param {{transport?: string} | null} u */
export const inClients = (u) => u?.transport === 'client';

/** The label and description of each way to authenticate to a server. @type {Record<string, [string, string]>} */
export const authMethods = {
	none: ['None', 'The gateway sends no credential.'],
	header: ['API key or header', 'The cluster stores the secret encrypted.'],
	personal: ['OAuth, per user', 'Each user connects their own account.'],
	shared: ['OAuth, shared account', 'You sign in once. Roles control who can use the account.'],
	key: ['API key, per user', 'Each user enters their own key.'],
	exchange: ['Token exchange', 'The identity provider issues a token for each signed-in user.'],
	credential: ['Stored credential', 'A credential from the Credentials page.'],
};

/** ownCredentials returns the two alternating names of a credential that exists only for one server. The CLI uses the same names. @param {'header' | 'fixed' | 'login' | 'cert'} type @param {string} server */
export const ownCredentials = (type, server) => [`${type}-${server}`, `${type}2-${server}`];

/** authOf returns a key of authMethods. @param {API.Upstream} u */
export const authOf = (u) => u.login?.mode ?? (ownCredentials('header', u.alias).includes(u.credential) ? 'header' : u.credential ? 'credential' : 'none');

/** addressOf returns the URL or the command of a server. @param {API.Upstream} u */
export const addressOf = (u) => (u.transport === 'stdio' ? `stdio: ${u.command}` : inClients(u) ? transports.client : u.url);

/** toolCount returns the number of a server's tools that clients see, or undefined if it is unknown. @param {API.Upstream} u */
export const toolCount = (u) => (u.catalogue ?? u.last_seen)?.tools;

/** @typedef {{tone: import('../ui/basics.js').Tone, icon?: string, label: string, reason?: string, since?: string}} ServerStatus */

/** statusOf returns the status of a server, with the reason if it is not healthy. @param {API.Upstream} u @returns {ServerStatus} */
export function statusOf(u) {
	const c = u.catalogue;
	const failing = u.health?.find((h) => h.failing && h.in_use) ?? u.health?.find((h) => h.failing);
	const starting = u.health?.find((h) => h.starting);
	switch (u.state || (u.disabled ? 'disabled' : c?.error ? 'failing' : 'listed')) {
		case 'disabled':
			return { tone: 'off', label: 'Disabled' };
		case 'failing':
			return { tone: 'bad', label: 'Failing', since: failing?.since ?? c?.failed, reason: failing?.reason ?? c?.error };
		case 'needs login':
			return { tone: 'warn', icon: 'key', label: 'Needs sign-in', reason: 'Sign in to list its tools' };
		case 'starting':
		case 'not listed yet':
			return { tone: 'info', icon: 'clock', label: 'Starting', since: starting?.starting, reason: starting?.said };
		case 'on a fallback':
			return { tone: 'warn', label: 'Degraded', since: failing?.since, reason: `Using a fallback URL: ${failing?.reason ?? 'the primary URL is failing'}` };
		case 'degraded':
			return { tone: 'warn', label: 'Degraded', since: failing?.since, reason: `A replica is failing: ${failing?.reason}` };
		case 'listed in part':
			return { tone: 'warn', label: 'Degraded', since: c?.failed, reason: c?.error };
	}
	const errors = u.attention?.find((p) => p.kind === 'upstream_errors');
	if (errors) return { tone: errors.level === 'fail' ? 'bad' : 'warn', label: 'Has errors', reason: errors.text.slice(errors.text.indexOf(': ') + 2) };
	if (inClients(u)) return { tone: 'info', label: 'Runs in clients', reason: 'Each client starts its own process, so only the clients know its health' };
	if (c?.unapproved) return { tone: 'warn', label: 'Needs review', reason: `${plural(c.unapproved, 'definition')} to review` };
	if (c?.truncated) return { tone: 'warn', label: 'Degraded', reason: 'The server lists more items than the gateway accepts' };
	if (u.idle) return { tone: 'off', icon: 'clock', label: 'Idle', reason: u.responded ? `Last responded ${relative(u.responded)}` : 'No response recorded yet' };
	return { tone: 'ok', label: 'Healthy' };
}

/** needsAttention reports whether a server needs an administrator. @param {API.Upstream} u */
export const needsAttention = (u) => !!u.attention;

/** specOf removes the read-only fields from a server, and its operations, which their digest retains. @param {API.Upstream} u @returns {API.UpstreamSpec} */
export const specOf = ({ alias, created, updated, revision, catalogue, last_seen, processes, holder, health, attention, recent_errors, responded, idle, state, sandboxes, restart_requests, login, operations, overrides, ...spec }) => spec;

/** setDisabled disables or enables a server. A list omits some fields, so it reads the server first. @param {string} name @param {boolean} disabled */
export async function setDisabled(name, disabled) {
	const u = await get(path`/v1/upstreams/${name}`);
	await call('PUT', path`/v1/upstreams/${name}`, { body: { ...specOf(u), disabled }, revision: u.revision });
}

/** removeOwnCredential removes a credential if it exists only for this server. The cluster rejects the removal if the credential is in use. @param {string} server @param {string | undefined} name */
export async function removeOwnCredential(server, name) {
	const own = /** @type {const} */ (['header', 'fixed', 'login', 'cert']).some((type) => ownCredentials(type, server).includes(name));
	if (own && can('credentials.remove')) await call('DELETE', path`/v1/credentials/${name}`).catch(() => {});
}
