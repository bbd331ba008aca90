// The definitions of the kinds of configuration. A declared kind needs none, because its routes and commands are uniform.
import { get, path } from '../lib/api.js';
import { command } from '../lib/format.js';
import { saveAndRead } from '../lib/patch.js';
import { access, block, grant, role } from './access.js';
import { withInput } from './cli.js';
import { credential } from './credential.js';
import { guardrail } from './guardrail.js';
import { audit, firewall, limit, sessions } from './policy.js';
import { server } from './server.js';
import { withOpenAPI } from './server-openapi.js';
import { token } from './token.js';
import { virtual } from './virtual.js';

/** @typedef {import('./spec.js').Definition} Definition */

/** @param {string} kind @param {string} plural @returns {Definition} */
const declared = (kind, plural) => ({
	async load(name) {
		const { spec, revision } = await get(path`/v1/${plural}/${name}`);
		return { ...spec, revision };
	},
	save: (draft) => saveAndRead(path`/v1/${plural}/${draft.name}`, draft),
	command: ({ name, spec }) => withInput(command('mcpraft', plural, 'put', '-f', '-'), { kind, name, spec }),
});

/** @type {Record<string, Definition>} */
const builtIn = { upstream: withOpenAPI(server), virtual, credential, token, access, role, grant, block, limit, firewall, audit, sessions, guardrail: guardrail(declared('guardrail', 'guardrails')) };

/** loadForm returns everything that the form of an object needs. @param {string} kind @param {string | undefined} name is undefined for a new object @param {string[]} [collapsed] see Proposal */
export async function loadForm(kind, name, collapsed) {
	const info = (await get('/v1/kinds')).items.find((k) => k.kind === kind);
	const definition = builtIn[kind] ?? declared(kind, info.plural);
	const object = name === undefined ? null : await definition.load(name);
	const fields = (await definition.fields?.(object, info.schema.properties)) ?? {};
	for (const field of collapsed ? Object.values(fields) : []) if (field.widget === 'choices') field.widget = 'select';
	const omitted = definition.omit?.(object, Object.keys(info.schema.properties)) ?? [];
	const keys = [...new Set([...Object.keys(fields), ...Object.keys(info.schema.properties)])].filter((key) => !omitted.includes(key));
	const applies = definition.applies ?? {};
	const hints = (/** @type {string} */ key) => fields[key] ?? (applies[key] && !object?.[key] && { when: applies[key] }); // a hidden field would lose its stored value
	/** @type {import('./spec.js').Property} */
	const schema = { ...info.schema, properties: Object.fromEntries(keys.map((key) => [key, { ...info.schema.properties[key], ...hints(key) }])) };
	const isAdvanced = (/** @type {string} */ key) => !!definition.advanced && (!(key in fields) || !!collapsed?.includes(key));
	return { definition, schema, object, isAdvanced, named: info.naming === 'named' };
}
