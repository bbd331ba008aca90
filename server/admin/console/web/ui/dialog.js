// Modal dialogs and toasts. One host renders them, so that they outlive the row or menu that opened them.
import { html, useEffect, useId, useLayoutEffect, useMemo, useRef, useState } from '../lib/html.js';
import { abandonTrials, trialProgress } from '../lib/api.js';
import { apiText, useWriteBlocker } from '../lib/cluster.js';
import { invalidate } from '../lib/data.js';
import { plain } from '../lib/format.js';
import { fieldErrors, isEmpty } from '../lib/problems.js';
import { store, useStore } from '../lib/store.js';
import { Banner, Code, Icon } from './basics.js';
import { Consequences, sendChange, usePreview } from './consequences.js';
import { Field, Input, Select } from './inputs.js';
import { ErrorBanner, ErrorBoundary } from './page.js';

const current = store(null);
const message = store({ text: '' });
let opened = 0;

/** The element that had the focus before the first of a series of dialogs. @type {Element | null} */
let opener = null;

/** openDialog shows a component that renders a Dialog. It replaces the current dialog. @param {Function} View @param {object} [props] */
export function openDialog(View, props) {
	if (!document.querySelector('dialog')) opener = document.activeElement;
	current.set({ View, props, key: ++opened, hash: location.hash });
}

/** closeDialog closes the current dialog, and cancels its change if that waits for a trial. */
export function closeDialog() {
	if (current.get()) abandonTrials();
	current.set(null);
}

// Back and Forward close a dialog, because it belongs to the page that opened it.
addEventListener('hashchange', () => current.get()?.hash !== location.hash && closeDialog());

/** toast reports a success. @param {string} text */
export const toast = (text) => message.set({ text });

/** Overlays renders the current dialog and toast. */
export function Overlays() {
	const dialog = useStore(current);
	const shown = useStore(message);
	const progress = useStore(trialProgress);
	useEffect(() => {
		const timer = shown.text && setTimeout(() => toast(''), 5000);
		return () => clearTimeout(timer);
	}, [shown]);
	useEffect(() => closeDialog, []); // a dialog can hold a secret, which must not outlast a sign-out
	return html`${dialog && html`<${ErrorBoundary} key=${dialog.key}><${dialog.View} ...${dialog.props} /><//>`}
		<div role="status">${shown.text ? html`<div class="card toast row pad"><${Icon} name="ok" style="ok tone" />${plain(shown.text)}</div>`
			: progress && !dialog && html`<div class="card toast row pad"><${Icon} name="clock" />${plain(progress)}</div>`}</div>`;
}

/** Trial shows the progress of the trial for which the dialog's change waits. */
function Trial() {
	const progress = useStore(trialProgress);
	const ref = useRef(null);
	useEffect(() => ref.current?.scrollIntoView({ block: 'nearest' }), [!progress]);
	return progress && html`<div class="trial" ref=${ref}><${Banner} icon="clock" role="status" title="A node is trying the server.">${plain(progress)}<//></div>`;
}

/** Dialog is a modal window. The style drawer needs a body and a footer as children. @param {{title: string, style?: '' | 'medium' | 'large' | 'drawer', children: any}} props */
export function Dialog({ title, style = '', children }) {
	const ref = useRef(null);
	const id = useId();
	const own = useRef(current.get());
	const onClose = () => current.get() === own.current && closeDialog(); // the event is late, so another dialog can be open
	useLayoutEffect(() => {
		ref.current.showModal();
		return () => queueMicrotask(() => { // after rendering, which can remove the opener with its row
			const target = opener instanceof HTMLElement && opener !== document.body && opener.checkVisibility() ? opener : document.getElementById('content');
			if (!current.get()) target?.focus({ preventScroll: true });
		});
	}, []);
	const heading = html`<h2 class="grow" id=${id}>${plain(title)}</h2>`;
	return html`<dialog ref=${ref} class=${style} aria-labelledby=${id} onClose=${onClose}>${style === 'drawer'
		? html`<div class="row wrap">${heading}<button type="button" class="btn icon" aria-label="Close" onClick=${closeDialog}><${Icon} name="close" /></button><${Trial} /></div>${children}`
		: html`<div class="stack pad">${heading}<${Trial} />${children}</div>`}</dialog>`;
}

/** CloseButton is the last row of a dialog that changes nothing. @param {{label?: string, children?: any}} props */
export const CloseButton = ({ label = 'Close', children }) => html`<div class="row wrap"><button type="button" class="btn end" onClick=${closeDialog}>${label}</button>${children}</div>`;

/** Warnings shows the warnings in a response. @param {{of: (string | undefined)[] | undefined}} props */
export const Warnings = ({ of }) => (of ?? []).filter(Boolean).map((text) => html`<${Banner} tone="warn" title="Warning:">${apiText(text.replace(/^warning: /, ''))}<//>`);

