// Conversion between a kind's JSON Schema, the values of its form, and its spec.
import { Exact, numberOf, parse } from '../lib/exact.js';
import { duration } from '../lib/format.js';

/**
 * A Property is a JSON Schema with optional hints for the form.
 * @typedef {object} Property
 * @property {string} [type]
 * @property {string} [title]
 * @property {string} [description]
 * @property {string} [format]
 * @property {string[]} [enum]
 * @property {unknown} [default]
 * @property {boolean} [readOnly]
 * @property {boolean} [writeOnly]
 * @property {Property} [items]
 * @property {Record<string, Property>} [properties]
 * @property {any} [additionalProperties]
 * @property {string[]} [required]
 * @property {Record<string, string | [string, string]>} [labels] the label, or the label and help text, of each enum value
 * @property {'segments' | 'choices' | 'select' | 'multiline'} [widget]
 * @property {(props: any) => any} [control] replaces the generated control
 * @property {string} [placeholder]
 * @property {number} [unit] the form shows a number divided by this
 * @property {boolean} [mandatory] like an entry in the parent's required
 * @property {string} [missing] the error if a mandatory property is empty
 * @property {unknown} [standIn] replaces a missing restriction in the equivalent command, so that the command fails instead of allowing more
 * @property {boolean} [locked] identifies the object, so an edit cannot change it
 * @property {(values: any) => boolean} [when] whether the property applies; if not, it is hidden and omitted
 * @property {(values: any) => Property} [vary] returns the hints that depend on other values
 * @property {string} [section] a heading that precedes the property
 */

/** JSONText is the text of a property that has no form control. */
export class JSONText {
	/** @param {string} text */
	constructor(text) {
		this.text = text;
	}
}

/** unrestricted is the explicit choice of everything in a list. A spec omits such a list. */
export const unrestricted = '(all)';

/** controlOf returns the type of control that edits a property. @param {Property} p */
export function controlOf(p) {
	if (p.enum) return 'enum';
	if (['string', 'boolean'].includes(p.type)) return p.type;
	if (['integer', 'number'].includes(p.type)) return 'number';
	if (p.type === 'object' && p.properties) return 'object';
	if (p.type === 'object' && p.additionalProperties?.type === 'string') return 'map';
	if (p.type !== 'array' || !p.items) return 'json';
	return { enum: 'set', string: 'lines', object: 'rows' }[controlOf(p.items)] ?? 'json';
}

/** fieldsOf returns the properties that apply to values. @param {Property} schema @param {any} values */
export const fieldsOf = (schema, values) => Object.entries(schema.properties).filter(([, p]) => !p.readOnly && (p.when?.(values) ?? true))
	.map(([key, p]) => ({ key, property: { ...p, ...p.vary?.(values) } }))
	.map(({ key, property }) => ({ key, property, required: !!(property.mandatory || schema.required?.includes(key)) }));

/** mapText formats a map as KEY=VALUE lines. @param {Record<string, string>} map */
export const mapText = (map) => Object.entries(map).map((entry) => entry.join('=')).join('\n');

/**
 * toSpec converts the values of a form to a spec, and omits empty optional fields. A spec converts to itself.
 * @param {Property} schema @param {any} values @param {'form' | 'preview'} [use] form retains the choice of unrestricted, and preview has stand-ins
 * @returns {{spec: any, errors: Record<string, string>, fields: Record<string, unknown>}} errors and the values of the fields are keyed by paths such as rules.0.action
 */
