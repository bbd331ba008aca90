// The fields of an object before and after a change.
import { html } from '../lib/html.js';
import { plain } from '../lib/format.js';
import { typeOf } from '../lib/schema.js';
import { Card, Tag } from '../ui/basics.js';
import { Table } from '../ui/table.js';

/** flatten returns each value with its path: {pool: {size: 4}} becomes pool.size. An array is one value. @param {any} value @param {string} [path] @returns {[string, any][]} */
function flatten(value, path = '') {
	if (typeOf(value) !== 'object') return [[path, value]];
	return Object.entries(value).flatMap(([key, inner]) => flatten(inner, path ? `${path}.${key}` : key));
}

/** fieldsOf compares two objects. before is absent for a new object, and after for a removed object. @param {any} before @param {any} after */
function fieldsOf(before, after) {
	const versions = [before, after].map((v) => new Map(v === undefined ? [] : flatten(v)));
	return [...new Set(versions.flatMap((v) => [...v.keys()]))].map((name) => {
		const [from, to] = versions.map((v) => JSON.stringify(v.get(name)));
		return { name, from, to, changed: from !== to };
	});
}

/** Difference shows only the changed fields of one object. @param {{name: string, before?: any, after?: any, planned?: boolean}} props */
export function Difference({ name, before, after, planned }) {
	if (before === undefined && after === undefined) return html`<p class="text"><b>${plain(name)}</b> <small>The values were too large to record.</small></p>`;
	const verb = before === undefined ? 'Create' : after === undefined ? 'Remove' : 'Update';
	const fields = fieldsOf(before, after).filter((f) => f.changed && (verb === 'Update' || !['""', 'null', '[]'].includes(f.from ?? f.to)));
	return html`<div class="text"><b>${plain(name)}</b> <${Tag}>${planned ? verb : `${verb}d`}<//>
		${fields.map((f) => html`<div><span class="muted">${plain(f.name)}</span> ${f.from && html`<del><code>${plain(f.from)}</code></del>`}${f.from && f.to && ' → '}${f.to && html`<ins><code>${plain(f.to)}</code></ins>`}</div>`)}</div>`;
}

/** Differences lists all fields, with the changed fields first. @param {{before?: any, after?: any}} props */
export function Differences({ before, after }) {
	const fields = fieldsOf(before, after).sort((a, b) => Number(b.changed) - Number(a.changed));
	const value = (/** @type {string | undefined} */ text, /** @type {string} */ Element) => (text === undefined ? '–' : html`<${Element}><code>${plain(text)}</code><//>`);
	return html`<${Card} title="Changes" aside=${html`<${Tag}>${before === undefined ? 'Created' : after === undefined ? 'Removed' : 'Updated'}<//>`}>
		<${Table} label="Changes" items=${fields} id=${(f) => f.name} columns=${[
			{ title: 'Field', style: 'text', cell: (f) => plain(f.name) },
			{ title: 'Before', style: 'text', cell: (f) => value(f.from, f.changed ? 'del' : 'span') },
			{ title: 'After', style: 'text', cell: (f) => value(f.to, f.changed ? 'ins' : 'span') },
		]} /><//>`;
}
