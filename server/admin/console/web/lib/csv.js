// CSV as specified by RFC 4180.
import { plain } from './format.js';

/** A spreadsheet evaluates text that starts like this. In many locales, a semicolon starts a cell. */
const formula = /(^|;)(?=[\s"]*[=+\-@＝＋－＠])/g;

/** @param {unknown} value */
function cell(value) {
	const text = plain(value ?? '').replace(/[\t\r\n]/g, (c) => JSON.stringify(c).slice(1, -1)).replace(formula, "$1'");
	return /[",]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** csv formats rows so that every cell stays text in a spreadsheet. @param {unknown[][]} rows */
export const csv = (rows) => rows.map((row) => `${row.map(cell).join(',')}\r\n`).join('');
