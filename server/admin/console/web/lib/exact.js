// JSON numbers that keep their digits, although a JavaScript number cannot hold them.

/** An Exact is a long number. Arithmetic uses the nearest number, and text and JSON use its digits. */
export class Exact extends Number {
	#digits;

	/** @param {string} digits */
	constructor(digits) {
		super(digits);
		this.#digits = digits;
	}

	toString() {
		return this.#digits;
	}

	/** @returns {unknown} */
	toJSON() {
		return rawJSON(this.#digits);
	}
}

/** @type {((text: string) => unknown) | undefined} */
const rawJSON = /** @type {any} */ (JSON).rawJSON;

/** Whether this browser can read and write the digits of a long number. */
export const keepsDigits = !!rawJSON;

/** numberOf converts a decimal number. @param {string} text @returns {number | Exact} */
export function numberOf(text) {
	const digits = text.replace(/^(-?)0*(?=[\d.])/, '$1').replace(/^(-?)(?=[.e]|$)/i, '$10');
	return keepsDigits && digits.length > 15 && String(Number(digits)) !== digits ? new Exact(digits) : Number(digits);
}

/** parse is like JSON.parse, but long numbers keep their digits. @param {string} text @returns {any} */
export const parse = (text) => JSON.parse(text, keepsDigits && /[\d.]{16}/.test(text)
	? /** @type {any} */ ((/** @type {string} */ _, /** @type {unknown} */ value, /** @type {{source: string}} */ { source }) => (typeof value === 'number' ? numberOf(source) : value)) : undefined);
