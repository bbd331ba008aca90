// Plots over time.
import { html, useEffect, useRef, useState } from './html.js';
import { clock, number } from './words.js';

const colours = ['--plot-1', '--plot-2', '--plot-3'];
const dark = matchMedia('(prefers-color-scheme: dark)');

/**
 * Plot draws series over the same times, so many seconds back from the newest, with a line at each mark. Above it are
 * the newest values, or those under the pointer. Who cannot see it is told the newest and the highest.
 * @param {{title: string, show?: (value: number) => string, back: number, times: number[], series: {label: string, color?: number, values: (number | null)[]}[], marks?: {at: number, label: string}[]}} props times in s; color is an index into colours
 */
export function Plot({ title, show = number, back, times, series, marks = [] }) {
	const box = useRef(null);
	const plot = useRef(null);
	const [pointed, point] = useState(null);
	const latest = useRef(null);
	const colors = series.map((s, i) => s.color ?? i);
	latest.current = { colors, marks, back, show, point, data: [times, ...series.map((s) => s.values)] };
	useEffect(() => {
		const draw = () => {
			plot.current?.destroy();
			plot.current = make(box.current, latest);
		};
		draw();
		const size = new ResizeObserver(() => box.current && plot.current.setSize(sizeOf(box.current))); // it may tell of a page that is gone
		size.observe(box.current);
		dark.addEventListener('change', draw); // a canvas knows no variables of CSS
		return () => {
			size.disconnect();
			dark.removeEventListener('change', draw);
			plot.current.destroy();
			plot.current = null;
		};
	}, []);
	useEffect(() => plot.current?.setData(latest.current.data), [times.length, times.at(-1), back, series[0].values.at(-1)]);
	const at = pointed ?? times.length - 1;
	const inWords = series.map((s) => {
		const known = s.values.filter((v) => v !== null);
		return `${s.label}: now ${show(s.values.at(-1))}, at most ${show(known.length ? Math.max(...known) : undefined)}`;
	});
	const changes = marks.map((m) => `${m.label} leads since ${clock(m.at * 1000)}`);
	return html`<figure class="plot">
		<figcaption><span>${title}</span> ${pointed !== null && html`<time class="series">${clock(times[at] * 1000)}</time>`}
			${series.map((s, i) => html`<span class="series s${colors[i] + 1}">${series.length > 1 && `${s.label} `}<strong>${show(s.values[at])}</strong></span>`)}</figcaption>
		<div ref=${box} class="canvas" role="img" aria-label="${title}. ${[...inWords, ...changes].join('; ')}"></div>
	</figure>`;
}

const sizeOf = (/** @type {HTMLElement} */ box) => ({ width: Math.max(200, box.clientWidth), height: 140 });

function make(box, latest) {
	const css = getComputedStyle(document.documentElement);
	const colour = (name) => resolved(css.getPropertyValue(name));
	const grid = { stroke: colour('--line'), width: 1 };
	const axis = { stroke: colour('--quiet'), grid, ticks: { show: false }, font: '11px system-ui' };
	const minute = (/** @type {number} */ t) => new Date(t * 1000).toLocaleTimeString('sv', { hour: '2-digit', minute: '2-digit' });
	const newest = () => latest.current.data[0].at(-1) ?? Date.now() / 1000;
	return new globalThis.uPlot({
		...sizeOf(box),
		legend: { show: false },
		cursor: { y: false, points: { size: 5 }, drag: { x: false } },
		scales: { x: { range: () => [newest() - latest.current.back, newest()] }, y: { range: (_, low, high) => [0, Math.max(high ?? 0, 1) * 1.2] } },
		axes: [{ ...axis, size: 24, incrs: [60, 120, 300, 600, 900, 1800], values: (_, ticks) => ticks.map(minute) },
			{ ...axis, size: 60, values: (_, ticks) => ticks.map((v) => latest.current.show(v)) }],
		series: [{}, ...latest.current.colors.map((i) => ({ stroke: colour(colours[i]), width: 1.5, spanGaps: false, points: { show: false, size: 4, fill: colour(colours[i]), filter: alone } }))],
		hooks: { draw: [(u) => drawMarks(u, latest.current.marks, colour('--bad'))], setCursor: [(u) => latest.current.point(u.cursor.idx ?? null)] },
	}, latest.current.data, box);
}

/** alone are the values that no line leads to or from: they are drawn as points. */
const alone = (u, series) => u.data[series].flatMap((v, i, all) => (v !== null && (all[i - 1] ?? null) === null && (all[i + 1] ?? null) === null ? [i] : []));

function drawMarks(u, marks, colour) {
	const { ctx, bbox } = u;
	ctx.save();
	ctx.strokeStyle = ctx.fillStyle = colour;
	ctx.textAlign = 'right'; // the newest change is at the right edge
	ctx.lineWidth = devicePixelRatio;
	ctx.setLineDash([4, 4]);
	for (const mark of marks) {
		const x = u.valToPos(mark.at, 'x', true);
		if (x < bbox.left || x > bbox.left + bbox.width) continue;
		ctx.beginPath();
		ctx.moveTo(x, bbox.top);
		ctx.lineTo(x, bbox.top + bbox.height);
		ctx.stroke();
		ctx.fillText(`${mark.label} leads`, x - 4, bbox.top + 8 * devicePixelRatio);
	}
	ctx.restore();
}

// resolved is a colour that a canvas knows: light-dark() is not one.
function resolved(colour) {
	const probe = document.createElement('span');
	probe.style.color = colour;
	document.body.append(probe);
	const known = getComputedStyle(probe).color;
	probe.remove();
	return known;
}
