// A combobox that searches for options, and shows the chosen values as chips.
import { html, useEffect, useRef, useState } from '../lib/html.js';
import { Icon } from './basics.js';

const typingPauseMs = 150;

/** @typedef {import('../lib/sources.js').Source} Source */

/** useSearch returns the latest result, which is current if it belongs to text. @param {Source} source @param {string} text @param {boolean} open */
function useSearch(source, text, open) {
	const [found, setFound] = useState(/** @type {import('../lib/sources.js').Found & {text?: string}} */ ({ options: [] }));
	useEffect(() => {
		if (!open) return undefined;
		const abort = new AbortController();
		const run = async () => {
			const result = await source.search(text, abort.signal);
			if (abort.signal.aborted) return;
			setFound({ ...result, text });
			if (result.repeat) timer = setTimeout(run, typingPauseMs);
		};
		let timer = setTimeout(run, text ? typingPauseMs : 0);
		return () => (abort.abort(), clearTimeout(timer));
	}, [text, open]);
	return { ...found, current: found.text === text };
}

/**
 * Picker edits a list of values. Text that remains in the input becomes a value when the focus leaves, because
 * dropping a restriction would widen a rule. Other properties become attributes of the input.
 * @param {{source: Source, label: string, values: string[], onChange: (values: string[]) => void, single?: boolean, readonly?: boolean, id: string, [attribute: string]: any}} props
 */
export function Picker({ source, label, values, onChange, single, readonly, placeholder, ...attributes }) {
	const [text, setText] = useState('');
	const [open, setOpen] = useState(false);
	const [moved, setMoved] = useState(/** @type {string | null} */ (null)); // a value, because a repeated search can reorder the options
	const input = useRef(null);
	const list = useRef(null);
	const query = text.trim();
	const found = useSearch(source, query, open);
	const chosen = values.map((value) => source.normalize?.(value) ?? value);
	const options = open ? found.options.filter((o, i, all) => !chosen.includes(o.value) && all.findIndex((other) => other.value === o.value) === i) : [];
	const active = !found.current ? -1 : moved !== null ? options.findIndex((o) => o.value === moved) : query && options.length ? 0 : -1;
	const status = !open ? '' : !found.current ? 'Searching…' : found.status ?? (options.length ? '' : 'No more matches.');
	const listID = `${attributes.id}-options`;
	useEffect(() => void (list.current.children[active] ?? (open && list.current.parentNode))?.scrollIntoView?.({ block: 'nearest' }), [active, options.length]);

	const close = () => (setOpen(false), setMoved(null));
	const add = (/** @type {string[]} */ more) => {
		onChange(single ? more.slice(0, 1) : [...new Set([...values, ...more])]);
		setText('');
		close();
	};
	const latest = useRef(null);
	latest.current = { values, onChange };
	const commit = async (/** @type {string} */ typed) => { // the text is a value at once, and becomes the value that it names after a search
		const named = found.current && source.resolve?.(typed, found);
		add([named || typed]);
		const value = !found.current && source.resolve?.(typed, await source.search(typed, new AbortController().signal));
		if (value && input.current && latest.current.values.includes(typed)) latest.current.onChange([...new Set(latest.current.values.map((v) => (v === typed ? value : v)))]);
	};
	const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
		const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
		if (readonly || e.isComposing) return;
		if (step || (open && e.key === 'Escape') || (e.key === 'Enter' && (open || query))) e.preventDefault(); // the dialog stays open
		if (step && options.length) setMoved(options.at((Math.max(active, -Number(step > 0)) + step) % options.length).value);
		else if (e.key === 'Enter' && options[active]) add([options[active].value]);
		else if (step || (e.key === 'Enter' && query)) setOpen(true);
		else if (e.key === 'Escape' || e.key === 'Enter') close();
		else if (e.key === 'Backspace' && !text && !e.repeat) onChange(values.slice(0, -1));
	};
	const onPaste = (/** @type {ClipboardEvent} */ e) => {
		const lines = e.clipboardData.getData('text').split('\n').map((line) => line.trim()).filter(Boolean);
		if (lines.length > 1 && !single) (e.preventDefault(), add(lines));
	};
	const keepFocus = (/** @type {MouseEvent} */ e) => e.target !== input.current && e.preventDefault();
	const chips = values.map((value) => ({ value, ...source.describe(value) }));
	return html`<div class="picker" onMouseDown=${keepFocus}>
		<div class="input" onClick=${() => (input.current.focus(), setOpen(!readonly))}>
			<span class="chips" id="${attributes.id}-chosen">${chips.map((chip) => html`<span class="pick" key=${chip.value} title=${chip.value}><${Icon} name=${chip.icon} />
				<span class="text"><bdi>${chip.label}</bdi> <small>${chip.detail}</small></span>
				${!readonly && html`<button type="button" aria-label="Remove ${chip.label}" onClick=${(e) => (e.stopPropagation(), onChange(values.filter((v) => v !== chip.value)), input.current.focus())}><${Icon} name="close" /></button>`}</span>`)}</span>
			<input ...${attributes} ref=${input} role="combobox" autocomplete="off" autocapitalize="off" spellcheck=${false} readonly=${readonly} placeholder=${values.length ? '' : placeholder ?? source.placeholder}
				aria-autocomplete="list" aria-expanded=${options.length > 0} aria-controls=${listID} aria-activedescendant=${active < 0 ? undefined : `${listID}-${active}`}
				aria-describedby="${attributes.id}-chosen ${attributes['aria-describedby'] ?? ''}" value=${text} onKeyDown=${onKeyDown} onPaste=${onPaste}
				onInput=${(e) => (setText(e.target.value), setMoved(null), setOpen(true))} onBlur=${(e) => (e.target.value.trim() && document.hasFocus() ? commit(e.target.value.trim()) : close())} />
		</div>
		<div class=${open ? 'menu options' : 'sr'}>
			<ul id=${listID} ref=${list} role="listbox" aria-label="${label} options" hidden=${!options.length}>${options.map((o, i) => html`<li class="item" id="${listID}-${i}" role="option" aria-selected=${i === active} onClick=${() => add([o.value])}>
				<${Icon} name=${o.icon} /><span class="grow text"><bdi>${o.label}</bdi> <small>${o.detail}</small></span><small>${o.note}</small></li>`)}</ul>
			<small role="status">${status}</small>
		</div>
	</div>`;
}
