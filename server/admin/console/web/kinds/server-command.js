// The command that is equivalent to the server form.
import { launchLine } from '../lib/servers.js';
import { cli, flag, secretVariable, sequence } from './cli.js';
import { headerNames, missingFrom, withoutSecrets } from './server-save.js';
import { same } from './spec.js';
import { namesOf, variableChanges } from './variables.js';

/** Maps each field to its flag. A flag's name is the field's name unless this table has another. */
const flagNames = {
	secret_ref: 'secret', fallback_urls: 'fallback-url', forward_headers: 'forward-header', metadata: 'meta',
	'health_check.interval': 'health-interval', 'health_check.timeout': 'health-timeout', 'health_check.threshold': 'health-threshold',
	'pool.size': 'pool-size', 'pool.max_overflow': 'pool-overflow', 'pool.keep_alive': 'pool-keep-alive', 'pool.timeout': 'pool-timeout',
};

/** flagValues returns the value of each flag that a spec sets. @param {any} spec @returns {Record<string, any>} */
function flagValues(spec) {
	const { package: pkg, cache, health_check = {}, pool = {}, metadata, ...rest } = withoutSecrets(spec);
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

/** @typedef {import('./spec.js').Draft} Draft */

/** addCommand returns the command that adds a server. @param {Draft} draft @param {boolean} credentialChanged */
function addCommand({ name, spec }, credentialChanged) {
	const { url, 'fallback-url': fallbacks = [], ...values } = flagValues(spec);
	// The URL or the command implies the other transports.
	if (values.transport !== 'sse') delete values.transport;
	const urls = spec.transport === 'stdio' ? [] : [url ?? 'URL', ...fallbacks];
	return cli(['upstreams', 'add', name, ...urls], settingFlags(values), credentialChanged && authFlags(spec));
}

/** settingFlags returns the flags that set values. @param {Record<string, any>} values */
const settingFlags = (values) => Object.entries(values).flatMap(([key, value]) => flag(key, key === 'server-ca' ? 'ca.pem' : value));

/** unsetNames returns the arguments of --unset. @param {Draft} draft @param {boolean} credentialChanged */
function unsetNames({ spec, old }, credentialChanged) {
	const before = flagValues(old.spec);
	const values = flagValues(spec);
	const names = Object.keys(before).filter((key) => !['meta', 'credential'].includes(key) && before[key] && !(key in values));
	for (const key of Object.keys(old.spec.metadata ?? {})) {
		if (!Object.hasOwn(spec.metadata ?? {}, key)) names.push(`meta=${key}`);
	}
	for (const variable of variableChanges(old.spec.variables, spec.variables).removed) names.push(`env=${variable}`);
	if (spec.auth === 'header') {
		for (const header of missingFrom(headerNames(old.spec), headerNames(spec))) names.push(`header=${header}`);
	}
	if (old.object.credential && spec.auth === 'none' && !credentialChanged) names.push('credential');
	return names;
}

/** setCommand returns the command that changes a server, or false if nothing changes. @param {Draft} draft @param {boolean} credentialChanged */
function setCommand(draft, credentialChanged) {
	const { name, spec, old, confirmed = [] } = draft;
	const before = flagValues(old.spec);
	const values = flagValues(spec);
	const changed = Object.fromEntries(Object.entries(values).filter(([key, value]) => !same(value, before[key])));
	const moves = confirmed.includes('moves');
	if (moves && !spec.package) {
		// The command confirms that a stored key moves by naming it.
		changed.secret = values.secret;
		changed['header-credential'] = values['header-credential'];
		changed.credential = spec.auth === 'header' && !spec.secret ? old.object.credential : values.credential;
	}
	const flags = settingFlags(changed);
	if (credentialChanged && (spec.auth !== 'header' || spec.secret)) flags.push(...authFlags(spec));
	flags.push(...flag('env', namesOf(variableChanges(old.spec.variables, spec.variables).entered)));
	flags.push(...flag('unset', unsetNames(draft, credentialChanged)));
	if (moves && spec.package) flags.push('--force');
	if (confirmed.includes('disconnects')) flags.push('--yes');
	if (spec.package !== old.spec.package) flags.push(`-- ${launchLine({ ...old.object, package: spec.package })}`);
	return flags.length > 0 && cli(['upstreams', 'set', name], flags);
}

/** serverCommand returns `upstreams add` for a new server, and otherwise `upstreams set` with the changes. @param {Draft} draft @param {boolean} credentialChanged */
export function serverCommand(draft, credentialChanged) {
	const { name, spec, old } = draft;
	const first = old ? setCommand(draft, credentialChanged) : addCommand(draft, credentialChanged);
	return sequence(first, ...cacheCommands(name, spec.cache ?? [], old?.spec.cache ?? []));
}
