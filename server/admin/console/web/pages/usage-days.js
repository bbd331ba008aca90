// The plot of calls per day, and the gaps in the history.
import { html } from '../lib/html.js';
import { useData } from '../lib/data.js';
import { plain, plural } from '../lib/format.js';
import { Banner, Card } from '../ui/basics.js';
import { Loaded } from '../ui/page.js';

const height = 150;
const maxGaps = 3;
const compact = new Intl.NumberFormat('en-US', { notation: 'compact' });

/** dateFormat returns a format in UTC, in which usage is recorded. @param {Intl.DateTimeFormatOptions} options */
export const dateFormat = (options) => new Intl.DateTimeFormat('en-US', { ...options, timeZone: 'UTC' });

const dayFormat = dateFormat({ month: 'short', day: 'numeric' });
const timeFormat = dateFormat({ month: 'short', day: 'numeric', hour: 'numeric', minute: 'numeric', hourCycle: 'h23' });

/** @type {Record<string, string>} */
const reasons = {
	stopped: 'stopped before it committed its counts',
	dropped: 'could not confirm a commit',
	removed: 'was removed',
	restore: 'was restored',
	off: 'had recording turned off',
};

/** Gaps lists the latest periods from which calls can be missing. @param {{of: API.UsageCoverage}} props */
export function Gaps({ of: { gaps = [] } }) {
	const latest = gaps.slice(-maxGaps).map((g) => `${timeFormat.formatRange(Date.parse(g.from), Date.parse(g.to))}: ${g.node ?? 'the cluster'} ${reasons[g.reason] ?? g.reason}.`);
	return gaps.length > 0 && html`<${Banner} title="${plural(gaps.length, 'gap')}.">${plain(latest.join(' '))}<//>`;
}

/** CallsPerDay plots one month. @param {{month: string}} props */
export function CallsPerDay({ month }) {
	const report = useData('/v1/usage', { month, by: 'day' });
	const legend = html`<small><i class="swatch"></i>Calls</small><small><i class="swatch failed"></i>Errors</small>`;
	return html`<${Card} title="Calls per day" aside=${legend}>
		<${Loaded} of=${report} what="calls per day" inCard>${(/** @type {API.UsageReport} */ data) => html`<${Bars} days=${daysOf(month, data.items)} />`}<//>
	<//>`;
}

/** @typedef {{date: Date, calls: number, errors: number}} Day */

/** daysOf returns every day of a month. @param {string} month @param {API.UsageRow[]} rows @returns {Day[]} */
function daysOf(month, rows) {
	const dates = Array.from({ length: 31 }, (_, i) => new Date(Date.parse(month) + i * 86_400_000));
	return dates.filter((date) => date.toISOString().startsWith(month))
		.map((date) => ({ date, calls: 0, errors: 0, ...rows.find((row) => date.toISOString().startsWith(row.day)) }));
}

/** axisTop returns a round, even number that is at least n. @param {number} n */
function axisTop(n) {
	const step = 2 * 10 ** Math.floor(Math.log10(Math.max(n, 1)));
	return step * Math.max(1, Math.ceil(n / step));
}

/** @param {Day} day */
const describe = (day) => `${dayFormat.format(day.date)}: ${plural(day.calls, 'call')}, ${plural(day.errors, 'error')}`;

/** @param {{days: Day[]}} props */
function Bars({ days }) {
	const busiest = days.reduce((a, b) => (b.calls > a.calls ? b : a));
	const top = axisTop(busiest.calls);
	const x = (/** @type {number} */ position) => `${(100 * position) / days.length}%`;
	const y = (/** @type {number} */ value) => height * (1 - value / top);
	const bar = (/** @type {number} */ i, /** @type {number} */ value, style = '') => html`<rect class=${style} x=${x(i + 0.16)} width=${x(0.68)} y=${y(value)} height=${height - y(value)} />`;
	return html`<div class="bars"><svg role="img" aria-label=${busiest.calls ? `The busiest day was ${describe(busiest)}` : 'No calls'}>
		${[0, top / 2, top].map((value) => html`<line x1="0" x2="100%" y1=${y(value)} y2=${y(value)} /><text x="-10" y=${y(value) + 4} text-anchor="end">${compact.format(value)}</text>`)}
		${days.map((day, i) => html`<g><title>${describe(day)}</title>${bar(i, day.calls)}${bar(i, day.errors, 'failed')}</g>
			${day.date.getUTCDay() === 1 && html`<text x=${x(i + 0.5)} y=${height + 20} text-anchor="middle">${dayFormat.format(day.date)}</text>`}`)}
	</svg></div>`;
}
