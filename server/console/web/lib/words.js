// Numbers, times and names as people read them, and commands as a shell takes them.

/** @param {number | undefined | null} n @param {string} [unit] */
export function number(n, unit = '') {
	if (n === undefined || n === null || Number.isNaN(n)) return '–';
	const digits = n === 0 || Math.abs(n) >= 10 || Number.isInteger(n) ? 0 : 1;
	return n.toLocaleString('en', { maximumFractionDigits: digits, minimumFractionDigits: 0 }) + unit;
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

/** took is how long a request took. @param {number | undefined | null} ms */
export const took = (ms) => (ms >= 1000 ? number(ms / 1000, ' s') : number(ms, ' ms'));

/** span is a length of time in its largest unit. @param {number} ms */
export function span(ms) {
	const s = Math.max(0, Math.round(ms / 1000));
	if (s < 60) return `${s} s`;
	if (s < 3600) return `${Math.floor(s / 60)} min`;
	if (s < 48 * 3600) return `${Math.floor(s / 3600)} h`;
	return `${Math.floor(s / 86400)} days`;
}

/** ago is how long before now a time of the API was. @param {string | undefined} time */
export const ago = (time) => (time ? `${span(Date.now() - Date.parse(time))} ago` : '–');

/** clock is a time of the API for people, in their own time zone. @param {string | number | undefined} time */
export function clock(time) {
	if (!time) return '–';
	const t = new Date(time);
	const today = new Date().toDateString() === t.toDateString();
	return t.toLocaleString('sv', today ? { timeStyle: 'medium' } : { dateStyle: 'short', timeStyle: 'medium' });
}

/** plain makes characters visible that would be obeyed, or would turn the direction of text. @param {unknown} text */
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

/** sentence is what a node says in the style of a terminal, as a page writes it. Names and commands at its start stay as they are. @param {string} text @param {string[]} [names] */
export const sentence = (text, names = []) => plain(text).replace(/^[a-z]+(?=[ ,])/, (word) => (word === 'mcpraft' || names.includes(word) ? word : word[0].toUpperCase() + word.slice(1)));

/** command is a line for a shell: each word quoted if it needs to be; what is undefined or '' is left out. @param {...(string | undefined)} words */
export const command = (...words) =>
	words.filter((w) => w !== undefined && w !== '').map((w) => (/^[\w@%+=:,./-]+$/.test(w) ? w : `'${w.replaceAll("'", "'\\''")}'`)).join(' ');

/** plural @param {number} n @param {string} one @param {string} [many] */
export const plural = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;
