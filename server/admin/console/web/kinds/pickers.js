// The properties of forms that name people, groups, servers, tools and an end time.
import { html, useState } from '../lib/html.js';
import { localTime } from '../lib/format.js';
import { resources } from '../lib/sources.js';
import { Field, Input, Segments } from '../ui/inputs.js';
import { Picker } from '../ui/picker.js';
import { unrestricted } from './spec.js';

/** @typedef {import('./spec.js').Property} Property */
/** @typedef {import('./form.js').ControlProps} ControlProps */

/** picked returns the hints for a string or a list that a picker edits. @param {import('../lib/sources.js').Source} source @param {string} [all] a value that excludes all others @returns {Property} */
export const picked = (source, all) => ({
	control(/** @type {ControlProps} */ { property: p, required, path, form, value, onChange }) {
		const single = p.type === 'string';
		const values = [value ?? []].flat().filter(Boolean);
		const exclusive = (/** @type {string[]} */ next) => (next.length <= values.length ? next : next.at(-1) === all ? [all] : next.filter((v) => v !== all));
		return html`<${Field} label=${p.title} optional=${!required} error=${form.errors[path]} help=${p.description}>${(attributes) => html`<${Picker} ...${attributes} name=${path} label=${p.title} source=${source}
			placeholder=${p.placeholder} single=${single} readonly=${p.locked && form.editing} values=${values} onChange=${(next) => onChange(single ? next[0] : exclusive(next))} />`}<//>`;
	},
});

/** serversAndTools returns the hints for a list of resources that requires a choice. @param {string} [all] the value for all of them @param {string} [label] of that value @returns {Property} */
export const serversAndTools = (all = unrestricted, label = 'All servers') => ({
	...picked(resources({ value: all, label, note: 'Includes future servers', icon: 'virtual' }), all),
	title: 'Servers and tools', description: 'Search, or type a pattern such as crm__search_*.', mandatory: true, standIn: ['SERVER'], missing: `Select a server, a tool or “${label}”.`,
});

const hours = { '1 hour': 1, '8 hours': 8, '1 day': 24, '7 days': 7 * 24, '30 days': 30 * 24 };

/** The hints for an end time. @type {Property} */
export const endTime = { title: 'Duration', control: Duration, standIn: 'DURATION' };

/** Duration edits an end time. @param {ControlProps} props */
function Duration({ property, path, form, value, onChange }) {
	const [choice, setChoice] = useState(value ? 'Custom' : 'No limit');
	const iso = (/** @type {string | number} */ time) => new Date(time).toISOString().replace(/\.\d+/, '');
	const choose = (/** @type {string} */ next) => {
		setChoice(next);
		onChange(next === 'No limit' ? undefined : (next === 'Custom' && value) || iso(Date.now() + (hours[next] ?? 24) * 3_600_000));
	};
	const error = form.errors[path];
	return html`<fieldset class="field"><legend>${property.title}</legend>
		<div class="row presets"><${Segments} label=${property.title} options=${[...Object.keys(hours), 'No limit', 'Custom'].map((label) => ({ value: label, label }))} value=${choice} onChange=${choose} /></div>
		${choice === 'Custom' ? html`<${Field} label="Ends at" error=${error}>${(attributes) => html`<${Input} ...${attributes} name=${path} type="datetime-local" step="1"
			value=${Date.parse(value) ? localTime(value) : ''} onChange=${(text) => onChange(Date.parse(text) ? iso(text) : 'incomplete')} />`}<//>` : error && html`<small class="bad tone">${error}</small>`}
	</fieldset>`;
}
