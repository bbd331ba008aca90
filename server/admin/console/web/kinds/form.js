// Form controls that are generated from a kind's JSON Schema.
import { html } from '../lib/html.js';
import { duration, localTime, sentence } from '../lib/format.js';
import { Icon } from '../ui/basics.js';
import { Checkbox, Choices, Field, Input, Segments, Select } from '../ui/inputs.js';
import { JSONEditor } from '../ui/json-editor.js';
import { controlOf, fieldsOf, JSONText, mapText } from './spec.js';

const maxRadioButtons = 4;

/** @typedef {{errors: Record<string, string>, editing: boolean}} FormState */
/** @typedef {{property: import('./spec.js').Property, required: boolean, value: any, onChange: (value: any) => void, path: string, form: FormState}} ControlProps */

/** Fields shows the controls for an object. @param {{schema: import('./spec.js').Property, values: any, onChange: (values: any) => void, form: FormState, only?: (key: string) => boolean, prefix?: string}} props */
export const Fields = ({ schema, values, onChange, form, only = () => true, prefix = '' }) => fieldsOf(schema, values).filter((f) => only(f.key)).flatMap(({ key, property, required }) => [
	property.section && html`<h3 class="section" key="${key}.section">${property.section}</h3>`,
	html`<${property.control ?? controls[controlOf(property)]} key=${key} values=${values} setValues=${onChange} property=${property} required=${required} path=${prefix + key} form=${form} value=${values[key]} onChange=${(value) => onChange({ ...values, [key]: value })} />`,
]);

/** @param {import('./spec.js').Property} p @returns {import('../ui/inputs.js').Option[]} */
const optionsOf = (p) => p.enum.map((value) => {
	const [label, help] = [p.labels?.[value] ?? (/^(tcp|udp|icmp)$/.test(value) ? value.toUpperCase() : sentence(value.replaceAll('_', ' ')))].flat();
	return { value, label, help };
});

/** labeled wraps a single control in a Field. @param {ControlProps} props @param {(attributes: Record<string, any>) => any} control @param {string} [note] */
const labeled = ({ property, required, path, form }, control, note) => html`<${Field} label=${property.title} optional=${!required} error=${form.errors[path]} help=${[property.description, note].filter(Boolean).join(' ')}>
	${(attributes) => control({ ...attributes, name: path, placeholder: property.placeholder ?? property.default, ...(property.locked && form.editing && { readonly: true }) })}<//>`;

/** grouped wraps several controls in a fieldset. @param {ControlProps} props @param {any} content @param {string} [style] */
const grouped = ({ property, path, form }, content, style = 'field') => html`<fieldset class=${style} name=${path} tabindex="-1" data-invalid=${!!form.errors[path] || undefined}><legend>${property.title}</legend>${content}
	${(form.errors[path] || property.description) && html`<small class=${form.errors[path] ? 'bad tone' : ''}>${form.errors[path] || property.description}</small>`}</fieldset>`;

/** @param {Record<string, any>} attributes @param {string} text @param {(text: string) => void} onChange */
const textarea = (attributes, text, onChange) => html`<textarea class="input mono" rows="2" spellcheck=${false} autocomplete="off" ...${attributes} value=${text} onInput=${(e) => onChange(e.target.value)}></textarea>`;

