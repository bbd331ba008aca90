// Plots over time, and the time range control.
import { html, useEffect, useRef, useState } from '../lib/html.js';
import { clock, number } from '../lib/format.js';
import { setQuery, useQuery } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { theme } from '../lib/theme.js';
import { Card } from './basics.js';
import { Segments } from './inputs.js';

/** @typedef {{name: string, text: string, seconds: number, step: number}} Range */

/** @type {Range[]} */
const ranges = [{ name: '5m', text: 'the last 5 minutes', seconds: 300, step: 5 }, { name: '15m', text: 'the last 15 minutes', seconds: 900, step: 10 }, { name: '1h', text: 'the last hour', seconds: 3600, step: 30 }];

/** useRange returns the time range in the URL. */
export function useRange() {
	const { range } = useQuery();
	return ranges.find((r) => r.name === range) ?? ranges[1];
}

/** RangePicker selects the time range. */
export const RangePicker = () => html`<${Segments} label="Time range" value=${useRange().name} options=${ranges.map((r) => ({ value: r.name, label: r.name }))} onChange=${(range) => setQuery({ range })} />`;

/** @typedef {{label: string, tone?: 'info' | 'ok' | 'bad' | 'deny' | 'warn', values: (number | null)[]}} Series */

/**
 * Plot is a card that draws series over the same times. The first series is filled, and the others are
 * dashed. The legend shows the values under the pointer.
 * @param {{title: string, format?: (value: number) => string, seconds: number, times: number[], series: Series[], terms?: import('../lib/samples.js').Term[]}} props times are in seconds; terms mark leader changes
 */
export function Plot({ title, format = number, seconds, times, series, terms = [] }) {
	const box = useRef(null);
	const plot = useRef(null);
	const [cursor, setCursor] = useState(null);
	const latest = useRef(null);
	const tones = series.map((s, i) => s.tone ?? ['info', 'ok', 'warn'][i % 3]);
	const marks = terms.filter((t) => t.changed && t.at >= times[0]);
	latest.current = { tones, marks, seconds, format, setCursor, data: [times, ...series.map((s) => s.values)] };
	useEffect(() => { // a canvas cannot use CSS variables, so a new theme needs a new plot
		const element = box.current;
		const current = (plot.current = createPlot(element, latest));
		const observer = new ResizeObserver(() => current.setSize(sizeOf(element)));
		observer.observe(element);
		return () => (observer.disconnect(), current.destroy());
	}, [useStore(theme), series.length]);
	useEffect(() => plot.current.setData(latest.current.data), [times.length, times.at(-1), seconds, series.map((s) => s.values.at(-1)).join()]);
	const described = series.map((s) => {
		const known = s.values.filter((v) => v !== null);
		return `${s.label}: now ${format(s.values.at(-1))}, at most ${format(known.length ? Math.max(...known) : undefined)}`;
	});
	const legend = html`${cursor !== null && html`<small>${clock(times[cursor] * 1000)}</small>`}${series.map((s, i) => html`<small>
		<svg class="key ${tones[i]}" aria-hidden="true"><path class="stroke ${i ? 'dashed' : ''}" d="M0 2h16" /></svg>${s.label}${cursor !== null && html` <b>${format(s.values[cursor])}</b>`}</small>`)}`;
	return html`<${Card} title=${title} aside=${legend}><div ref=${box} class="plot" role="img"
		aria-label="${title}. ${[...described, ...marks.map((m) => `${m.leader} became leader at ${clock(m.at * 1000)}`)].join('; ')}"></div><//>`;
}

const sizeOf = (/** @type {HTMLElement} */ box) => ({ width: Math.max(200, box.clientWidth), height: Math.max(190, box.clientHeight) });

/** color resolves a CSS variable, because a canvas does not support light-dark(). @param {string} name */
function color(name) {
	const probe = document.body.appendChild(document.createElement('span'));
	probe.style.color = `var(--${name === 'info' ? 'accent' : name})`;
	const resolved = getComputedStyle(probe).color;
	probe.remove();
	return resolved;
}

/** @param {HTMLElement} box @param {{current: any}} latest */
function createPlot(box, latest) {
	const muted = color('muted');
	const axis = { stroke: muted, ticks: { show: false }, font: `11px ${getComputedStyle(box).fontFamily}` };
	const minute = (/** @type {number} */ t) => new Date(t * 1000).toLocaleTimeString('sv', { hour: '2-digit', minute: '2-digit' });
	const newest = () => latest.current.data[0].at(-1) ?? Date.now() / 1000;
	return new globalThis.uPlot({
		...sizeOf(box),
		legend: { show: false },
		cursor: { y: false, points: { size: 5 }, drag: { x: false } },
		scales: { x: { range: () => [newest() - latest.current.seconds, newest()] }, y: { range: (_, low, high) => [0, Math.max(high ?? 0, 1) * 1.15] } },
		axes: [
			{ ...axis, size: 26, space: 90, grid: { show: false }, incrs: [60, 120, 300, 600, 900, 1800], values: (_, ticks) => ticks.map(minute) },
			{ ...axis, size: 62, space: 40, grid: { stroke: color('line'), width: 1 }, values: (_, ticks) => ticks.map((v) => latest.current.format(v)) },
		],
		series: [{}, ...latest.current.tones.map(color).map((/** @type {string} */ stroke, /** @type {number} */ i) => ({
			stroke, width: 1.5, ...(i ? { dash: [4, 3] } : { fill: stroke.replace('rgb(', 'rgba(').replace(')', ', 0.09)') }), points: { show: false, size: 4, fill: stroke, filter: isolatedPoints },
		}))],
		hooks: { draw: [(u) => drawMarks(u, latest.current.marks, muted)], setCursor: [(u) => latest.current.setCursor(u.cursor.idx ?? null)] },
	}, latest.current.data, box);
}

/** isolatedPoints returns the indexes of values without a neighbor, which a line would not show. @param {any} u @param {number} series */
const isolatedPoints = (u, series) => u.data[series].flatMap((v, i, all) => (v !== null && (all[i - 1] ?? null) === null && (all[i + 1] ?? null) === null ? [i] : []));

/** @param {any} u @param {import('../lib/samples.js').Term[]} marks @param {string} stroke */
function drawMarks(u, marks, stroke) {
	const { ctx, bbox } = u;
	ctx.save();
	ctx.strokeStyle = ctx.fillStyle = stroke;
	ctx.textAlign = 'right'; // the latest change is at the right edge
	ctx.lineWidth = devicePixelRatio;
	ctx.setLineDash([2, 3]);
	for (const mark of marks) {
		const x = u.valToPos(mark.at, 'x', true);
		if (x < bbox.left || x > bbox.left + bbox.width) continue;
		ctx.beginPath();
		ctx.moveTo(x, bbox.top);
		ctx.lineTo(x, bbox.top + bbox.height);
		ctx.stroke();
		if (mark === marks.at(-1)) ctx.fillText(`${mark.leader} elected`, x - 4, bbox.top + 8 * devicePixelRatio); // more labels could overlap
	}
	ctx.restore();
}
