// A form for the filters that the API applies. The filters are part of the URL path.
import { html, useEffect, useState } from '../lib/html.js';
import { filterHref, redirect } from '../lib/route.js';
import { Field, Select } from './inputs.js';

/** @typedef {{name: string, label: string, example?: string, options?: import('./inputs.js').Option[]}} Filter */

/** How long after the last keystroke a filter is applied, in ms. */
export const typingPause = 600;

/**
 * FilterForm shows fields, and hides the fields of more until the user opens them or one has a value.
 * @param {{page: string, values: Record<string, string>, fields: Filter[], more?: Filter[], errors?: Record<string, string>}} props
 */
export function FilterForm({ page, values, fields, more = [], errors = {} }) {
	const applied = filterHref(page, values);
	const [edits, setEdits] = useState({ applied: '', values });
	const draft = edits.applied === applied ? edits.values : values;
	const apply = (/** @type {Record<string, string>} */ next) => {
		const link = filterHref(page, Object.fromEntries([...fields, ...more].map((f) => [f.name, next[f.name]?.trim()])));
		setEdits({ applied: link, values: next });
		redirect(link);
	};
	useEffect(() => {
		const timer = draft !== values && setTimeout(() => apply(draft), typingPause);
		return () => clearTimeout(timer);
	}, [edits.values, applied]);
	const field = (/** @type {Filter} */ f) => html`<${Field} label=${f.label} error=${errors[f.name]}>${(attributes) => (f.options
		? html`<${Select} ...${attributes} name=${f.name} options=${f.options} value=${draft[f.name] ?? ''} onChange=${(value) => apply({ ...draft, [f.name]: value })} />`
		: html`<input class="input" ...${attributes} name=${f.name} autocomplete="off" spellcheck=${false} placeholder=${f.example} value=${draft[f.name] ?? ''}
			onInput=${(e) => setEdits({ applied, values: { ...draft, [f.name]: e.target.value } })} />`)}<//>`;
	const active = more.filter((f) => values[f.name]).length;
	return html`<form class="filters" role="search" aria-label="Filters" onSubmit=${(e) => (e.preventDefault(), apply(draft))}>
		${fields.map(field)}
		<div class="row"><button hidden></button>${Object.keys(values).length > 0 && html`<a class="link" href=${filterHref(page, {})}>Clear filters</a>`}</div>
		${more.length > 0 && html`<details open=${active > 0}><summary>More filters${active > 0 && html`<small>${active} active</small>`}</summary><div class="filters">${more.map(field)}</div></details>`}
	</form>`;
}

/** filterText describes filters in an empty state. @param {Record<string, string>} filters */
export const filterText = (filters) => Object.entries(filters).map(([name, value]) => `${name} “${value}”`).join(', ');
