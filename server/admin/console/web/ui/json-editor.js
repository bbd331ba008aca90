// A JSON editor that highlights syntax errors and schema violations.
import { html, useMemo, useRef } from '../lib/html.js';
import { plain } from '../lib/format.js';
import { lineOf, read } from '../lib/json.js';
import { unescapePointer, validate } from '../lib/schema.js';

const maxHighlighted = 50_000; // characters

/** @typedef {import('../lib/json.js').Mark} Mark */

/** marksOf returns the errors in a text that must be JSON and match a schema. @param {string} text @param {any} schema @returns {Mark[]} */
export function marksOf(text, schema) {
	const { value, mark, positions } = read(text);
	if (mark) return [mark];
	return validate(value, schema).map(({ pointer, text }) => {
		const exact = positions.get(pointer);
		const { from } = exact ?? positions.get(pointer.replace(/\/[^/]*$/, '')) ?? { from: 0 }; // a missing property marks its object
		return { from, to: exact?.to ?? from + 1, text: `${unescapePointer(pointer.slice(pointer.lastIndexOf('/') + 1)) || 'the value'} ${text}` };
	});
}

/** @param {{id: string, label: string, text: string, onChange: (text: string) => void, schema?: any, rows?: number, allowEmpty?: boolean}} props */
export function JSONEditor({ id, label, text, onChange, schema, rows = 8, allowEmpty = false }) {
	const area = useRef(null);
	const marks = useMemo(() => (allowEmpty && !text.trim() ? [] : marksOf(text, schema)), [text, schema]);
	const select = (/** @type {Mark} */ mark) => {
		area.current.focus();
		area.current.setSelectionRange(mark.from, mark.to);
	};
	return html`<div class="field"><label for=${id}>${label}</label>
		<div class="json-text">${text.length < maxHighlighted && html`<pre aria-hidden="true">${highlight(text, marks)}</pre>`}
			<textarea id=${id} ref=${area} class="input" rows=${rows} spellcheck=${false} autocapitalize="off" autocomplete="off" value=${text}
				aria-invalid=${marks.length > 0} aria-describedby="${id}-errors" onInput=${(e) => onChange(e.target.value)}></textarea></div>
		<ul class="errors" id="${id}-errors">${marks.map((m) => html`<li><button type="button" class="link" onClick=${() => select(m)}>Line ${lineOf(text, m.from).line}</button>: ${plain(m.text)}</li>`)}</ul>
	</div>`;
}

/** highlight wraps each error in a mark element. @param {string} text @param {Mark[]} marks */
function highlight(text, marks) {
	const parts = [];
	let at = 0;
	for (const m of marks.toSorted((a, b) => a.from - b.from)) {
		if (m.from < at) continue;
		parts.push(text.slice(at, m.from), html`<mark>${text.slice(m.from, m.to) || ' '}</mark>`);
		at = m.to;
	}
	return [...parts, text.slice(at), '\n'];
}
