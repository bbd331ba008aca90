// Forms for tool arguments and elicitations. The schemas are untrusted, so all sizes are limited. A value
// without a matching control is edited as JSON.
import { html, useEffect, useRef, useState } from '../lib/html.js';
import { numberOf } from '../lib/exact.js';
import { number, plain, plural } from '../lib/format.js';
import { read } from '../lib/json.js';
import { childPointer, display, equal, InvalidInput, isNumber, Schema, unescapePointer } from '../lib/schema.js';
import { Icon } from './basics.js';
import { Checkbox, Input, Select } from './inputs.js';
import { JSONEditor } from './json-editor.js';

const maxDepth = 4; // of objects and arrays
const maxShown = 100; // properties of one object, or items of one array
const maxFields = 300; // in one form
const maxChoices = 500;
const maxCheckboxes = 50;

/** @typedef {import('../lib/schema.js').Violation} Violation */
/** @typedef {{of: Schema, value: any, onChange: (value: any) => void, required?: boolean}} Value */
/** @typedef {Value & {pointer: string, depth: number, form: {id: string, errors: Violation[], fields: number}}} Node */
/** @typedef {Value & {attributes: Record<string, any>}} Control */

/** serverText returns a string from a server, or '' if the value has another type. @param {unknown} value */
export const serverText = (value) => (typeof value === 'string' ? plain(value) : '');

/** fieldID returns the ID of a field, which cannot contain whitespace. @param {string} form @param {string} pointer */
const fieldID = (form, pointer) => form + pointer.replace(/[\s%]/g, encodeURIComponent);

/** withProperty returns a copy of an object. An undefined value removes the property. @param {any} object @param {string} name @param {unknown} value */
function withProperty(object, name, value) {
	const { [name]: _, ...others } = object ?? {};
	return value === undefined ? others : { ...object, [name]: value };
}

/** SchemaForm edits an object, and shows each error at its field. @param {{id: string, schema: any, value: any, onChange: (value: any) => void, errors: Violation[]}} props */
export function SchemaForm({ id, schema, value, onChange, errors }) {
	const of = new Schema(schema); // resets the step limit
	return html`<${Properties} of=${of} value=${value} onChange=${onChange} pointer="" depth=${1} form=${{ errors, id, fields: 0 }} /><${ErrorSummary} errors=${errors} id=${id} />`;
}

/** @param {Node} props */
function Properties({ of, value, onChange, pointer, depth, form }) {
	const latest = useRef(value);
	latest.current = value;
	const shown = of.names.slice(0, Math.max(0, Math.min(maxShown, maxFields - form.fields)));
	form.fields += shown.length;
	return html`${shown.map((name) => html`<${Property} key=${name} name=${name} of=${of.property(name)} required=${of.requires(name)} pointer=${childPointer(pointer, name)} depth=${depth} form=${form}
			value=${value && Object.hasOwn(value, name) ? value[name] : undefined} onChange=${(v) => onChange((latest.current = withProperty(latest.current, name, v)))} />`)}
		${of.names.length > shown.length && html`<small>${plural(of.names.length - shown.length, 'more field is', 'more fields are')} not shown. Select Edit as JSON to set them.</small>`}`;
}

