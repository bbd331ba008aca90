// A chart of the restorable time ranges, with a slider that selects a restore point.
import { html, useEffect, useState } from '../lib/html.js';
import { clock, plain } from '../lib/format.js';

/** @typedef {{kind: 'restorable' | 'gap' | 'pending', from: number, to: number}} Segment */
/** @typedef {{timeline: string, segments: Segment[]}} Lane */

/**
 * lanes returns the segments of each timeline. The time between two restorable ranges is a gap if the
 * cluster reports a gap there. Otherwise, it is waiting to be archived.
 * @param {API.PITR} pitr @param {number} now
 * @returns {Lane[]}
 */
export function lanes(pitr, now) {
	return [...new Set((pitr.restorable ?? []).map((r) => r.timeline))].map((timeline) => {
		const ranges = pitr.restorable.filter((r) => r.timeline === timeline).sort((a, b) => a.first - b.first);
		const segments = ranges.flatMap((range, i) => {
			/** @type {Segment} */
			const restorable = { kind: 'restorable', from: Date.parse(range.from), to: Date.parse(range.until) };
			const next = ranges[i + 1];
			if (!next) return [restorable];
			const isGap = (pitr.gaps ?? []).some((g) => g.timeline === timeline && g.first <= next.first && g.last >= range.last);
			return [restorable, /** @type {Segment} */ ({ kind: isGap ? 'gap' : 'pending', from: restorable.to, to: Date.parse(next.from) })];
		});
		if (timeline === pitr.timeline) { // the state is unchanged from the last archived entry until the first pending entry
			const last = segments.at(-1);
			last.to = Math.max(last.to, now - pitr.lag_seconds * 1000);
			if (pitr.lag_seconds) segments.push({ kind: 'pending', from: last.to, to: now });
		}
		return { timeline, segments };
	});
}

const legend = { restorable: 'Restorable', gap: 'Gap', pending: 'Not archived yet', backup: 'Backup', label: 'Label' };

/**
 * Timeline draws one lane for each timeline. A restore starts a new timeline.
 * @param {{lanes: Lane[], from: number, to: number, marks: {at: number, kind: 'backup' | 'label', name: string}[], value: number, onChange: (at: number) => void}} props
 */
export function Timeline({ lanes, from, to, marks, value, onChange }) {
	const [position, setPosition] = useState(value);
	useEffect(() => setPosition(value), [value]);
	const percent = (/** @type {number} */ at) => 100 * Math.min(Math.max((at - from) / (to - from || 1), 0), 1);
	return html`<div class="timeline">
		<svg class="marks" aria-hidden="true">${marks.filter((m) => m.at >= from && m.at <= to).map((m) => html`<svg x="${percent(m.at)}%" overflow="visible">
			<path class=${m.kind} d=${m.kind === 'label' ? 'M0 2l5 5-5 5-5-5z' : 'M-5 4h10l-5 8z'}><title>${legend[m.kind]} ${plain(m.name)}, ${clock(m.at)}</title></path></svg>`)}</svg>
		<div class="lanes">
			${lanes.map((lane) => html`${lanes.length > 1 && html`<small>Timeline ${lane.timeline}</small>`}<svg aria-hidden="true">${lane.segments.filter((s) => s.to >= from && s.from <= to).map((s) =>
				html`<rect class=${s.kind} x="${percent(s.from)}%" width="${Math.max(0.3, percent(s.to) - percent(s.from))}%" />`)}</svg>`)}
			<input type="range" aria-label="Restore point" min=${from} max=${to} step=${1000 * Math.max(1, Math.round((to - from) / 500_000))} value=${position} aria-valuetext=${clock(position)}
				onInput=${(e) => setPosition(Number(e.target.value))} onChange=${(e) => onChange(Number(e.target.value))} />
		</div>
		<div class="row axis"><small>${clock(from)}</small><output>${clock(position)}</output><small>Now</small></div>
		<div class="row wrap legend">${Object.entries(legend).map(([kind, text]) => html`<small><span class=${kind}></span>${text}</small>`)}</div>
	</div>`;
}
