// The errors of the admin API in the words of a form, and the fields that they refer to.
import { bytes, plural, sentence } from './format.js';

/** @typedef {Record<string, string>} Details the details of an error; see docs/reference/errors.md */
/** @typedef {{path: string, problem: string, reason: string, limit: number}} InvalidField */

/** The paths in requests that forms call by another name. @type {Map<string, string>} */
const synonyms = new Map([['alias', 'name']]);

/** forPeople returns the message and the hint that the console shows for an error. @param {string} message @param {string} hint @param {string} code @param {Details} details */
export function forPeople(message, hint, code, details) {
	if (code === 'conflict' && details.reason === 'exists' && details.revision) {
		return { message, hint: 'Choose another name, or edit the existing one.' };
	}
	if (code === 'precondition_failed' && details.revision) {
		return { message: 'Someone else has changed this since you opened it.', hint: 'Open it again to see that change, and then repeat yours.' };
	}
	// The user has not seen the JSON body, so a position in it is of no use.
	if (details.line && details.field) return { message: `${details.field}: ${details.problem}`, hint };
	return { message, hint };
}

/** withoutLocation returns the message of an error without the path that precedes it. @param {{message: string, details?: Details}} error */
export function withoutLocation({ message, details }) {
	return details?.location ? message.slice(`${details.location}: `.length) : message;
}

/** invalidFields returns the fields that the details of an error list. @param {Details} details @returns {InvalidField[]} */
function invalidFields(details) {
	const fields = [];
	for (let suffix = ''; `field${suffix}` in details; suffix = `.${fields.length}`) {
		const detail = (/** @type {string} */ key) => details[key + suffix] ?? '';
		fields.push({ path: detail('field'), problem: detail('problem'), reason: detail('reason'), limit: Number(detail('limit')) });
	}
	return fields;
}

/** fieldAt returns the longest part of a path in a request, such as grants[0].on[1], that is a field. @param {string} path @param {Record<string, unknown>} values */
function fieldAt(path, values) {
	const dotted = `.${(synonyms.get(path) ?? path).replace(/\[(\d+)\]/g, '.$1')}.`;
	const parts = Object.keys(values).filter((field) => dotted.includes(`.${field}.`));
	return parts.sort((a, b) => b.length - a.length)[0];
}

/** excessOf returns the number of characters of text that follow its first limit bytes. @param {string} text @param {number} limit */
function excessOf(text, limit) {
	const { read } = new TextEncoder().encodeInto(text, new Uint8Array(limit));
	return [...text.slice(read)].length;
}

/** textOf words a problem for its field, whose label already names it. @param {InvalidField} invalid @param {unknown} value */
function textOf({ problem, reason, limit }, value) {
	switch (reason) {
		case 'missing':
			return 'Enter a value.';
		case 'too_long': {
			const excess = typeof value === 'string' ? excessOf(value, limit) : 0;
			return excess ? `Too long. Remove at least ${plural(excess, 'character')}.` : 'Too long.';
		}
		case 'too_small':
			return `Must be at least ${bytes(limit)}.`;
		case 'out_of_range':
			return 'This number is too large.';
		case 'no_subject':
			return `${JSON.stringify(value)} does not identify one person or group.`;
	}
	return sentence(problem).replace(/[^.?]$/, '$&.');
}

/**
 * fieldErrors returns the text for each field that an error refers to, or nothing unless the form has
 * all of those fields. A form shows the error in a banner if the result is empty.
 * @param {{code: string, message: string, hint: string, details?: Details} | null} error an APIError
 * @param {Record<string, unknown>} values by the paths of the fields in the request, such as rules.0.port
 * @returns {Record<string, string>}
 */
export function fieldErrors(error, values) {
	const details = error?.details ?? {};
	if (details.reason === 'exists' && 'name' in values) return { name: 'This name is in use.' };
	if (!['invalid', 'too_large', 'not_found'].includes(error?.code)) return {};

	const fields = invalidFields(details);
	if (!fields.length && details.value) {
		const path = Object.keys(values).find((field) => values[field] === details.value) ?? '';
		fields.push({ path, problem: error.message, reason: '', limit: 0 });
	}
	/** @type {Record<string, string>} */
	const errors = {};
	for (const invalid of fields) {
		const field = fieldAt(invalid.path, values);
		if (!field) return {};
		errors[field] = [errors[field], textOf(invalid, values[field])].filter(Boolean).join(' ');
	}
	const [first] = Object.keys(errors);
	if (first && error.hint) errors[first] += ` ${sentence(error.hint)}`;
	return errors;
}

/** isEmpty reports whether fieldErrors has marked no field. @param {Record<string, string>} errors */
export const isEmpty = (errors) => !Object.keys(errors).length;
