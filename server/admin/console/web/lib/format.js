// Formatting of numbers, times, untrusted text and shell commands.
import { Exact } from './exact.js';

const integers = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const decimals = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });

/** number formats n, or returns a dash if there is no data. @param {number | undefined | null} n @param {string} [unit] */
export function number(n, unit = '') {
	if (n === undefined || n === null || Number.isNaN(n)) return '–';
	return (Math.abs(n) >= 10 ? integers : decimals).format(/** @type {any} */ (n) instanceof Exact ? /** @type {any} */ (String(n)) : n) + unit;
}

/** @param {number | undefined | null} n */
export function bytes(n) {
	if (n === undefined || n === null) return '–';
	const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
	let i = 0;
	while (n >= 1024 && i < units.length - 1) {
		n /= 1024;
		i++;
	}
	return `${n >= 10 || i === 0 ? Math.round(n) : n.toFixed(1)} ${units[i]}`;
}

/** latency formats the duration of a request. @param {number | undefined | null} ms */
export const latency = (ms) => (ms >= 1000 ? number(ms / 1000, ' s') : number(ms, ' ms'));

/** span formats a duration in its largest unit. @param {number} ms @param {(n: number) => number} [round] */
export function span(ms, round = Math.floor) {
	const s = Math.max(0, Math.round(ms / 1000));
	if (s < 60) return `${s} s`;
	if (round(s / 60) < 60) return `${round(s / 60)} min`;
	if (round(s / 3600) < 48) return `${round(s / 3600)} h`;
	return `${Math.round(s / 86400)} d`;
}

/** duration removes the zero units from a duration of the API: 1h0m0s becomes 1h, and 2160h0m0s becomes 90d. @param {string} text */
export function duration(text) {
	const short = text.replace(/(?<=[hm])0[ms](0s)?$/, '');
	const days = Number(/^(\d+)h$/.exec(short)?.[1]) / 24;
	return days > 1 && Number.isInteger(days) ? `${days}d` : short;
}

/** relative formats a time as "5 min ago" or "in 5 min". @param {string | number | undefined} time */
export function relative(time) {
	if (!time) return '–';
	const ms = new Date(time).getTime() - Date.now();
	return ms > 2000 ? `in ${span(ms, Math.round)}` : `${span(-ms)} ago`;
}

/** clock formats a time in the user's time zone. It omits today's date. @param {string | number | undefined} time */
export function clock(time) {
	if (!time) return '–';
	const t = new Date(time);
	const today = new Date().toDateString() === t.toDateString();
	return t.toLocaleString('sv', today ? { timeStyle: 'medium' } : { dateStyle: 'short', timeStyle: 'medium' });
}

/** The abbreviation of the user's time zone. */
export const timeZone = new Intl.DateTimeFormat('en', { timeZoneName: 'short' }).formatToParts().find((part) => part.type === 'timeZoneName').value;

/** localTime formats a time for a datetime-local input. @param {string | number} time */
export const localTime = (time) => new Date(time).toLocaleString('sv').replace(' ', 'T');

/**
 * zoned converts a date or a time without a zone, as clock shows it, to a time of the API. It returns other text unchanged.
 * @param {string | undefined} text such as today, 13:40 or 2027-01-05 13:40 @param {boolean} [end] whether a date alone means the end of that day
 */
export function zoned(text, end) {
	const [, day = '', time] = /^(today|yesterday|\d{4}-\d\d-\d\d)?[ t]*(\d?\d:\d\d(?::\d\d)?)?$/.exec(text?.toLowerCase()) ?? [];
	const t = new Date(`${/^\d/.test(day) ? day : localTime(Date.now()).split('T')[0]}T${time?.replace(/^\d:/, '0$&') ?? '00:00'}`);
	t.setDate(t.getDate() - Number(day === 'yesterday') + Number(!!end && !time));
	return (day || time) && t.getTime() ? t.toISOString() : text;
}

/** plain converts a value to a string, and escapes control and bidirectional characters. @param {unknown} text */
export const plain = (text) =>
	(text && typeof text === 'object' ? JSON.stringify(text) : String(text ?? '')).replace(/[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g, (c) =>
		`\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** summary returns the first paragraph of a description on one line. It ends with an ellipsis if it omits text. @param {unknown} text */
export function summary(text) {
	const [first, ...more] = (typeof text === 'string' ? text : '').trim().split(/\n\s*\n/);
	const line = first.replace(/\s+/g, ' ');
	const short = line.length > 300 ? line.slice(0, 301).replace(/ [^ ]*$/, '').slice(0, 300) : line;
	return plain(short) + (short !== line || more.length ? ' …' : '');
}

/** sentence capitalizes the first word, unless it is mcpraft or one of keep. @param {string} text @param {string[]} [keep] */
export const sentence = (text, keep = []) => plain(text).replace(/^[a-z]+(?=[ ,]|$)/, (word) => (word === 'mcpraft' || keep.includes(word) ? word : word[0].toUpperCase() + word.slice(1)));

/** quote quotes a word for a POSIX shell if necessary. @param {string} word */
export const quote = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** command joins words into a shell command, and omits empty words. @param {...(string | undefined | false)} words */
export const command = (...words) => words.flatMap((w) => (w ? [quote(w)] : [])).join(' ');

/** @param {number} n @param {string} one @param {string} [many] */
export const plural = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;

const maxNames = 50_000;

/** The names of users and clients in the responses so far. @type {Map<string, string>} */
export const names = new Map();

/** learnNames stores the names of a response. @param {Record<string, string> | undefined} more */
export function learnNames(more) {
	if (names.size > maxNames) names.clear();
	for (const [key, name] of Object.entries(more ?? {})) names.set(key, name);
}

/** The IDs of the identity providers, by configured name. @type {Map<string, string>} */
export const issuers = new Map();

/** issuerName returns the configured name of an identity provider, or else its ID. @param {string} id */
export const issuerName = (id) => [...issuers].find(([, configured]) => configured === id)?.[0] ?? id;

/** userID returns a user as ISSUER#SUBJECT. @param {API.Principal} user */
export const userID = (user) => `${user.issuer}#${user.subject}`;

/** subjectName returns the name of the user in a subject, or otherwise. @param {string} subject @param {string} [otherwise] */
export const subjectName = (subject, otherwise = subject.replace(/(?<=^\w+:)[^#]+/, issuerName)) => plain(names.get(subject) ?? otherwise);

/** userName returns a user's name, or else the ID, which is the bare name for an API token. @param {string | undefined} user ISSUER#SUBJECT, with or without user: */
export function userName(user) {
	const id = user?.replace(/^user:/, '');
	return id ? subjectName(`user:${id}`, id.replace(/^mcpraft#/, '').replace(/^[^#]+(?=#)/, issuerName)) : '';
}

/** principal is like userName. @param {API.Principal | undefined} user */
export const principal = (user) => (user ? userName(userID(user)) : '–');

/**
 * clientName returns the name of a client, or else its ID, which is shortened if it is a hash. Anyone can register a name, so offer the ID as well.
 * @param {string | undefined} id @param {string} [label] a name from the API, which can end with the ID
 */
export function clientName(id = '', label = names.get(`client:${id}`)) {
	const name = label?.endsWith(` (${id})`) ? label.slice(0, -` (${id})`.length) : label;
	return plain(name || id.replace(/^(dcr:[0-9a-f]{8})[0-9a-f]+$/, '$1…'));
}

/** adviceOf returns a next step without the command at its end. @param {{next_step?: string, command?: string}} explained */
export function adviceOf({ next_step: step = '', command = '' }) {
	return step.slice(0, step.length - command.length).trimEnd();
}
