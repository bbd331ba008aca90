// The subset of JSON Schema that forms need. The server still validates every value. Schemas are
// untrusted: they can be recursive or have 10,000 properties, so every traversal has a step limit.
// Patterns are never evaluated, because a pattern can take exponential time.
import { Exact, keepsDigits } from './exact.js';
import { plural } from './format.js';

const maxSteps = 20_000;
const maxViolations = 20;

/** @typedef {{pointer: string, text: string}} Violation */

/** @param {unknown} value */
export const isNumber = (value) => typeof value === 'number' || value instanceof Exact;

/** typeOf returns the JSON Schema type of a value. @param {unknown} value */
export function typeOf(value) {
	if (value === null) return 'null';
	if (Array.isArray(value)) return 'array';
	if (isNumber(value)) return Number.isInteger(Number(value)) ? 'integer' : 'number';
	return typeof value;
}

/** InvalidInput is typed text that cannot be parsed as a value. */
export class InvalidInput {
	/** @param {string} text @param {string} reason */
	constructor(text, reason) {
		this.text = text;
		this.reason = reason;
	}

	/** @returns {string} */
	toJSON() {
		return this.text;
	}
}

/** equal compares two JSON values. @param {unknown} a @param {unknown} b */
export const equal = (a, b) => a === b || JSON.stringify(a) === JSON.stringify(b);

/** Schema is a schema or subschema. References resolve against its root. */
export class Schema {
	/** @type {Set<string> | undefined} */
	#required;
	/** @type {string[] | undefined} */
	#names;

	/** @param {any} raw @param {{all: any, steps: number, parts: Map<any, Schema>}} [root] */
	constructor(raw, root) {
		this.root = root ?? { all: raw, steps: 0, parts: new Map() };
		this.source = raw;
		this.raw = this.#merged(raw, 0);
		this.alternatives = this.#alternatives();
	}

	/** part returns a subschema, and caches it for later references. @param {any} raw @returns {Schema} */
	part(raw) {
		let part = this.root.parts.get(raw);
		if (!part) this.root.parts.set(raw, (part = new Schema(raw, this.root)));
		return part;
	}