export function toSpec(schema, values, use) {
	/** @type {Record<string, string>} */
	const errors = {};
	/** @type {Record<string, unknown>} */
	const fields = {};
	const object = (/** @type {Property} */ of, /** @type {any} */ value, /** @type {string} */ prefix) => Object.fromEntries(fieldsOf(of, value).flatMap(({ key, property, required }) => {
		const path = prefix + key;
		const result = convert(property, value[key], path);
		if (property.type !== 'boolean') fields[path] = result; // a checkbox shows no error
		if (use !== 'form' && same(result, [unrestricted])) return [];
		const empty = result === undefined || result === '' || result === false || (typeof result === 'object' && !(result instanceof Exact) && !Object.keys(result ?? {}).length);
		if (use === 'preview' && property.standIn && empty && (required || errors[path])) return [[key, property.standIn]];
		if (!required) return empty || result === 0 || result === '0s' ? [] : [[key, result]];
		if (property.type === 'boolean') return [[key, !!result]];
		if (controlOf(property) === 'rows') return [[key, result ?? []]];
		if (empty) errors[path] ??= property.missing ?? 'Enter a value.';
		return empty ? [] : [[key, result]];
	}));
	const convert = (/** @type {Property} */ p, /** @type {any} */ value, /** @type {string} */ path) => {
		if (value === undefined || value === null || value === '') return undefined;
		const fail = (/** @type {string} */ text) => void (errors[path] = text);
		switch (controlOf(p)) {
			case 'object':
				return object(p, value, `${path}.`);
			case 'rows':
				return value.map((row, i) => object(p.items, row, `${path}.${i}.`));
			case 'enum':
				return p.vary && !p.enum.includes(value) ? undefined : value; // the option is no longer offered
			case 'lines':
				return p.control ? value : value.map((line) => line.trim()).filter(Boolean); // a picked name can end with a space
			case 'number':
				if (typeof value !== 'string') return value;
				if (p.type === 'integer' && !p.unit && !/^\s*-?\d+\s*$/.test(value)) return fail('Must be a whole number.');
				if (!/^\s*-?\d*\.?\d+\s*$/.test(value)) return fail('Must be a number.');
				return p.unit ? Math.round(Number(value) * p.unit) : numberOf(value.trim());
			case 'map': {
				if (typeof value !== 'string') return value;
				const entries = value.split('\n').filter((line) => line.trim()).map((line) => /^\s*([^=]+?)\s*=(.*)$/.exec(line)?.slice(1));
				return entries.includes(undefined) ? fail('Each line must be KEY=VALUE.') : Object.fromEntries(entries);
			}
			case 'json':
				try {
					return value instanceof JSONText ? (value.text.trim() ? parse(value.text) : undefined) : value;
				} catch {
					return fail('Must be valid JSON.');
				}
			case 'string':
				if (p.format === 'date-time' && !Date.parse(value)) return fail('Enter a date and a time.');
				return p.format === 'duration' ? duration(value.trim()) : p.writeOnly || p.control || p.widget === 'multiline' ? value : value.trim();
		}
		return value;
	};
	return { spec: object(schema, values, ''), errors, fields };
}

/** same reports whether two JSON values are equal, including the order of their keys. @param {unknown} a @param {unknown} b */
export const same = (a, b) => JSON.stringify(a) === JSON.stringify(b);

/**
 * A Draft is the content of a form.
 * @typedef {object} Draft
 * @property {string} name
 * @property {any} spec
 * @property {{spec: any, revision: number, object: any} | null} old the stored object, or null for a new object
 * @property {string[]} [confirmed] the confirmations that the user has given, by the detail of the error that asked for each
 */

/** @typedef {(draft: Draft) => any} Report returns a banner with the result of a test, or false if the result does not apply to draft */

/**
 * A Proposal fills in a form.
 * @typedef {object} Proposal
 * @property {string} [name]
 * @property {any} [values] of a new object
 * @property {(stored: any) => any} [amend] returns a changed copy of an existing object
 * @property {string[]} [collapsed] properties that move to the advanced section; radio buttons also become lists
 * @property {Report} [report]
 */

/**
 * A Definition connects a kind's schema to its routes and commands.
 * @typedef {object} Definition
 * @property {string} [nameHelp]
 * @property {any} [initial] the values for a new object
 * @property {{label: string, name: string, values: any}[]} [presets] complete values that a new object can start from
 * @property {(old: any, declared?: Record<string, Property>) => Record<string, Property> | Promise<Record<string, Property>>} [fields] orders, extends and adds properties
 * @property {string} [advanced] if set, describes a collapsed section with the other properties
 * @property {Record<string, (values: any) => boolean>} [applies] like when, for the properties of that section
 * @property {(old: any, keys: string[]) => string[]} [omit] properties that the form does not show
 * @property {(name: string) => Promise<any>} load returns the object's properties and its revision
 * @property {(draft: Draft) => Promise<any>} save the form shows the notes of its result
 * @property {(draft: Draft) => string} command
 * @property {(draft: Draft) => API.Document[] | string} [documents] returns text if a file cannot declare the draft
 * @property {(object: any) => string} [title] names a stored object whose name is not meant for people
 * @property {(draft: Draft) => string | false} [warning]
 * @property {(props: {draft: Draft, failed: boolean}) => any} [Review] describes the effect of a complete draft
 * @property {(draft: Draft) => (() => Promise<Report>) | false} [test] returns a function that tests the draft
 * @property {(draft: Draft, result: any) => void} [saved] runs after the form has closed
 */