/** Property shows one value with its label, help text and errors. @param {Node & {name: string}} props */
function Property({ name, of, required, value, onChange, pointer, depth, form }) {
	const id = fieldID(form.id, pointer);
	const title = serverText(of.raw.title) || plain(name);
	const kind = depth > maxDepth && ['object', 'array'].includes(of.kind) ? 'json' : of.kind;
	const errors = kind === 'json' && value instanceof InvalidInput ? [] : form.errors.filter((e) => e.pointer === pointer); // the editor shows syntax errors
	const text = [serverText(of.raw.description), constraintsOf(of, kind, required)].filter(Boolean).join(' · ');
	const help = (text || errors.length > 0) && html`<small id="${id}-help">${text}${errors.map((e) => html`<span class="block bad tone">${title} ${plain(e.text)}</span>`)}</small>`;
	const attributes = { id, 'aria-describedby': help ? `${id}-help` : undefined, 'aria-invalid': errors.length > 0 };
	if (kind === 'object' || kind === 'array') {
		return html`<fieldset class="group stack" id=${id} tabindex="-1"><legend>${title}</legend>${help}
			${value === undefined ? html`<${FormButton} icon="plus" onClick=${() => onChange(of.initial() ?? {})}>Add ${title}<//>`
				: html`<${kind === 'object' ? Properties : Items} of=${of} value=${value} onChange=${onChange} pointer=${pointer} depth=${depth + 1} form=${form} title=${title} />
					${!required && html`<${FormButton} icon="close" onClick=${() => onChange(undefined)}>Omit ${title}<//>`}`}
		</fieldset>`;
	}
	if (kind === 'json') return html`<div class="field"><${JSONValue} id=${id} label=${title} value=${value} onChange=${onChange} />${help}</div>`;
	if (kind === 'boolean' && required) {
		return html`<div class="field"><label class="check"><input type="checkbox" ...${attributes} checked=${value === true} onChange=${(e) => onChange(e.target.checked)} />${title}</label>${help}</div>`;
	}
	const View = { choice: EnumInput, boolean: BooleanInput, integer: NumberInput, number: NumberInput, string: StringInput }[kind];
	return html`<div class="field"><label for=${id}>${title}</label><${View} of=${of} value=${value} onChange=${onChange} required=${required} attributes=${attributes} />${help}</div>`;
}

/** @param {{icon: string, onClick: () => void, children: any}} props */
const FormButton = ({ icon, onClick, children }) => html`<div><button type="button" class="btn" onClick=${onClick}><${Icon} name=${icon} /><span class="cut">${children}</span></button></div>`;

/** constraintsOf describes the allowed values. @param {Schema} of @param {string} kind @param {boolean} required */
function constraintsOf({ raw }, kind, required) {
	const [low, high] = [raw.minimum, raw.maximum].map((n) => (isNumber(n) ? n : undefined));
	return [
		{ integer: 'integer', number: 'number', json: 'JSON' }[kind],
		low !== undefined && high !== undefined ? `${low} to ${high}` : low !== undefined ? `at least ${low}` : high !== undefined && `at most ${high}`,
		typeof raw.exclusiveMinimum === 'number' && `greater than ${raw.exclusiveMinimum}`,
		typeof raw.exclusiveMaximum === 'number' && `less than ${raw.exclusiveMaximum}`,
		kind === 'string' && typeof raw.maxLength === 'number' && `at most ${number(raw.maxLength)} characters`,
		kind === 'string' && serverText(raw.format),
		kind === 'string' && typeof raw.pattern === 'string' && `matches ${plain(raw.pattern.slice(0, 200))}`,
		!required && 'optional',
	].filter(Boolean).join(', ').replace(/^[a-z]+(?=[ ,]|$)/, (word) => word[0].toUpperCase() + word.slice(1));
}

/** @param {{value: any, title: string}} choice */
const choiceLabel = (choice) => serverText(choice.title) || plain(display(choice.value));

/** @param {Control} props */
function EnumInput({ of, value, onChange, required, attributes }) {
	const choices = of.choices.slice(0, maxChoices);
	const options = [{ value: '-1', label: required ? 'Select…' : 'Not set' }, ...choices.map((c, i) => ({ value: String(i), label: choiceLabel(c) }))];
	return html`<${Select} ...${attributes} options=${options} value=${String(choices.findIndex((c) => equal(c.value, value)))} onChange=${(i) => onChange(choices[i]?.value)} />
		${of.choices.length > maxChoices && html`<small>Select Edit as JSON to use one of the other ${number(of.choices.length - maxChoices)} values.</small>`}`;
}

/** @param {Control} props */
const BooleanInput = ({ value, onChange, attributes }) => html`<${Select} ...${attributes} value=${typeof value === 'boolean' ? String(value) : ''} onChange=${(text) => onChange(text ? text === 'true' : undefined)}
	options=${[{ value: '', label: 'Not set' }, { value: 'true', label: 'Yes' }, { value: 'false', label: 'No' }]} />`;

/** NumberInput retains the typed text, such as 1.50, while it represents the value. @param {Control} props */
function NumberInput({ value, onChange, attributes }) {
	const [typed, setTyped] = useState('');
	const shown = value instanceof InvalidInput ? value.text : equal(parseNumber(typed), value) ? typed : value === undefined ? '' : display(value);
	return html`<${Input} ...${attributes} inputmode="decimal" value=${shown} onChange=${(text) => (setTyped(text), onChange(parseNumber(text)))} />`;
}

/** @param {string} typed */
function parseNumber(typed) {
	const text = typed.trim();
	if (!text) return undefined;
	return /^-?\d+(\.\d+)?([eE][+-]?\d+)?$/.test(text) && Number.isFinite(Number(text)) ? numberOf(text) : new InvalidInput(typed, 'must be a number');
}

/** @param {Control} props */
function StringInput({ of: { raw }, value, onChange, required, attributes }) {
	const set = (/** @type {string} */ text) => onChange(text === '' && !required ? undefined : text);
	const shown = typeof value === 'string' ? value : value === undefined || value === null ? '' : display(value);
	return raw.format || raw.pattern || raw.maxLength <= 100
		? html`<${Input} ...${attributes} type=${raw.format === 'uri' ? 'url' : ['email', 'date'].includes(raw.format) ? raw.format : 'text'} value=${shown} onChange=${set} />`
		: html`<textarea class="input" ...${attributes} rows="1" value=${shown} onInput=${(e) => set(e.target.value)}></textarea>`;
}

/** Items edits an array. A short enumeration becomes checkboxes. @param {Node & {title: string}} props */
function Items({ of: { items }, value, onChange, pointer, depth, form, title }) {
	const list = Array.isArray(value) ? value : [];
	const { choices } = items;
	if (choices && choices.length <= maxCheckboxes) {
		const has = (/** @type {{value: any}} */ c) => list.some((v) => equal(v, c.value));
		return html`<div class="row wrap checks">${choices.map((c) => html`<${Checkbox} label=${choiceLabel(c)} checked=${has(c)}
			onChange=${(checked) => onChange(choices.filter((other) => (other === c ? checked : has(other))).map((other) => other.value))} />`)}</div>`;
	}
	return html`${list.slice(0, maxShown).map((item, i) => html`<div class="row entry">
			<div class="grow"><${Property} name="${title} ${i + 1}" of=${untitled(items)} required value=${item} pointer=${childPointer(pointer, i)} depth=${depth} form=${form} onChange=${(v) => onChange(list.with(i, v ?? null))} /></div>
			<button type="button" class="btn icon" aria-label="Remove ${title} ${i + 1}" onClick=${() => onChange(list.toSpliced(i, 1))}><${Icon} name="trash" /></button>
		</div>`)}
		${list.length > maxShown && html`<small>${plural(list.length - maxShown, 'more item is', 'more items are')} not shown. Select Edit as JSON to see them.</small>`}
		<${FormButton} icon="plus" onClick=${() => onChange([...list, items.initial() ?? (items.kind === 'string' ? '' : null)])}>Add to ${title}<//>`;
}

/** untitled removes a schema's title, so that items are labeled by number. @param {Schema} of */
function untitled(of) {
	const { title: _, ...raw } = of.raw;
	return 'title' in of.raw ? of.part(raw) : of;
}

/** @param {{id: string, label: string, value: any, onChange: (value: any) => void}} props */
function JSONValue({ id, label, value, onChange }) {
	const [typed, setTyped] = useState(() => (value instanceof InvalidInput ? value.text : JSON.stringify(value, null, 2) ?? ''));
	return html`<${JSONEditor} id=${id} label=${label} rows=${3} text=${typed} allowEmpty onChange=${(text) => {
		setTyped(text);
		const { value, mark } = read(text);
		onChange(!text.trim() ? undefined : mark ? new InvalidInput(text, `is not valid JSON: ${mark.text}`) : value);
	}} />`;
}

/** ErrorSummary takes the focus, and links to the invalid fields. @param {{errors: Violation[], id: string}} props */
function ErrorSummary({ errors, id }) {
	const box = useRef(null);
	useEffect(() => box.current?.focus(), [errors.length > 0]);
	return errors.length > 0 && html`<div class="banner bad" role="alert" tabindex="-1" ref=${box}><${Icon} name="bad" /><div class="grow"><b>${plural(errors.length, 'value is', 'values are')} invalid.</b>
		<ul>${errors.map((e) => html`<li><button type="button" class="link" onClick=${() => document.getElementById(fieldID(id, e.pointer))?.focus()}>${plain(unescapePointer(e.pointer.slice(1))) || 'The input'}</button> ${plain(e.text)}</li>`)}</ul></div></div>`;
}
