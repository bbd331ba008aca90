// CSV as specified by RFC 4180, with the same cells as the CLI's.
import { plain } from './format.js';

/** A spreadsheet evaluates text that starts like this. In many locales, a semicolon starts a cell. */
const formula = /(^|;)(?!-(?:;|$))(?=[\s"]*[=+\-@＝＋－＠])/g;

/** A spreadsheet would change such an ID by reading it as a number. */
const lossyNumber = /^(?=(0\d+|\d{16,}|\d+[eE]\d+)$)/;

/** @param {unknown} value */
function cell(value) {
	const text = plain(value ?? '').replace(/[\t\r\n]/g, (c) => JSON.stringify(c).slice(1, -1)).replace(formula, "$1'").replace(lossyNumber, "'");
	return /[",]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** csv formats rows so that every cell stays text in a spreadsheet. @param {unknown[][]} rows */
export const csv = (rows) => rows.map((row) => `${row.map(cell).join(',')}\r\n`).join('');

/** csvFile joins results of csv. Excel reads UTF-8 only after a byte order mark. @param {BlobPart[]} parts */
export const csvFile = (...parts) => new Blob(['\ufeff', ...parts]);
