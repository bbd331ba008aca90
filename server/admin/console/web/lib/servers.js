// The status and settings of servers, and the requests that several pages share.
import { call, get, path } from './api.js';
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

/** isOwnCredential reports whether a credential exists only for one server. Stored names can have a 2. @param {string} type @param {string} server @param {string | undefined} name */
export const isOwnCredential = (type, server, name) => name === `${type}-${server}` || name === `${type}2-${server}`;

/** authOf returns a key of authMethods. @param {API.Upstream} u */
export const authOf = (u) => u.login?.mode ?? (isOwnCredential('header', u.alias, u.credential) ? 'header' : u.credential ? 'credential' : 'none');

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

/**
 * settingsOf returns the fields of a server that the node's schema declares. A digest stands for the operations of a REST API.
 * @param {API.Upstream} u @returns {Promise<Record<string, any>>}
 */
export async function settingsOf(u) {
	const { items } = await get('/v1/kinds');
	const { properties } = items.find((info) => info.kind === 'upstream').schema;
	const isSetting = (/** @type {string} */ key) => key === 'operations_digest' || (key !== 'operations' && key in properties);
	return Object.fromEntries(Object.entries(u).filter(([key]) => isSetting(key)));
}

/** changeServer changes some settings of a server. @param {string} name @param {Partial<API.UpstreamSpec>} body a merge patch */
export const changeServer = (name, body) => call('PATCH', path`/v1/upstreams/${name}`, { body });
