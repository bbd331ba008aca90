// The forms of roles, grants, blocks and the access mode.
import { html } from '../lib/html.js';
import { accessModes, changeAccess, getAccess, objectName, onlyUses, partsOf, wholeGrant } from '../lib/access.js';
import { APIError, get } from '../lib/api.js';
import { sentence } from '../lib/format.js';
import { describeSubject } from '../lib/names.js';
import { changes, requireUnchanged } from '../lib/patch.js';
import { subjects } from '../lib/sources.js';
import { hasExpired } from '../ui/subject.js';
import { cli, flag, misread, noCommand, remaining, sequence } from './cli.js';
import { addGrant, GrantReview } from './grant-review.js';
import { endTime, picked, serversAndTools } from './pickers.js';
import { unrestricted } from './spec.js';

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
			const replaced = !old && (stored ?? (await changeAccess({ ...body, dry_run: true })).changes?.find((c) => c.before)?.before);
			if (replaced && !(kind === 'block' && all.blocks.find((b) => b.subject === replaced.subject)?.expired)) throw new APIError(`the ${kind} already exists`, { code: 'conflict', hint: `Edit the existing ${kind} instead.`, details: { reason: 'exists' } });
			return changeAccess(body, all.revision);
		},
	};
}

/** The rules when the current form was opened, or null if the user cannot read them. @type {API.Access | null} */
let rules = null;

/** heldRole returns the properties that select a role and its resources. @param {string} [current] @returns {Promise<Record<'role' | 'on', import('./spec.js').Property>>} */
export async function heldRole(current) {
	const { roles } = (rules = await getAccess().catch(() => null)) ?? {};
	const [forUse, forOthers] = [serversAndTools(), serversAndTools(unrestricted, 'Everything in the role')];
	const on = { ...forUse, vary: (/** @type {any} */ v) => (roles?.some((r) => r.name === v.role && !(onlyUses(r) && r.resources.join() === '*')) ? forOthers : forUse) };
	if (!roles) return { role: {}, on }; // the user types the name
	const all = [...new Set([...roles.map((r) => r.name), current].filter(Boolean))];
	return { role: { enum: all, labels: Object.fromEntries(all.map((name) => [name, [name, sentence(roles.find((r) => r.name === name)?.description ?? '')]])), widget: 'select' }, on };
}

/** modeWarning explains that a grant has no effect on MCP requests yet. */
const modeWarning = () => !!rules && rules.mode !== 'enforce' && `The access mode is ${sentence(rules.mode)}, so every client can use every tool until you enforce the rules, except API tokens that have roles.`;

/** withChoice makes the absent resources of a stored object an explicit choice. @param {any} object @param {string} [key] */
export const withChoice = (object, key = 'on') => ({ ...object, [key]: object[key]?.length ? object[key] : [unrestricted] });

/** @type {import('./spec.js').Definition} */
export const role = {
	...rule('role'),
	initial: { permissions: ['tools.call', 'prompts.get', 'resources.read'] },
	command({ name, spec, old }) {
		const { resources = [] } = spec;
		if (resources.some(misread)) return noCommand;
		const exceptions = resources.filter((r) => r.startsWith('!')).map((r) => r.slice(1));
		return cli(['auth', 'roles', 'put', name], flag('permissions', spec.permissions?.join()), flag('on', resources.filter((r) => !r.startsWith('!'))), flag('except', exceptions),
			!exceptions.length && old?.spec.resources.some((r) => r.startsWith('!')) && ['--no-except'],
			flag('when', spec.when), !spec.when && old?.spec.when && ['--no-when'], flag('description', spec.description ?? (old?.spec.description && '')));
	},
};

/** @type {import('./spec.js').Definition} */
export const grant = {
	initial: { role: 'user' },
	advanced: 'Required scopes',
	title: (g) => `of ${g.role} to ${describeSubject(g.subject).label}`,
	async fields(old) {
		const { role, on } = await heldRole(old?.role);
		return {
			subject: { ...picked(subjects('group', 'user', 'everyone')), title: 'Person or group', description: '', missing: 'Select a person or a group.', locked: true },
			on, role: { ...role, description: '', locked: true }, expires: endTime,
		};
	},
	omit: () => ['also'], // the form edits one part
	async load(name) {
		const [, part = 0, whole] = /^(?:(\d+):)?(.*)$/s.exec(name);
		const found = partsOf(await rule('grant').load(whole))[Number(part)];
		if (!found) throw new APIError('this part of the grant no longer exists', { code: 'not_found' });
		return withChoice(found);
	},
	save: (draft) => (draft.old ? rule('grant').save({ ...draft, spec: wholeGrant(draft) }) : addGrant(draft.spec)),
	documents: (draft) => [{ kind: 'grant', spec: wholeGrant(draft) }],
	Review: (props) => html`<${GrantReview} ...${props} roles=${rules?.roles} modeWarning=${modeWarning()} />`,
	command(draft) {
		const { role = 'ROLE', subject = 'SUBJECT' } = draft.spec;
		const parts = partsOf(wholeGrant(draft)).filter((p) => p.part === (draft.old?.object.part ?? 0) || !hasExpired(p.expires));
		return parts.some((p) => p.on?.some(misread)) ? noCommand : sequence(
			draft.old && cli(['auth', 'revoke', role, subject]), // a grant command only adds access
			...parts.map((p) => cli(['auth', 'grant', role, subject], flag('on', p.on), flag('scope', p.scopes), flag('for', remaining(p.expires)))));
	},
};

/** @type {import('./spec.js').Definition} */
export const block = {
	...rule('block'),
	title: (b) => `of ${describeSubject(b.subject).label}`,
	fields: () => ({
		subject: { ...picked(subjects('user', 'token')), title: 'Person or client', description: 'For a client, type client:ISSUER#ID.', locked: true },
		reason: {}, until: endTime,
	}),
	command: ({ spec }) => cli(['auth', 'block', spec.subject ?? 'SUBJECT'], flag('reason', spec.reason), flag('for', remaining(spec.until))),
};

/** @type {import('./spec.js').Definition} */
export const access = {
	fields: () => ({ mode: { labels: accessModes, description: '' } }),
	load: () => get('/v1/access'),
	async save({ spec, old }) {
		const defaults = { disclose: false, max_staleness: '0s' };
		const settings = changes({ ...defaults, ...old.spec }, { ...defaults, ...spec });
		const stored = await get('/v1/access');
		requireUnchanged(old.object, stored, settings);
		return changeAccess({ settings }, stored.revision);
	},
	command: ({ spec }) => cli(['auth', 'mode', spec.mode], flag('disclose', !!spec.disclose), flag('max-staleness', spec.max_staleness ?? '0s')),
	warning: ({ spec, old }) => spec.mode === 'enforce' && old.spec.mode !== 'enforce' && 'Clients without a role lose access immediately. Use Observe first to find them.',
};
