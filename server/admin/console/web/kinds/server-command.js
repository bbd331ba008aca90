// The command that is equivalent to the server form.
import { launchLine } from '../lib/servers.js';
import { cli, flag, secretVariable, sequence } from './cli.js';
import { same } from './spec.js';

/** Maps each field to its flag. A flag's name is the field's name unless this table has another. */
const flagNames = {
	secret_ref: 'secret', fallback_urls: 'fallback-url', forward_headers: 'forward-header', metadata: 'meta',
	'health_check.interval': 'health-interval', 'health_check.timeout': 'health-timeout', 'health_check.threshold': 'health-threshold',
	'pool.size': 'pool-size', 'pool.max_overflow': 'pool-overflow', 'pool.keep_alive': 'pool-keep-alive', 'pool.timeout': 'pool-timeout',
};

/** flagValues returns the value of each flag that a spec sets. @param {any} spec @returns {Record<string, any>} */
function flagValues({ auth, header, secret, client_id, client_secret, authorize_url, token_url, scopes, disconnect, move_credentials, keep_headers, package: pkg, cache, health_check = {}, pool = {}, metadata, ...rest }) {
	const nested = (/** @type {string} */ prefix, /** @type {object} */ object) => Object.entries(object).map(([key, value]) => [`${prefix}.${key}`, value]);
	const entries = [...Object.entries(rest), ...nested('health_check', health_check), ...nested('pool', pool), ...(metadata ? [['metadata', Object.entries(metadata).map((e) => e.join('='))]] : [])];
	return Object.fromEntries(entries.map(([key, value]) => [flagNames[key] ?? key.replaceAll('_', '-'), key === 'weights' ? String(value) : value]));
}

/** @param {any} spec */
function authFlags({ auth, transport, header = 'Authorization', client_id, client_secret, authorize_url, token_url, scopes }) {
	if (auth === 'header') return header.split(/\s*,\s*/).map((name, i) => `--header "${name.replace(/["$`\\!]/g, '')}: $${secretVariable}${i ? `_${i + 1}` : ''}"`);
	if (auth === 'key') return flag('personal-key', transport === 'stdio' ? 'env' : header);
	const endpoints = [...flag('authorize-url', authorize_url), ...flag('token-url', token_url)];
	return [...flag('login', auth), ...endpoints, ...flag('client-id', client_id), ...flag('client-secret-file', client_secret && 'secret.txt'), ...flag('scope', scopes)];
}

/** cacheCommands returns the commands that turn the old cache rules into the new rules. @param {string} name @param {API.CacheRule[]} rules @param {API.CacheRule[]} old */
function cacheCommands(name, rules, old) {
	const command = (/** @type {API.CacheRule} */ r, /** @type {string[][]} */ ...flags) => cli(['upstreams', 'cache', name], r.what === 'lists' ? ['--lists'] : flag(r.what ?? 'tool', r.name ?? 'NAME'), ...flags);
	return [
		...old.filter((o) => !rules.some((r) => r.what === o.what && r.name === o.name)).map((r) => command(r, ['--remove'])),
		...rules.filter((r) => !old.some((o) => same(o, r))).map((r) => command(r, flag('ttl', r.ttl), flag('max-size', r.max_size), flag('public', r.public), flag('ignore-events', r.ignore_events),
			flag('ignore-writes', r.ignore_writes), flag('write', r.write_through && 'through'), flag('allow-mutating', r.even_if_it_writes))),
	];
}

/** serverCommand returns `upstreams add` for a new server, and otherwise `upstreams set` with the changes. @param {import('./spec.js').Draft} draft @param {boolean} credentialChanged */
export function serverCommand({ name, spec, old }, credentialChanged) {
	const values = flagValues(spec);
	const before = old ? flagValues(old.spec) : { transport: spec.transport === 'sse' ? '' : spec.transport, url: spec.url, 'fallback-url': spec.fallback_urls };
	const removedKeys = Object.keys(old?.spec.metadata ?? {}).filter((key) => !Object.hasOwn(spec.metadata ?? {}, key));
	const unset = [...Object.keys(before).filter((key) => key !== 'meta' && before[key] && !(key in values)), ...removedKeys.map((key) => `meta=${key}`)];
	if (old?.spec.auth === 'header' && spec.keep_headers) {
		unset.push(...(old.spec.header ?? 'Authorization').split(',').filter((h) => !spec.keep_headers.includes(h)).map((h) => `header=${h}`));
	} else if (old?.object.credential && spec.auth === 'none' && !unset.includes('credential')) unset.push('credential');
	const restated = spec.move_credentials ? ['credential', 'header-credential', 'secret'] : [];
	if (spec.move_credentials && spec.auth === 'header' && !credentialChanged) values.credential = old?.object.credential;
	const flags = [
		...Object.entries(values).flatMap(([key, value]) => (same(value, before[key]) && !restated.includes(key) ? [] : flag(key, key === 'server-ca' ? 'ca.pem' : value))),
		...(credentialChanged ? authFlags(spec) : []), ...flag('unset', unset.filter((key) => key !== 'credential' || !credentialChanged)), ...flag('yes', spec.disconnect),
		...(old && spec.package !== old.spec.package ? [`-- ${launchLine({ ...old.object, package: spec.package })}`] : []),
	];
	const urls = spec.transport === 'stdio' ? [] : [spec.url ?? 'URL', ...(spec.fallback_urls ?? [])];
	return sequence(old ? flags.length > 0 && cli(['upstreams', 'set', name], flags) : cli(['upstreams', 'add', name, ...urls], flags), ...cacheCommands(name, spec.cache ?? [], old?.spec.cache ?? []));
}
