// The definitions of the kinds of configuration. A declared kind needs none, because its routes and commands are uniform.
import { call, get, path } from '../lib/api.js';
import { command } from '../lib/format.js';
import { access, block, grant, role } from './access.js';
import { withInput } from './cli.js';
import { credential } from './credential.js';
import { guardrail } from './guardrail.js';
import { audit, firewall, limit, sessions } from './policy.js';
import { server } from './server.js';
import { token } from './token.js';
import { virtual } from './virtual.js';

/**
 * A Draft is the content of a form.
 * @typedef {object} Draft
 * @property {string} name
 * @property {any} spec
 * @property {{spec: any, revision: number, object: any} | null} old the stored object, or null for a new object
 */

/**
 * A Definition connects a kind's schema to its routes and commands.
 * @typedef {object} Definition
 * @property {string} [nameHelp]
 * @property {any} [initial] the values for a new object
 * @property {(old: any) => Record<string, import('./spec.js').Property> | Promise<Record<string, import('./spec.js').Property>>} [fields] orders, extends and adds properties
 * @property {string} [advanced] if set, describes a collapsed section with the other properties
 * @property {(old: any) => string[]} [omit] properties that the form does not show
 * @property {(name: string) => Promise<any>} load returns the object's properties and its revision
 * @property {(draft: Draft) => Promise<unknown>} save
 * @property {(draft: Draft) => string} command
 * @property {(draft: Draft) => API.Document[] | string} [documents] returns text if a file cannot declare the draft
 * @property {(draft: Draft) => string | false} [warning]
 * @property {(draft: Draft) => (() => Promise<any>) | false} [test] returns a function that resolves to a banner
 * @property {(draft: Draft, result: any) => void} [saved] runs after the form has closed
 */

/** @param {string} kind @param {string} plural @returns {Definition} */
const declared = (kind, plural) => ({
	async load(name) {
		const { spec, revision } = await get(path`/v1/${plural}/${name}`);
		return { ...spec, revision };
	},
	save: ({ name, spec, old }) => call('PUT', path`/v1/${plural}/${name}`, { body: spec, revision: old?.revision }),
	command: ({ name, spec }) => withInput(command('mcpraft', plural, 'put', '-f', '-'), { kind, name, spec }),
});

/** @type {Record<string, Definition>} */
const builtIn = { upstream: server, virtual, credential, token, access, role, grant, block, limit, firewall, audit, sessions, guardrail: guardrail(declared('guardrail', 'guardrails')) };

/** loadForm returns everything that the form of an object needs. @param {string} kind @param {string | undefined} name is undefined for a new object */
export async function loadForm(kind, name) {
	const info = (await get('/v1/kinds')).items.find((k) => k.kind === kind);
	const definition = builtIn[kind] ?? declared(kind, info.plural);
	const object = name === undefined ? null : await definition.load(name);
	const fields = (await definition.fields?.(object)) ?? {};
	const omitted = definition.omit?.(object) ?? [];
	const keys = [...new Set([...Object.keys(fields), ...Object.keys(info.schema.properties)])].filter((key) => !omitted.includes(key));
	/** @type {import('./spec.js').Property} */
	const schema = { ...info.schema, properties: Object.fromEntries(keys.map((key) => [key, { ...info.schema.properties[key], ...fields[key] }])) };
	const isAdvanced = (/** @type {string} */ key) => !!definition.advanced && !(key in fields);
	return { definition, schema, object, isAdvanced, named: info.naming === 'named' };
}
