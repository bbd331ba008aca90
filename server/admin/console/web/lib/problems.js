// The errors of the admin API in the words of a form, and the fields that they refer to.
import { bytes, plural, sentence } from './format.js';

const tooLong = /\b(?:it |the record )?(?:has|have|total) \d+ bytes[^,;]*, (?:the limit is|must have at most|must have 1 to) (\d+)/g;

/** The phrases that only the author of an API client understands, and their replacements. @type {[RegExp, any][]} */
const wordings = [
	[/^invalid JSON body at line \d+, column \d+(?: \(\/(.*?)\))?: /, (/** @type {string} */ _, pointer = '') => pointer && `${pointer.replaceAll('/', '.')}: `],
	[/invalid subject (".*"): must be user:ISSUER#NAME, .* or anyone/, '$1 does not identify one person or group'],
	[tooLong, 'too long'],
	[/must (?:each )?(?:have|be) at most \d+ bytes/g, 'must be shorter'],
	[/(?<=keep_bytes: )\d+ is below the minimum of (\d+)/, 'must be at least $1 bytes'],
	[/(\d)B for bytes or (\S+) for mebibytes/, '$1KiB or $2'],
	[/at byte (\d+)/, (/** @type {string} */ _, /** @type {string} */ at) => `at position ${Number(at) + 1}`],
	[/(\d+) bytes/g, (/** @type {string} */ _, /** @type {string} */ n) => bytes(Number(n))],
	[/is out of range for an? [a-z -]*integer/, 'is too large'],
	[/scheme "" is not http or https/, 'must start with http:// or https://'],
	[/ of at most \d+ bits| \(in the API, [^)]*\)/g, ''],
];

/** @param {string} text */
const reword = (text) => wordings.reduce((result, [phrase, replacement]) => result.replace(phrase, replacement), text);

/** forPeople returns the message and the hint that the console shows for an error. @param {string} message @param {string} hint @param {string} code */
export function forPeople(message, hint, code) {
	if (!hint.includes('If-Match')) return { message: reword(message), hint: reword(hint) };
	if (code === 'conflict') return { message, hint: 'Choose another name, or edit the existing one.' };
	return { message: 'Someone else has changed this since you opened it.', hint: 'Open it again to see that change, and then repeat yours.' };
}

/** The labels that start a problem, such as "grants[0]: grant is not valid: on[1]: ". */
const labels = /^(?:(?:[a-z_][\w.[\]-]*|[^:"]* is not valid): )*/;

/** Fields whose names are also ordinary words in a message. */
const commonWords = ['by', 'except', 'for', 'in', 'limit', 'on', 'per', 'set', 'until', 'when'];

/** The fields that messages call by another name. @type {Map<string, string>} */
const synonyms = new Map([['alias', 'name'], ['argument', 'set'], ['condition', 'when']]);

/** fieldAt returns the longest part of a path in a request, such as grants[0].on[1], that is a field. @param {string} path @param {Record<string, unknown>} values */
function fieldAt(path, values) {
	const dotted = `.${(synonyms.get(path) ?? path).replace(/\[(\d+)\]/g, '.$1')}.`;
	return Object.keys(values).filter((field) => dotted.includes(`.${field}.`)).sort((a, b) => b.length - a.length)[0];
}

/** fieldOf returns the field that a problem labels, or else whose value it quotes, or else that it mentions. @param {string} problem @param {Record<string, unknown>} values @param {boolean} isInvalid */
function fieldOf(problem, values, isInvalid) {
	const [prefix] = labels.exec(problem);
	const text = problem.slice(prefix.length);
	const labeled = [prefix.split(': ').filter((label) => /^\S+$/.test(label)).join('.'), /^invalid (?:parameter )?([\w.[\]]+)/.exec(text.toLowerCase())?.[1] ?? ''];
	const quotes = (/** @type {unknown} */ value) => typeof value === 'string' && value && (text.includes(JSON.stringify(value)) || text.includes(` ${value} does not exist`));
	const quoting = Object.keys(values).find((field) => [values[field]].flat().some(quotes));
	const mentioned = (text.toLowerCase().replace(/"(?:[^"\\]|\\.)*"/g, '').match(/[a-z_]+(?:\.[a-z_]+)*/g) ?? []).filter((word, i) => !i || !commonWords.includes(word));
	const first = (/** @type {string[]} */ paths) => paths.map((path) => fieldAt(path, values)).find(Boolean);
	return first(labeled) ?? quoting ?? (labeled[0] || !isInvalid ? undefined : first(mentioned));
}

/** textOf words a problem for its field, whose label already names it. @param {string} problem @param {string} field @param {unknown} value */
function textOf(problem, field, value) {
	const limit = Number([...problem.matchAll(tooLong)][0]?.[1]);
	const excess = limit && typeof value === 'string' ? [...value.slice(new TextEncoder().encodeInto(value, new Uint8Array(limit)).read)].length : 0;
	if (excess) return `Too long. Remove at least ${plural(excess, 'character')}.`;
	const text = reword(problem).replace(labels, '').replace(new RegExp(`^invalid (parameter )?${field.split('.').pop().replace(/\W/g, '')}(: | (?=["\\d-]))`), '');
	return sentence(text.replace(/^is missing$/, 'enter a value')).replace(/[^.?]$/, '$&.');
}

/**
 * fieldErrors returns the text for each field that an error refers to, or nothing unless those texts
 * state the whole error. A form shows the error in a banner if the result is empty.
 * @param {{code: string, original: string, hint: string} | null} error an APIError
 * @param {Record<string, unknown>} values by the paths of the fields in the request, such as rules.0.port
 * @returns {Record<string, string>}
 */
export function fieldErrors(error, values) {
	if (error?.code === 'conflict' && 'name' in values && /exists/.test(error.original)) return { name: 'This name is in use.' };
	if (!['invalid', 'too_large', 'not_found'].includes(error?.code)) return {};
	/** @type {Record<string, string>} */
	const errors = {};
	for (const problem of error.original.replace(...wordings[0]).split(/; (?=[a-z_][\w.[\]-]*: )/)) {
		const field = fieldOf(problem, values, error.code !== 'not_found');
		if (!field) return {};
		errors[field] = [errors[field], textOf(problem, field, values[field])].filter(Boolean).join(' ');
	}
	if (error.hint) errors[Object.keys(errors)[0]] += ` ${sentence(error.hint)}`;
	return errors;
}

/** isEmpty reports whether fieldErrors has marked no field. @param {Record<string, string>} errors */
export const isEmpty = (errors) => !Object.keys(errors).length;
