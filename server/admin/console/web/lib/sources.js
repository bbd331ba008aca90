// The options of pickers. The node filters each list by the user's permissions. Typed text is always an option.
import { can, get } from './api.js';
import { getAll } from './data.js';
import { issuers, learnNames, plural, sentence } from './format.js';
import { describeResource, describeSubject, parseResource, parseSubject, shortSubject } from './names.js';
import { toolCount } from './servers.js';

/** @typedef {import('./names.js').Name & {value: string, note?: string}} Option note ends the option's row */
/** @typedef {{options: Option[], status?: string, repeat?: boolean}} Found repeat is set if the next search can find more */

/**
 * A Source supplies the options of a picker.
 * @typedef {object} Source
 * @property {(text: string, signal: AbortSignal) => Promise<Found>} search reports a failure in status, and still offers the typed text
 * @property {(value: string) => import('./names.js').Name} describe
 * @property {string} placeholder
 * @property {(text: string, found: Found) => string | undefined} [resolve] returns the value of the only known option that text names
 * @property {(value: string) => string} [normalize] returns the spelling of a value that search uses
 */

const maxOptions = 8; // of each kind
const cacheMs = 5000;
const moreText = 'Type more to narrow the list.';

/** The lists that are short enough to filter here. @type {Map<string, Promise<any[]>>} */
const lists = new Map();

/** listOf returns the objects that the user is allowed to list. A burst of searches shares one request. @param {'upstreams' | 'virtuals' | 'tokens'} kind */
function listOf(kind) {
	if (!can(`${kind}.list`)) return Promise.resolve([]);
	if (!lists.has(kind)) {
		lists.set(kind, getAll(`/v1/${kind}`).then((list) => list.items));
		setTimeout(() => lists.delete(kind), cacheMs);
	}
	return lists.get(kind);
}

/** matching returns the options whose label has each word of text, shortest first. @template {{label: string}} T @param {T[]} options @param {string} text */
const matching = (options, text) => options.filter((o) => text.toLowerCase().split(/\s+/).every((word) => o.label.toLowerCase().includes(word))).sort((a, b) => (text ? a.label.length - b.label.length : 0));

/** findSubjects searches people and groups on the node. @param {string} q @param {AbortSignal} [signal] @returns {Promise<API.Subjects>} */
export async function findSubjects(q, signal) {
	const found = await get('/v1/users/search', { q }, signal);
	learnNames(Object.fromEntries(found.items.filter((item) => item.name).map((item) => [item.subject, item.name])));
	return found;
}

/** subjects returns a source of subjects. @param {...('user' | 'group' | 'everyone' | 'token')} kinds @returns {Source} */
export function subjects(...kinds) {
	const option = (/** @type {string} */ value, note = '') => ({ value, note, ...describeSubject(value) });
	return {
		placeholder: kinds.includes('group') ? 'Name, email address or group' : 'Name or email address',
		describe: describeSubject,
		normalize: shortSubject,
		resolve(text, { options }) {
			const named = options.filter((o) => o.note !== 'As typed' && o.label.toLowerCase() === text.toLowerCase());
			return named.length === 1 && !/[@#]/.test(text) ? named[0].value : undefined; // a person can choose a name that imitates an address
		},
		async search(text, signal) {
			let status = can('users.search') ? undefined : 'Your roles lack users.read, so type the whole address or name.';
			const fail = (/** @type {Error} */ error) => void (status = `Cannot search: ${error.message}`);
			const [found, tokens = []] = await Promise.all([status ? undefined : findSubjects(text, signal).catch(fail), kinds.includes('token') ? listOf('tokens').catch(fail) : []]);
			const known = [
				...(found?.items ?? []).filter((item) => kinds.some((kind) => item.subject.startsWith(`${kind}:`)))
					.map(({ subject, members, state }) => option(shortSubject(subject), members ? plural(members, 'known user') : state && state !== 'active' ? sentence(state) : '')),
				...matching(tokens.map((t) => option(`token/${t.name}`)), text).slice(0, maxOptions),
				...matching(kinds.includes('everyone') ? [...[...issuers.keys()].map((name) => option(`issuer:${name}`)), option('anyone')] : [], text),
			];
			if (/^(\w+:|token\/)|#/.test(text)) return { options: [option(text, 'As typed'), ...known], status };
			const kind = /^\S+@\S+$/.test(text) ? 'email' : kinds.includes('group') && 'group';
			const typed = (!text ? [] : kind ? [...issuers.keys()].map((name) => `${kind}:${name}#${text}`) : [text]).map((value) => option(value, 'As typed'));
			// Enter selects the first option. An address must not select someone whose name or longer address contains it.
			const owners = known.filter((o) => o.icon === 'user' && (o.detail ?? o.label).toLowerCase().split(', ')[0] === text.toLowerCase());
			const isDisplayName = known.some((o) => o.icon === 'group' && o.label === text && parseSubject(o.value).name !== text); // a rule with that name would match nobody
			return {
				options: kind === 'email' ? [...(owners.length ? owners : typed), ...known] : found?.indexing || isDisplayName ? known : [...known, ...typed],
				status: status ?? (found.indexing ? 'Still searching groups…' : found.more ? moreText : !known.length && text ? 'No match. People and groups appear after their first request, or after SCIM provisions them.' : undefined),
				repeat: found?.indexing,
			};
		},
	};
}

/** resources returns a source of servers and tools. @param {Option} [all] the option for all of them @returns {Source} */
export function resources(all) {
	const option = (/** @type {string} */ value, note = '') => ({ value, note, ...describeResource(value) });
	return {
		placeholder: 'Server or tool',
		describe: (value) => (value === all?.value ? all : describeResource(value)),
		async search(text, signal) {
			let status = can('upstreams.list') || can('tools.list') ? undefined : 'Your roles do not list servers, so type the whole name.';
			const fail = (/** @type {Error} */ error) => void (status = `Cannot search: ${error.message}`);
			const [upstreams = [], virtuals = []] = await Promise.all([listOf('upstreams').catch(fail), listOf('virtuals').catch(fail)]);
			const servers = matching([
				...upstreams.map((u) => option(`server/${u.alias}`, toolCount(u) === undefined ? 'Server' : plural(toolCount(u), 'tool'))),
				...virtuals.map((v) => option(`server/${v.name}`, 'Virtual server')),
			], text);
			const server = upstreams.find((u) => u.alias === text.split(/\s|__/)[0])?.alias; // only a list of one server covers the servers that clients run
			const tools = text && can('tools.list') ? await get('/v1/tools', { q: text, server, limit: maxOptions }, signal).catch(fail) : undefined;
			const known = [...servers.slice(0, maxOptions), ...(tools?.items ?? []).map((t) => option(`tool/${t.server}/${t.own}`, t.hidden ? 'Hidden tool' : 'Tool'))];
			const typed = text ? [option(parseResource(text).server === text ? `server/${text}` : text, 'As typed')] : [];
			// "All servers" is the first match only if the user types its name.
			const whole = all && all.label.toLowerCase().startsWith(text.toLowerCase()) ? [all] : [];
			const options = /[/*]|__/.test(text) ? [...typed, ...known] : text.length < 3 ? [...known, ...typed, ...whole] : [...known.slice(0, servers.length), ...whole, ...known.slice(servers.length), ...typed];
			return { options, status: status ?? (servers.length > maxOptions || tools?.next ? moreText : undefined) };
		},
	};
}
