// The status and settings of servers, and the requests that several pages share.
import { call, can, get, path } from './api.js';
import { quote, relative, sentence } from './format.js';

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

/** ownCredentials returns the two alternating names of a credential that exists only for one server. The CLI uses the same names. @param {'header' | 'fixed' | 'login' | 'cert' | 'env'} type @param {string} server */
export const ownCredentials = (type, server) => [`${type}-${server}`, `${type}2-${server}`];

/** authOf returns a key of authMethods. @param {API.Upstream} u */
export const authOf = (u) => u.login?.mode ?? (ownCredentials('header', u.alias).includes(u.credential) ? 'header' : u.credential ? 'credential' : 'none');

/** addressOf returns the URL or the command of a server. @param {API.Upstream} u */
export const addressOf = (u) => (u.transport === 'stdio' ? u.package ?? `stdio: ${u.command}` : inClients(u) ? transports.client : u.url);

/** launchLine returns the npx or uvx line of a package. @param {API.Launch} p */
export function launchLine(p) {
	const [, registry, name, version = ''] = /^(\w*):?(@?[^@]*)(@.*)?/s.exec(p.package ?? '');
	const target = `${name}${p.extras?.length ? `[${p.extras}]` : ''}${version}`;
	const flags = [['--python', p.python], ['--prerelease', p.prerelease], ...(p.with ?? []).map((r) => ['--with', r]), [registry === 'npm' ? '--package' : '--from', p.bin && target]];
	return [...(registry === 'npm' ? ['npx', '-y'] : ['uvx']), ...flags.filter(([, value]) => value).flat(), p.bin ?? target, ...(p.args ?? [])].map(quote).join(' ');
}

/** toolCount returns the number of a server's tools that clients see, or undefined if it is unknown. @param {API.Upstream} u */
export const toolCount = (u) => (u.catalogue ?? u.last_seen)?.tools;

/** @typedef {{tone: import('../ui/basics.js').Tone, icon?: string, label: string, reason?: string, since?: string}} ServerStatus */

/** @type {Record<string, import('../ui/basics.js').Tone>} */
const tones = { ok: 'ok', fail: 'bad', warn: 'warn', notice: 'info', unknown: 'off' };
const labels = { listed: 'Healthy', 'needs login': 'Needs sign-in', 'not listed yet': 'Starting' };
const icons = { 'needs login': 'key', starting: 'clock', 'not listed yet': 'clock' };

/** statusOf returns the properties with which to display the status that the node reports. @param {API.Upstream} u @returns {ServerStatus} */
export function statusOf({ status: { state, level, reason, since }, idle, responded }) {
	if (idle && level === 'unknown') return { tone: 'off', icon: 'clock', label: 'Idle', reason: responded ? `Last responded ${relative(responded)}` : 'No response recorded yet' };
	return { tone: tones[level], icon: icons[state], label: labels[state] ?? sentence(state), reason: reason && sentence(reason), since };
}

/** needsAttention reports whether a server needs an administrator. @param {API.Upstream} u */
export const needsAttention = (u) => !!u.attention;

/** specOf removes the read-only fields from a server, and its operations, which their digest retains. @param {API.Upstream} u @returns {API.UpstreamSpec} */
export const specOf = ({ alias, created, updated, revision, catalogue, last_seen, processes, holder, health, attention, recent_errors, responded, idle, state, status, dependents, sandboxes, installation, restart_requests, login, operations, overrides, ...spec }) => spec;

/** setDisabled disables or enables a server. A list omits some fields, so it reads the server first. @param {string} name @param {boolean} disabled */
export async function setDisabled(name, disabled) {
	const u = await get(path`/v1/upstreams/${name}`);
	await call('PUT', path`/v1/upstreams/${name}`, { body: { ...specOf(u), disabled }, revision: u.revision });
}

/** removeOwnCredential removes a credential if it exists only for this server. The cluster rejects the removal if the credential is in use. @param {string} server @param {string | undefined} name */
export async function removeOwnCredential(server, name) {
	const own = /** @type {const} */ (['header', 'fixed', 'login', 'cert', 'env']).some((type) => ownCredentials(type, server).includes(name));
	if (own && can('credentials.remove')) await call('DELETE', path`/v1/credentials/${name}`).catch(() => {});
}
