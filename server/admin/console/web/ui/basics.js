// Small presentational components. Each one maps to a class in style.css.
import { html, useEffect, useState } from '../lib/html.js';
import { clock, plain, relative } from '../lib/format.js';

/** @typedef {'ok' | 'warn' | 'bad' | 'deny' | 'info' | 'off'} Tone */

/** Icon shows a symbol from the sprite in index.html. @param {{name: string, style?: string}} props */
export const Icon = ({ name, style = '' }) => html`<svg class="i ${style}" aria-hidden="true"><use href="#i-${name}" /></svg>`;

/** Badge shows a status with an icon and text. @param {{tone: Tone, icon?: string, title?: string, children: any}} props */
export const Badge = ({ tone, icon, title, children }) => html`<span class="badge ${tone}" title=${title}><${Icon} name=${icon ?? tone} />${children}</span>`;

/** Tag shows an attribute. @param {{icon?: string, children: any}} props */
export const Tag = ({ icon, children }) => html`<span class="tag">${icon && html`<${Icon} name=${icon} />`}${children}</span>`;

/** Banner shows a message above content. @param {{tone?: Tone, icon?: string, title?: any, role?: string, children?: any}} props */
export const Banner = ({ tone, icon, title, role, children }) => html`<div class="banner ${tone ?? ''}" role=${role}>
	<${Icon} name=${icon ?? tone ?? 'info'} /><p class="grow">${title && html`<b>${title}</b> `}${children}</p>
</div>`;

/** Card is a titled section. aside follows the title. @param {{title?: string, aside?: any, footer?: any, children: any}} props */
export const Card = ({ title, aside, footer, children }) => html`<section class="card">
	${title && html`<header><h2 class="grow">${title}</h2>${aside}</header>`}${children}${footer && html`<footer>${footer}</footer>`}
</section>`;

/** Facts shows names and values, and omits entries without a value. @param {{of: [string, any][]}} props */
export const Facts = ({ of }) => html`<dl class="facts pad">${of.filter(([, value]) => value || value === 0).map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;

/** Time shows a relative time, with the exact time in its title. @param {{at: string | number | undefined}} props */
export const Time = ({ at }) => (at ? html`<time datetime=${new Date(at).toISOString()} title=${clock(at)}>${relative(at)}</time>` : '–');

/** Meter shows a percentage as a bar. Put the number next to it. @param {{percent: number, tone?: Tone}} props */
export const Meter = ({ percent, tone }) => html`<svg class="meter ${tone ?? ''}" aria-hidden="true"><rect width="${Math.min(100, Math.max(0, percent || 0))}%" height="6" rx="3" /></svg>`;

/** Tile shows a value, its unit, one line of context and an optional history. @param {{title: string, value: any, unit?: string, tone?: Tone, history?: (number | null)[], children?: any}} props */
export const Tile = ({ title, value, unit, tone, history, children }) => html`<section class="card tile">
	<h2>${title}</h2><b class="cut">${value}${unit && value !== '–' && html`<small>${unit}</small>`}</b><small>${children}</small>
	${history && html`<${Spark} values=${history} tone=${tone} />`}
</section>`;

/** Spark draws each run of known values, and leaves the gaps empty. @param {{values: (number | null)[], tone?: Tone}} props */
function Spark({ values, tone }) {
	const max = Math.max(...values) || 1;
	/** @type {string[][][]} */
	const runs = [];
	values.forEach((v, i) => {
		if (v === null) return;
		if ((values[i - 1] ?? null) === null) runs.push([]);
		runs.at(-1).push([((100 * i) / (values.length - 1 || 1)).toFixed(1), (20 - (19 * v) / max).toFixed(1)]);
	});
	return html`<svg class="spark ${tone ?? ''}" viewBox="0 0 100 20" preserveAspectRatio="none" aria-hidden="true">
		${runs.map((run) => html`<path class="area" d="M${run.join('L')}V20H${run[0][0]}z" /><path class="stroke" d="M${run.join('L')}h0" />`)}
	</svg>`;
}

/** copyText copies text to the clipboard, and reports whether it succeeded. @param {string} text */
export async function copyText(text) {
	if (navigator.clipboard) return navigator.clipboard.writeText(text).then(() => true, () => false);
	// A page on plain HTTP has no clipboard API.
	const onCopy = (/** @type {ClipboardEvent} */ e) => (e.clipboardData.setData('text/plain', text), e.preventDefault());
	document.addEventListener('copy', onCopy);
	const copied = document.execCommand('copy');
	document.removeEventListener('copy', onCopy);
	return copied;
}

/** Code shows copyable text, and highlights flags or YAML keys. @param {{text: string, label?: string}} props label names the text, as in "Copy command" */
export function Code({ text, label = 'command' }) {
	const [copied, setCopied] = useState(false);
	useEffect(() => {
		const timer = copied && setTimeout(() => setCopied(false), 2000);
		return () => clearTimeout(timer);
	}, [copied]);
	const keywords = text.length < 20_000 && { command: /((?<=\s)--[a-z-]+)/, YAML: /((?<=^[ -]*)[a-z_]+(?=:))/m }[label];
	const parts = keywords ? plain(text).split(keywords) : [plain(text)];
	return html`<div class="code" data-code=${label}><pre tabindex="0">${parts.map((part, i) => (i % 2 ? html`<i>${part}</i>` : part))}</pre>
		<button type="button" class="btn icon" aria-label=${copied ? 'Copied' : `Copy ${label}`} onClick=${async () => setCopied(await copyText(text))}><${Icon} name=${copied ? 'check' : 'copy'} /></button></div>`;
}

/** download saves data as a file. @param {string} name @param {BlobPart} data @param {string} [type] */
export function download(name, data, type = 'application/octet-stream') {
	const url = URL.createObjectURL(new Blob([data], { type }));
	Object.assign(document.createElement('a'), { href: url, download: name.replace(/[^\w.-]+/g, '_') }).click();
	setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
