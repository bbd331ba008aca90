// The forms of roles, grants, blocks and the access mode.
import { accessModes, changeAccess, getAccess, objectName } from '../lib/access.js';
import { APIError, get } from '../lib/api.js';
import { cli, flag, remaining, sequence } from './cli.js';

/**
 * rule returns the load and save functions of a kind of rule. The API replaces a rule unconditionally, so
 * save compares the rule's revision, and then requires that no rule has changed since the comparison.
 * @param {'role' | 'grant' | 'block'} kind
 * @returns {Pick<import('./spec.js').Definition, 'load' | 'save'>}
 */
function rule(kind) {
	const find = (/** @type {API.Access} */ all, /** @type {string} */ name) => all[`${kind}s`].find((r) => objectName(kind, r) === name);
	return {
		async load(name) {
			const found = find(await getAccess(), name);
			if (!found) throw new APIError(`${kind} ${name} does not exist`, { code: 'not_found' });
			return found;
		},
		async save({ name, spec, old }) {
			const body = { [`${kind}s`]: [kind === 'role' ? { name, ...spec } : spec] };
			const all = await getAccess();
			const stored = find(all, objectName(kind, { name, ...spec }));
			if (old && stored?.revision !== old.revision) throw new APIError(`the ${kind} has changed since you opened the form`, { code: 'precondition_failed' });
			// A dry run resolves short forms of a subject, which the lookup above cannot.
			if (!old && (stored || (await changeAccess({ ...body, dry_run: true })).changes?.some((c) => c.before))) throw new APIError(`the ${kind} already exists`, { code: 'conflict', hint: `Edit the existing ${kind} instead.` });
			return changeAccess(body, all.revision);
		},
	};
}

/** roleProperty returns a property that selects one of the roles. @param {string} [current] @returns {Promise<import('./spec.js').Property>} */
export async function roleProperty(current) {
	const names = await getAccess().then((all) => all.roles.map((r) => r.name), () => null); // without the list, the user types the name
	if (!names) return {};
	const all = [...new Set([...names, current].filter(Boolean))];
	return { enum: all, labels: Object.fromEntries(all.map((name) => [name, name])), widget: 'select' };
}

/** @type {import('./spec.js').Definition} */
export const role = {
	...rule('role'),
	initial: { permissions: ['tools.call', 'prompts.get', 'resources.read'] },
	command({ name, spec, old }) {
		const { resources = [] } = spec;
		const exceptions = resources.filter((r) => r.startsWith('!')).map((r) => r.slice(1));
		return cli(['auth', 'roles', 'put', name], flag('permissions', spec.permissions?.join()), flag('on', resources.filter((r) => !r.startsWith('!'))), flag('except', exceptions),
			!exceptions.length && old?.spec.resources.some((r) => r.startsWith('!')) && ['--no-except'],
			flag('when', spec.when), !spec.when && old?.spec.when && ['--no-when'], flag('description', spec.description ?? (old?.spec.description && '')));
	},
};

/** @type {import('./spec.js').Definition} */
export const grant = {
	...rule('grant'),
	fields: async (old) => ({ subject: { locked: true, placeholder: 'group:corp#sales' }, role: { ...(await roleProperty(old?.role)), locked: true } }),
	command: ({ spec: { role = 'ROLE', subject = 'SUBJECT', ...spec }, old }) => sequence(
		old && cli(['auth', 'revoke', role, subject]), // a grant command only adds resources
		cli(['auth', 'grant', role, subject], flag('on', spec.on), flag('scope', spec.scopes), flag('for', remaining(spec.expires)))),
};

/** @type {import('./spec.js').Definition} */
export const block = {
	...rule('block'),
	fields: () => ({ subject: { locked: true, placeholder: 'user:corp#bob' } }),
	command: ({ spec }) => cli(['auth', 'block', spec.subject ?? 'SUBJECT'], flag('reason', spec.reason), flag('for', remaining(spec.until))),
};

/** @type {import('./spec.js').Definition} */
export const access = {
	fields: () => ({ mode: { labels: accessModes, description: '' } }),
	load: () => get('/v1/access'),
	save: ({ spec }) => changeAccess({ settings: { disclose: false, max_staleness: '0s', ...spec } }),
	command: ({ spec }) => cli(['auth', 'mode', spec.mode], flag('disclose', !!spec.disclose), flag('max-staleness', spec.max_staleness ?? '0s')),
	warning: ({ spec, old }) => spec.mode === 'enforce' && old.spec.mode !== 'enforce' && 'Clients without a role lose access immediately. Use Observe first to find them.',
};