/** announce reports a change. Warnings open a dialog, because a toast disappears. @param {string} done @param {string[] | undefined} warnings */
export function announce(done, warnings) {
	if (!warnings?.length) return toast(done);
	openDialog(() => html`<${Dialog} title=${done} style="medium"><${Warnings} of=${warnings} /><${CloseButton} /><//>`);
}

/**
 * useSubmit tracks one asynchronous operation at a time, and records its error. An error that refers to fields
 * is in errors instead, and the first of those fields gets the focus.
 * @param {Record<string, unknown>} [fields] see fieldErrors
 */
export function useSubmit(fields = {}) {
	const [state, set] = useState({ busy: false, error: null });
	const errors = useMemo(() => fieldErrors(state.error, fields), [state.error]);
	useEffect(() => void (isEmpty(errors) || /** @type {HTMLElement} */ ((document.querySelector('dialog') ?? document).querySelector('[aria-invalid=true]'))?.focus()), [errors]);
	const submit = async (/** @type {() => unknown} */ run) => {
		set({ busy: true, error: null });
		try {
			await run();
			set({ busy: false, error: null });
		} catch (error) {
			set({ busy: false, error });
		}
	};
	return { busy: state.busy, error: isEmpty(errors) ? state.error : null, errors, submit };
}

/**
 * A Confirmation describes a change. The functions receive the values of the fields.
 * @typedef {object} Confirmation
 * @property {string} title such as "Remove server wiki?"
 * @property {any} [text] explains the action; the node states the consequences of a request
 * @property {any} [details] follows the text
 * @property {string} button such as "Remove server"
 * @property {boolean} [danger]
 * @property {string} [typeName] text that the user must type
 * @property {{name: string, label: string, value?: string, help?: string, placeholder?: string, optional?: boolean, options?: import('./inputs.js').Option[]}[]} [fields]
 * @property {string | ((values: Record<string, string>) => string)} [command] the equivalent command
 * @property {import('./consequences.js').ChangeRequest} [request] a change to the configuration, which the dialog previews and then sends
 * @property {API.Consequence[]} [consequences] of a plan that the caller has loaded
 * @property {(values: Record<string, string>) => Promise<any>} [run] replaces the sending of request, and can open another dialog; the node's warnings in its result are shown
 * @property {string | ((result: any) => string)} done the toast, which a function derives from the result of run
 */

/** confirm opens a dialog that makes a change, and then reloads the page's data. @param {Confirmation} change */
export const confirm = (change) => openDialog(Confirm, change);

/** Confirm is the dialog of confirm. @param {Confirmation} props */
export function Confirm({ title, text, details, button, danger, typeName, fields = [], command, request, consequences, run = () => sendChange(request), done }) {
	const [values, setValues] = useState(() => Object.fromEntries(fields.map((f) => [f.name, f.value ?? f.options?.[0].value ?? ''])));
	const [typed, setTyped] = useState('');
	const { busy, error, errors, submit } = useSubmit(values);
	const blocker = useWriteBlocker();
	const outlook = { consequences, ...usePreview(request) };
	const isDangerous = danger || outlook.consequences?.some((consequence) => consequence.irreversible);
	const isMistyped = !!typeName && typed !== typeName;
	const isDisabled = busy || !!blocker || isMistyped || !!outlook.loading || !!outlook.rejection;
	const onSubmit = (/** @type {Event} */ e) => {
		e.preventDefault();
		const self = current.get();
		submit(async () => {
			const result = await run(values).finally(invalidate);
			const isLast = current.get() === self;
			if (isLast) closeDialog();
			announce(typeof done === 'string' ? done : done(result), isLast ? [result?.warnings, result?.notes, result?.note].flat().filter(Boolean) : []);
		});
	};
	return html`<${Dialog} title=${title}><form class="stack" onSubmit=${onSubmit}>
		${text && html`<p>${text}</p>`}
		<${Consequences} of=${outlook} />
		${details}
		${fields.map((f) => html`<${Field} label=${f.label} help=${f.help} error=${errors[f.name]} optional=${f.optional}>${(attributes) => html`<${f.options ? Select : Input} ...${attributes} options=${f.options}
			required=${!f.optional} placeholder=${f.placeholder} value=${values[f.name]} onChange=${(value) => setValues({ ...values, [f.name]: value })} />`}<//>`)}
		${typeName && !outlook.rejection && html`<label class="field"><span>Type <b>${plain(typeName)}</b> to confirm</span><${Input} value=${typed} onChange=${setTyped} /></label>`}
		${command && html`<${Code} text=${typeof command === 'string' ? command : command(values)} />`}
		${error && html`<${ErrorBanner} error=${error} />`}
		<${CloseButton} label="Cancel"><button class="btn ${isDangerous ? 'danger' : 'primary'}" title=${blocker} disabled=${isDisabled}>${button}</button><//>
	</form><//>`;
}
