// Form controls.
import { html, useId } from '../lib/html.js';
import { number } from '../lib/format.js';
import { Icon } from './basics.js';

/** @typedef {{value: string, label: string, help?: string, count?: number}} Option */

/**
 * Field adds a label, help text and an error to a control. Its child is a function that receives the control's attributes.
 * @param {{label: string, help?: any, error?: string, optional?: boolean, children: (attributes: Record<string, any>) => any}} props
 */
export function Field({ label, help, error, optional, children }) {
	const id = useId();
	return html`<div class="field"><label for=${id}>${label}${optional && html` <span class="muted">(optional)</span>`}</label>
		${children({ id, 'aria-invalid': !!error, 'aria-describedby': error || help ? `${id}-help` : undefined })}
		${(error || help) && html`<small id="${id}-help" class=${error ? 'bad tone text' : ''}>${error || help}</small>`}</div>`;
}

/** Input is a text input. Other properties become its attributes. @param {{onChange?: (value: string) => void, [attribute: string]: any}} props */
export const Input = ({ onChange, ...attributes }) => html`<input class="input" autocomplete="off" spellcheck=${false} ...${attributes} onInput=${(e) => onChange?.(e.target.value)} />`;

/** Select is a drop-down list. @param {{options: Option[], onChange?: (value: string) => void, [attribute: string]: any}} props */
export const Select = ({ options, onChange, ...attributes }) => html`<span class="select">
	<select class="input" ...${attributes} onChange=${(e) => onChange?.(e.target.value)}>${options.map((o) => html`<option value=${o.value}>${o.label}</option>`)}</select><${Icon} name="down" style="muted" />
</span>`;

/** Segments is a compact radio group. @param {{label: string, options: Option[], value: string, onChange: (value: string) => void}} props */
export function Segments({ label, options, value, onChange }) {
	const name = useId();
	return html`<div class="seg" role="radiogroup" aria-label=${label}>${options.map((o) => html`<label>
		<input type="radio" name=${name} checked=${o.value === value} onChange=${() => onChange(o.value)} />${o.label}${o.count !== undefined && html` <small>${number(o.count)}</small>`}</label>`)}</div>`;
}

/** Choices is a radio group whose options have help text. @param {{options: Option[], value: string, onChange: (value: string) => void}} props */
export function Choices({ options, value, onChange }) {
	const name = useId();
	return options.map((o) => html`<label class="choice"><input type="radio" name=${name} checked=${o.value === value} onChange=${() => onChange(o.value)} /><span>${o.label}${o.help && html`<small>${o.help}</small>`}</span></label>`);
}

/** @param {{label: string, help?: string, checked: boolean, onChange: (checked: boolean) => void}} props */
export const Checkbox = ({ label, help, checked, onChange }) => html`<label class="check"><input type="checkbox" checked=${checked} onChange=${(e) => onChange(e.target.checked)} /><span>${label}${help && html`<small>${help}</small>`}</span></label>`;

/** FilterBox is the search field above a list. @param {{label: string, value: string, onChange: (value: string) => void}} props */
export const FilterBox = ({ label, value, onChange }) => html`<label class="filter"><${Icon} name="search" /><${Input} type="search" placeholder=${label} aria-label=${label} value=${value} onChange=${onChange} /></label>`;