	/** #merged resolves $ref and allOf into one object. @param {any} raw @param {number} depth @returns {any} */
	#merged(raw, depth) {
		if (++this.root.steps > maxSteps || depth > 20 || raw === null || typeof raw !== 'object' || Array.isArray(raw)) return {};
		const parts = [...(typeof raw.$ref === 'string' ? [resolve(this.root.all, raw.$ref)] : []), ...(Array.isArray(raw.allOf) ? raw.allOf.slice(0, 50) : [])];
		if (!parts.length) return raw;
		let all = {};
		for (const part of [...parts.map((p) => this.#merged(p, depth + 1)), { ...raw, $ref: undefined, allOf: undefined }]) {
			const keywords = Object.fromEntries(Object.entries(part).filter(([, v]) => v !== undefined));
			all = { ...all, ...keywords, properties: { ...all.properties, ...keywords.properties }, required: [...list(all.required), ...list(keywords.required)] };
		}
		return all;
	}

	/** #alternatives returns the branches of anyOf and oneOf. A null branch only makes the value nullable. @returns {any[]} */
	#alternatives() {
		const branches = [...list(this.raw.anyOf), ...list(this.raw.oneOf)].slice(0, 100);
		const nonNull = branches.filter((a) => a?.type !== 'null');
		if (nonNull.length === 1) {
			this.raw = { ...this.#merged(nonNull[0], 0), ...Object.fromEntries(['title', 'description', 'default'].filter((k) => k in this.raw).map((k) => [k, this.raw[k]])) };
			return [];
		}
		return nonNull;
	}

	/** kind selects the form control: choice, boolean, integer, number, string, array, object or json. @returns {string} */
	get kind() {
		if (this.choices) return 'choice';
		if (this.alternatives.length) return 'json';
		const types = (Array.isArray(this.raw.type) ? this.raw.type : [this.raw.type]).filter((t) => t !== 'null');
		const type = types[0] ?? (this.names.length ? 'object' : undefined);
		if (types.length > 1 || !['boolean', 'integer', 'number', 'string', 'array', 'object'].includes(type)) return 'json';
		if (type === 'object' && !this.names.length) return 'json';
		if (type === 'array' && typeof this.raw.items !== 'object') return 'json';
		return type;
	}

	/** choices returns the allowed values, or undefined if the schema is not an enumeration. @returns {{value: any, title: string}[] | undefined} */
	get choices() {
		const titles = list(this.raw.enumNames);
		const titled = (value, title) => ({ value, title: typeof title === 'string' ? title : display(value) });
		if ('const' in this.raw) return [titled(this.raw.const, this.raw.title)];
		if (Array.isArray(this.raw.enum)) return this.raw.enum.map((value, i) => titled(value, titles[i]));
		const some = this.alternatives;
		if (!some.length || !some.every((a) => a && typeof a === 'object' && 'const' in a)) return undefined;
		return some.map((a) => titled(a.const, a.title));
	}

	/** names returns the property names, with required properties first. @returns {string[]} */
	get names() {
		if (this.#names) return this.#names;
		const of = this.raw.properties;
		const names = of && typeof of === 'object' ? Object.keys(of) : [];
		return (this.#names = [...names.filter((n) => this.requires(n)), ...names.filter((n) => !this.requires(n))]);
	}

	/** @param {string} name */
	requires(name) {
		this.#required ??= new Set(list(this.raw.required));
		return this.#required.has(name);
	}

	/** @param {string} name */
	property(name) {
		return this.part(this.raw.properties[name]);
	}

	/** @returns {Schema} */
	get items() {
		return this.part(this.raw.items);
	}

	/** initial returns the value that a form starts with. It omits deep objects, which can be recursive. @param {boolean} [required] @param {number} [depth] @returns {any} */
	initial(required = true, depth = 0) {
		if ('default' in this.raw && (required || this.raw.default !== null)) return this.raw.default;
		if (!required) return undefined;
		if (this.kind === 'boolean') return false;
		if (this.kind === 'array') return [];
		if (this.kind === 'choice' && this.choices?.length === 1) return this.choices[0].value;
		if (this.kind !== 'object' || depth > 1) return undefined;
		const names = this.names.slice(0, 100);
		return Object.fromEntries(names.map((n) => [n, this.property(n).initial(this.requires(n), depth + 1)]).filter(([, v]) => v !== undefined));
	}
}

/** @param {unknown} x @returns {any[]} */
const list = (x) => (Array.isArray(x) ? x : []);

/** display formats a value as a user would type it. @param {unknown} value */
export const display = (value) => (typeof value === 'string' && value !== '' ? value : JSON.stringify(value));

/** resolve returns the target of a local reference such as #/$defs/name. @param {any} all @param {string} ref */
function resolve(all, ref) {
	if (!ref.startsWith('#')) return {};
	let to = all;
	for (const name of ref.slice(1).split('/').slice(1)) {
		let key = name;
		try {
			key = decodeURIComponent(name);
		} catch {
			// The name contains a literal %.
		}
		key = unescapePointer(key);
		if (to === null || typeof to !== 'object' || !Object.hasOwn(to, key)) return {};
		to = to[key];
	}
	return to;
}

/**
 * validate returns the violations of a schema, each with a JSON pointer.
 * @param {any} value
 * @param {any} schema
 * @returns {Violation[]}
 */
export function validate(value, schema) {
	const found = [];
	check(value, new Schema(schema), '', found);
	return found;
}

/** childPointer returns the JSON pointer of a property or item. @param {string} pointer @param {string | number} name */
export const childPointer = (pointer, name) => `${pointer}/${String(name).replaceAll('~', '~0').replaceAll('/', '~1')}`;

/** unescapePointer decodes the escapes in a JSON pointer. @param {string} pointer */
export const unescapePointer = (pointer) => pointer.replaceAll('~1', '/').replaceAll('~0', '~');

/** check appends violations to found. @param {any} value @param {Schema} of @param {string} pointer @param {Violation[]} found */
function check(value, of, pointer, found) {
	const { raw } = of;
	const report = (text) => found.push({ pointer, text });
	if (found.length >= maxViolations || ++of.root.steps > maxSteps) return;
	if (value === undefined) return report('is required');
	if (value instanceof InvalidInput) return report(value.reason);
	if (of.choices) return of.choices.some((c) => equal(c.value, value)) || (value === null && nullable(of)) ? undefined : report(`must be one of ${of.choices.slice(0, 10).map((c) => display(c.value)).join(', ')}${of.choices.length > 10 ? ' …' : ''}`);
	if (of.alternatives.length) {
		const matches = of.alternatives.some((a) => {
			const more = [];
			check(value, of.part(a), pointer, more);
			return !more.length;
		});
		return matches || (value === null && nullable(of)) ? undefined : report('does not match any allowed schema');
	}
	const type = typeOf(value);
	const types = Array.isArray(raw.type) ? raw.type : raw.type ? [raw.type] : [];
	if (type === 'null' && nullable(of)) return;
	if (types.length && !types.includes(type) && !(type === 'integer' && types.includes('number'))) return report(`must be ${types.map(withArticle).join(' or ')}`);
	if (type === 'string') {
		const length = [...value].length;
		if (length < raw.minLength) report(length ? `must have at least ${raw.minLength} characters` : 'must not be empty');
		if (length > raw.maxLength) report(`must have at most ${raw.maxLength} characters, but has ${length}`);
	}
	if (isNumber(value)) {
		if (value < raw.minimum) report(`must be at least ${raw.minimum}`);
		if (value > raw.maximum) report(`must be at most ${raw.maximum}`);
		if (typeof raw.exclusiveMinimum === 'number' && value <= raw.exclusiveMinimum) report(`must be greater than ${raw.exclusiveMinimum}`);
		if (typeof raw.exclusiveMaximum === 'number' && value >= raw.exclusiveMaximum) report(`must be less than ${raw.exclusiveMaximum}`);
		if (type === 'integer' && !keepsDigits && !Number.isSafeInteger(value)) report('is too large for this browser: update it, or use the command line');
	}
	if (type === 'array') {
		if (value.length < raw.minItems) report(`must have at least ${plural(raw.minItems, 'item')}`);
		if (value.length > raw.maxItems) report(`must have at most ${plural(raw.maxItems, 'item')}`);
		if (raw.items && typeof raw.items === 'object') value.forEach((item, i) => check(item, of.items, childPointer(pointer, i), found));
	}
	if (type !== 'object') return;
	for (const name of list(raw.required)) if (typeof name === 'string' && !Object.hasOwn(value, name)) check(undefined, of.part({}), childPointer(pointer, name), found);
	for (const [name, member] of Object.entries(value)) {
		if (member === undefined) continue;
		if (raw.properties && Object.hasOwn(raw.properties, name)) check(member, of.property(name), childPointer(pointer, name), found);
		else if (raw.additionalProperties === false && !raw.patternProperties) found.push({ pointer: childPointer(pointer, name), text: 'is not an allowed property' });
	}
}

/** @param {Schema} schema */
const nullable = ({ source }) => [].concat(source?.type ?? []).includes('null') || [...list(source?.anyOf), ...list(source?.oneOf)].some((a) => a?.type === 'null') || list(source?.enum).includes(null);

/** @param {string} type */
const withArticle = (type) => ({ integer: 'an integer', number: 'a number', string: 'a string', boolean: 'true or false', array: 'an array', object: 'an object', null: 'null' })[type] ?? String(type);