/** @type {Record<string, (props: ControlProps) => any>} */
const controls = {
	string(props) {
		const { property: p, value = '', onChange } = props;
		if (p.format === 'date-time') return labeled(props, (a) => html`<${Input} ...${a} type="datetime-local" step="1" value=${value && localTime(value)} onChange=${(text) => onChange(text && new Date(text).toISOString().replace('.000', ''))} />`);
		if (p.widget === 'multiline' || value.includes('\n')) return labeled(props, (a) => textarea(a, value, onChange));
		return labeled(props, (a) => html`<${Input} ...${a} type=${p.writeOnly ? 'password' : 'text'} placeholder=${p.format === 'duration' ? duration(a.placeholder ?? '') : a.placeholder} value=${value} onChange=${onChange} />`);
	},
	number(props) {
		const shown = (/** @type {unknown} */ n) => String(typeof n === 'number' ? n / (props.property.unit ?? 1) : n ?? '');
		return labeled(props, (a) => html`<${Input} ...${a} inputmode="numeric" placeholder=${shown(a.placeholder)} value=${shown(props.value)} onChange=${props.onChange} />`);
	},
	boolean: ({ property, value, onChange }) => html`<${Checkbox} label=${property.title} help=${property.description} checked=${!!value} onChange=${onChange} />`,
	enum(props) {
		const { property: p, required, onChange, form } = props;
		const value = props.value || p.default || '';
		const options = [...(required || p.default ? [] : [{ value: '', label: 'Default' }]), ...optionsOf(p)];
		const locked = p.locked && form.editing;
		const widget = locked ? 'select' : p.widget ?? (p.enum.length > maxRadioButtons ? 'select' : p.labels ? 'choices' : 'segments');
		if (widget === 'select') {
			return labeled(props, ({ placeholder, readonly, ...a }) => html`<${Select} ...${a} disabled=${locked} options=${[...(required && !value ? [{ value: '', label: 'Select…' }] : []), ...options]} value=${value} onChange=${onChange} />`,
				options.find((o) => o.value === value)?.help);
		}
		return grouped(props, widget === 'choices' ? html`<${Choices} options=${options} value=${value} onChange=${onChange} />`
			: html`<div class="row"><${Segments} label=${p.title} options=${options} value=${value} onChange=${onChange} /></div>`);
	},
	set(props) {
		const { property, value = [], onChange } = props;
		const toggle = (/** @type {string} */ item, /** @type {boolean} */ checked) => onChange(checked ? [...value, item] : value.filter((v) => v !== item));
		return grouped(props, html`<div class="row wrap checks">${optionsOf({ labels: property.labels, ...property.items }).map((o) => html`<${Checkbox} label=${o.label} checked=${value.includes(o.value)} onChange=${(checked) => toggle(o.value, checked)} />`)}</div>`);
	},
	lines: (props) => labeled(props, (a) => textarea(a, (props.value ?? []).join('\n'), (text) => props.onChange(text.split('\n'))), 'One per line.'),
	map: (props) => labeled(props, (a) => textarea(a, typeof props.value === 'string' ? props.value : mapText(props.value ?? {}), props.onChange), 'One KEY=VALUE per line.'),
	object: (props) => grouped(props, html`<${Fields} schema=${props.property} values=${props.value ?? {}} onChange=${props.onChange} form=${props.form} prefix="${props.path}." />`, 'group stack'),
	rows(props) {
		const { property, value: rows = [], onChange, path, form } = props;
		const noun = property.title.replace(/s$/, '');
		const row = (/** @type {any} */ values, /** @type {number} */ i) => html`<fieldset class="group stack"><legend>${noun} ${i + 1}</legend>
			<${Fields} schema=${property.items} values=${values} onChange=${(next) => onChange(rows.with(i, next))} form=${form} prefix="${path}.${i}." />
			<div class="row">${i > 0 && html`<button type="button" class="btn" onClick=${() => onChange(rows.toSpliced(i - 1, 2, values, rows[i - 1]))}>Move up</button>`}
				<button type="button" class="btn" aria-label="Remove ${noun.toLowerCase()} ${i + 1}" onClick=${() => onChange(rows.toSpliced(i, 1))}><${Icon} name="trash" />Remove</button></div>
		</fieldset>`;
		return grouped(props, html`${rows.map(row)}<div class="row"><button type="button" class="btn" onClick=${() => onChange([...rows, {}])}><${Icon} name="plus" />Add ${noun.toLowerCase()}</button></div>`);
	},
	json: ({ property, value, onChange, path, form }) => html`<${JSONEditor} id="spec-${path}" label="${property.title} (JSON)" rows=${4} allowEmpty schema=${property}
		text=${value instanceof JSONText ? value.text : JSON.stringify(value, null, 2) ?? ''} onChange=${(text) => onChange(new JSONText(text))} />
		${form.errors[path] && html`<small class="bad tone" tabindex="-1" data-invalid>${form.errors[path]}</small>`}`,
};
