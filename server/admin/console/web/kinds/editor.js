// The drawer that creates or edits an object, next to the equivalent command and YAML.
import { html, useEffect, useMemo, useRef, useState } from '../lib/html.js';
import { useWriteBlocker } from '../lib/cluster.js';
import { invalidate } from '../lib/data.js';
import { plural, sentence } from '../lib/format.js';
import { toYAML } from '../lib/yaml.js';
import { Banner, Code, Icon } from '../ui/basics.js';
import { closeDialog, Dialog, announce, useSubmit } from '../ui/dialog.js';
import { Field, Input } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';
import { useConfirmations } from './confirmations.js';
import { Fields } from './form.js';
import { toSpec } from './spec.js';

export { loadForm } from './kinds.js';

/**
 * @typedef {object} EditorProps
 * @property {string} kind
 * @property {string} noun
 * @property {string} verb for a new object
 * @property {string | undefined} name
 * @property {Awaited<ReturnType<typeof import('./kinds.js').loadForm>>} form
 * @property {string} [focus] the property to show first
 * @property {import('./spec.js').Proposal} [proposal]
 * @property {() => void} reload opens the form again with the stored object
 */

/** @param {EditorProps} props */
export function Editor({ kind, noun, verb, name: oldName, form: { definition, schema, object, isAdvanced, named }, focus, proposal, reload }) {
	const old = useMemo(() => object && { spec: toSpec(schema, object).spec, revision: object.revision, object }, []);
	const [name, setName] = useState(oldName ?? proposal?.name ?? '');
	const [values, setValues] = useState(old ? toSpec(schema, proposal?.amend?.(object) ?? object, 'form').spec : proposal?.values ?? definition.initial ?? {});
	const [attempts, setAttempts] = useState(0);
	const [tested, setTested] = useState({ report: proposal?.report });
	const testing = useSubmit();
	const blocker = useWriteBlocker();
	const element = useRef(null);

	const { spec, errors: invalid, fields: entered } = toSpec(schema, values);
	if (named && !name.trim()) invalid.name = 'Enter a name.';
	const confirmations = useConfirmations(spec);
	const draft = { name: name.trim(), spec, old, confirmed: confirmations.confirmed };
	const saving = useSubmit({ ...(named && !old && { name: draft.name }), ...entered });
	const errors = attempts ? { ...saving.errors, ...invalid } : {};
	const invalidCount = Object.keys(errors).length;
	const test = definition.test?.(draft);
	const report = testing.error ? html`<${ErrorBanner} title="Cannot test the connection." error=${testing.error} />` : tested.report?.(draft);
	const warning = definition.warning?.(draft);

	useEffect(() => {
		const selector = attempts || confirmations.asked ? '[aria-invalid=true], [data-invalid]' : focus ? `[name="${focus}"]` : ':is(input, textarea, select):not([readonly], :disabled)';
		const target = element.current.querySelector(selector) ?? element.current.querySelector('[role=alert]');
		if (saving.busy || !target) return;
		target.closest('details')?.setAttribute('open', '');
		target.focus();
		target.scrollIntoView({ block: 'center' });
	}, [attempts, saving.errors, saving.busy, confirmations.asked]);
	useEffect(() => void element.current.querySelector('[data-test]')?.scrollIntoView({ block: 'nearest' }), [tested, testing.error]);

	const save = (/** @type {Event} */ e) => {
		e.preventDefault();
		setAttempts(attempts + 1);
		if (Object.keys(invalid).length || saving.busy) return;
		saving.submit(() => confirmations.asking(async () => {
			const result = await definition.save(draft);
			invalidate();
			closeDialog();
			announce(`${sentence(noun)}${named ? ` ${draft.name}` : ''} ${old ? 'saved' : verb === 'Add' ? 'added' : 'created'}.`, result?.notes);
			definition.saved?.(draft, result);
		}));
	};
	const runTest = () => {
		if (!test) return;
		setTested({});
		testing.submit(() => confirmations.asking(async () => setTested({ report: await test() })));
	};
	const fields = (/** @type {boolean} */ advanced) => html`<${Fields} schema=${schema} values=${values} form=${{ errors, editing: !!old }} only=${(key) => isAdvanced(key) === advanced} onChange=${setValues} />`;
	const applyPreset = (/** @type {{name: string, values: any}} */ preset) => {
		if (!name || definition.presets.some((p) => p.name === name)) setName(preset.name);
		setValues(preset.values);
	};
	const cannotSave = `Cannot save the ${noun}.`;
	return html`<${Dialog} style="drawer" title=${old ? `Edit ${noun} ${definition.title?.(object) ?? oldName}`.trim() : `${verb} ${noun}`}>
		<div class="panes">
			<form class="stack" id="editor" ref=${element} onSubmit=${save} noValidate>
				${invalidCount ? html`<${Banner} tone="bad" role="alert" title=${cannotSave}>Fix ${plural(invalidCount, 'field')}.<//>`
					: saving.error && html`<${ErrorBanner} title=${cannotSave} error=${saving.error}>
						${old && saving.error.code === 'precondition_failed' && html`<button type="button" class="link" onClick=${reload}>Reload</button>`}<//>`}
				${confirmations.view}
				${!old && !proposal && definition.presets && html`<fieldset class="field"><legend>Start from a preset</legend><div class="row wrap">
					${definition.presets.map((preset) => html`<button type="button" class="btn" onClick=${() => applyPreset(preset)}>${preset.label}</button>`)}</div></fieldset>`}
				${named && !old && html`<${Field} label="Name" error=${errors.name} help=${definition.nameHelp ?? 'Use lowercase letters, digits and hyphens. You cannot change the name later.'}>
					${(attributes) => html`<${Input} ...${attributes} name="name" value=${name} onChange=${setName} />`}<//>`}
				${fields(false)}
				${test && report && html`<div data-test>${report}</div>`}
				${warning && html`<div class="pinned"><${Banner} tone="warn">${warning}<//></div>`}
				${definition.Review && html`<div class="stack review" role="status">${!Object.keys(invalid).length && html`<${definition.Review} draft=${draft} failed=${!!saving.error || invalidCount > 0} />`}</div>`}
				${definition.advanced && html`<details><summary>Advanced <small>${definition.advanced}</small></summary><div class="stack">${fields(true)}</div></details>`}
			</form>
			<aside><${Equivalent} kind=${kind} definition=${definition} named=${named} draft=${{ ...draft, name: draft.name || 'NAME', spec: toSpec(schema, values, 'preview').spec }} /></aside>
		</div>
		<div class="row foot">
			${test && html`<button type="button" class="btn" disabled=${testing.busy} onClick=${runTest}><${Icon} name="play" />${testing.busy ? 'Testing…' : 'Test connection'}</button>`}
			<button type="button" class="btn end wide" onClick=${closeDialog}>Cancel</button>
			<button class="btn primary" form="editor" onPointerDown=${commitTypedText} disabled=${saving.busy || !!blocker} title=${blocker || undefined}>${old ? 'Save changes' : `${verb} ${noun}`}</button>
		</div>
	<//>`;
}

/** commitTypedText makes a picker accept its text. A tap on a button does not move the focus in every browser. */
const commitTypedText = () => /** @type {HTMLElement} */ (document.querySelector('.picker input:focus'))?.blur();

/** @param {{kind: string, definition: import('./spec.js').Definition, named: boolean, draft: import('./spec.js').Draft}} props */
function Equivalent({ kind, definition, named, draft }) {
	const documents = definition.documents?.(draft) ?? [{ kind, name: named ? draft.name : undefined, spec: draft.spec }];
	const command = definition.command(draft);
	return html`<div class="stack">
		<div><h3>Equivalent configuration</h3><small>Updates as you edit the form. Secrets are never shown.</small></div>
		<div class="field"><span>CLI</span>${command ? html`<${Code} text=${command} />` : html`<small>No changes yet.</small>`}</div>
		<div class="field"><span>YAML</span>${typeof documents === 'string' ? html`<small>${documents}</small>`
			: html`<${Code} label="YAML" text=${toYAML(...documents)} /><small>Apply it with <code>mcpraft apply -f FILE</code>.</small>`}</div>
	</div>`;
}
