// A JSON parser that reports the position of each value and of the first syntax error, and a formatter.
import { parse } from './exact.js';
import { childPointer } from './schema.js';

const maxDepth = 200;
const maxPositions = 50_000;

/**
 * @typedef {{from: number, to: number, text: string}} Mark an error between two positions in a text
 * @typedef {{value?: any, mark?: Mark, positions: Map<string, {from: number, to: number}>}} Read
 */

/** read returns the value of a text or its first error, and the position of each value by JSON pointer. @param {string} text @returns {Read} */
export function read(text) {
	const reader = new Reader(text);
	try {
		const value = reader.document();
		return { value, positions: reader.positions };
	} catch (mark) {
		if (mark instanceof Error) throw mark;
		return { mark, positions: reader.positions };
	}
}

class Reader {
	at = 0;
	/** @type {Map<string, {from: number, to: number}>} */
	positions = new Map();

	/** @param {string} text */
	constructor(text) {
		this.text = text;
	}

	/** @param {string} text @param {number} [from] @param {number} [to] @returns {never} */
	fail(text, from = this.at, to = from + 1) {
		throw { text, from, to };
	}

	/** @returns {any} */
	document() {
		const value = this.value('', 0);
		if (this.next()) this.fail('unexpected text after the value');
		return value;
	}

	/** next skips whitespace and returns the next character. */
	next() {
		while (this.at < this.text.length && ' \t\r\n'.includes(this.text[this.at])) this.at++;
		return this.text[this.at];
	}

	/** @param {string} pointer @param {number} depth @returns {any} */
	value(pointer, depth) {
		const c = this.next();
		const from = this.at;
		if (depth > maxDepth) this.fail(`values are nested more than ${maxDepth} levels deep`);
		const value = c === '{' ? this.object(pointer, depth) : c === '[' ? this.array(pointer, depth) : c === '"' ? this.string() : this.literal();
		if (this.positions.size < maxPositions) this.positions.set(pointer, { from, to: this.at });
		return value;
	}

	/** @param {string} pointer @param {number} depth @returns {any} */
	object(pointer, depth) {
		const members = [];
		this.at++;
		if (this.next() === '}') return this.at++, {};
		for (;;) {
			if (this.next() !== '"') this.fail(this.text[this.at] === '}' ? 'remove the trailing comma' : 'expected a property name in double quotes');
			const name = this.string();
			if (this.next() !== ':') this.fail('expected a colon');
			this.at++;
			members.push([name, this.value(childPointer(pointer, name), depth + 1)]);
			if (this.closes('}')) return Object.fromEntries(members);
		}
	}

	/** @param {string} pointer @param {number} depth @returns {any} */
	array(pointer, depth) {
		const items = [];
		this.at++;
		if (this.next() === ']') return this.at++, [];
		for (;;) {
			items.push(this.value(childPointer(pointer, items.length), depth + 1));
			if (this.closes(']')) return items;
		}
	}

	/** closes consumes a comma or the closing bracket, and reports whether it was the bracket. @param {string} end */
	closes(end) {
		const c = this.next();
		if (c !== ',' && c !== end) this.fail(c === undefined ? `missing closing ${end}` : `expected a comma or ${end}`);
		this.at++;
		return c === end;
	}

	/** @returns {string} */
	string() {
		const from = this.at;
		for (this.at++; this.text[this.at] !== '"'; this.at++) {
			if (this.at >= this.text.length || this.text[this.at] === '\n') this.fail('missing closing quote', from, this.at);
			if (this.text[this.at] === '\\') this.at++;
		}
		this.at++;
		try {
			return JSON.parse(this.text.slice(from, this.at));
		} catch {
			return this.fail('invalid character in a string: write a tab as \\t and a backslash as \\\\', from, this.at);
		}
	}

	/** @returns {number | boolean | null} */
	literal() {
		const word = /^[^\s,:{}[\]"]*/.exec(this.text.slice(this.at, this.at + 400))[0];
		if (!word) this.fail('expected a value');
		try {
			const value = parse(word);
			this.at += word.length;
			return value;
		} catch {
			return this.fail('invalid value: strings need double quotes', this.at, this.at + word.length);
		}
	}
}

/** lineOf returns the line and column of a position, counted from 1. @param {string} text @param {number} at */
export function lineOf(text, at) {
	const before = text.slice(0, at).split('\n');
	return { line: before.length, column: before.at(-1).length + 1 };
}

const maxIndent = 20; // levels
const invisible = /(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]/gu; // U+2800 is a blank Braille pattern

/**
 * indent formats valid JSON for review. It does not parse values, so numbers and duplicate keys stay
 * as written. It escapes invisible characters, so the result is equivalent JSON.
 * @param {string} text
 */
export function indent(text) {
	let depth = 0;
	const newline = (/** @type {number} */ step) => `\n${'  '.repeat(Math.min((depth += step), maxIndent))}`;
	const escape = (/** @type {string} */ c) => c.split('').map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`).join('');
	return text.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
		if (token[0] === '"') return token.replace(invisible, escape);
		if (token === '{' || token === '[') return token + newline(1);
		if (token === '}' || token === ']') return newline(-1) + token;
		return token === ',' ? token + newline(0) : token === ':' ? ': ' : token.trim();
	});
}
