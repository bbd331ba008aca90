// The variables of a package, with one masked field for each.
import { html } from '../lib/html.js';
import { plain } from '../lib/format.js';
import { Icon } from '../ui/basics.js';
import { Field, Input } from '../ui/inputs.js';

/**
 * A Variable is one row.
 * @typedef {object} Variable
 * @property {string} [name]
 * @property {string} [value] is empty for a stored variable that retains its value
 * @property {boolean} [added] is set unless the variable is stored
 */

/** @typedef {{row: Variable, number: number, errors: {name?: string, value?: string}, note?: string, onChange: (row: Variable) => void}} RowProps */

/** @param {RowProps} props */
function StoredVariable({ row, errors, onChange }) {
	const input = (/** @type {object} */ attributes) => html`<${Input} ...${attributes} type="password" placeholder="Unchanged"
		value=${row.value ?? ''} onChange=${(value) => onChange({ ...row, value })} />`;
	return html`<${Field} label=${plain(row.name)} error=${errors.name ?? errors.value}>${input}<//>`;
}

/** @param {RowProps} props */
function AddedVariable({ row, number, errors, note, onChange }) {
	const nameInput = (/** @type {object} */ attributes) => html`<${Input} ...${attributes} placeholder="NAME" pattern="[^=]*"
		value=${row.name ?? ''} onChange=${(name) => onChange({ ...row, name })} />`;
	const valueInput = (/** @type {object} */ attributes) => html`<${Input} ...${attributes} type="password"
		value=${row.value ?? ''} onChange=${(value) => onChange({ ...row, value })} />`;
	return html`<${Field} label="Name of variable ${number}" error=${errors.name}>${nameInput}<//>
		<${Field} label="Value of variable ${number}" error=${errors.value} help=${note}>${valueInput}<//>`;
}

/**
 * Variables edits a list of variables. The keys of errors are paths such as variables.0.name.
 * @param {{rows: Variable[], errors: Record<string, string>, help: string, noteOf?: (row: Variable) => any, onChange: (rows: Variable[]) => void}} props
 */
export function Variables({ rows, errors, help, noteOf, onChange }) {
	const line = (/** @type {Variable} */ row, /** @type {number} */ i) => {
		const rowErrors = { name: errors[`variables.${i}.name`], value: errors[`variables.${i}.value`] };
		return html`<div class="variable">
			<${row.added ? AddedVariable : StoredVariable} row=${row} number=${i + 1} errors=${rowErrors} note=${noteOf?.(row)}
				onChange=${(next) => onChange(rows.with(i, next))} />
			<button type="button" class="btn icon" aria-label="Remove variable ${i + 1}" onClick=${() => onChange(rows.toSpliced(i, 1))}><${Icon} name="trash" /></button>
		</div>`;
	};
	return html`<fieldset class="field" name="variables" tabindex="-1" data-invalid=${!!errors.variables || undefined}><legend>Variables</legend>
		${rows.map(line)}
		<div><button type="button" class="btn" onClick=${() => onChange([...rows, { added: true }])}><${Icon} name="plus" />Add variable</button></div>
		<small class=${errors.variables ? 'bad tone' : ''}>${errors.variables ?? help}</small>
	</fieldset>`;
}

/** The property variables of a generated form. @type {import('./spec.js').Property} */
export const variablesProperty = {
	type: 'array',
	title: 'Variables',
	description: 'Enter only the values that change. The cluster seals them, and does not expand ${HOME} in them. A node tries the package before they are saved.',
	missing: 'Add a variable.',
	items: {
		type: 'object',
		required: ['name'],
		properties: { name: { type: 'string' }, value: { type: 'string', writeOnly: true } },
	},
	control: ({ property, value = [], onChange, form }) => html`<${Variables} rows=${value} errors=${form.errors} help=${property.description} onChange=${onChange} />`,
};

/** rowsOf returns the rows of stored variables. It sorts them, because a rotation changes their stored order. @param {string[]} [names] @returns {Variable[]} */
export const rowsOf = (names = []) => names.toSorted().map((name) => ({ name }));

/** namesOf returns the names of variables. @param {Variable[]} [rows] */
export const namesOf = (rows = []) => rows.map((row) => row.name ?? 'NAME');

/**
 * variableChanges returns the variables that get a value, the names of the stored variables that stay, and the names of those that are removed.
 * @param {Variable[]} [stored] @param {Variable[]} [rows]
 */
export function variableChanges(stored = [], rows = []) {
	const storedNames = namesOf(stored);
	const names = namesOf(rows);
	const retains = (/** @type {Variable} */ row) => !row.value && storedNames.includes(row.name);
	return {
		entered: rows.filter((row) => !retains(row)),
		retained: namesOf(rows.filter(retains)),
		removed: storedNames.filter((name) => !names.includes(name)),
	};
}

/** variableField returns the path of the field with a variable's name. @param {Variable[]} rows @param {string} name */
export function variableField(rows, name) {
	const i = rows.findLastIndex((row) => row.name?.trim() === name);
	return i < 0 ? 'variables' : `variables.${i}.name`;
}
