// Buttons and menus. Both hide the actions that the user lacks, and disable changes during an outage.
import { html, useId, useRef, useState } from '../lib/html.js';
import { can } from '../lib/api.js';
import { useWriteBlocker } from '../lib/cluster.js';
import { plain } from '../lib/format.js';
import { copyText, Icon } from './basics.js';
import { toast } from './dialog.js';

/**
 * @typedef {object} Action
 * @property {string} label starts with a verb
 * @property {string} [icon]
 * @property {string} [needs] the operation that the user must be allowed to use
 * @property {boolean} [readOnly] the action changes nothing, so it works without a leader
 * @property {boolean} [danger]
 * @property {string} [href] a link, instead of run
 * @property {() => unknown} [run]
 */

/** @param {Action | false | undefined | null | ''} action @returns {action is Action} */
const allowed = (action) => !!action && (!action.needs || can(action.needs));

/** copyAction returns an action that copies text. @param {string} what such as endpoint @param {string} text @returns {Action} */
export const copyAction = (what, text) => ({ label: `Copy ${what}`, icon: 'copy', readOnly: true, run: async () => (await copyText(text)) && toast(`Copied the ${what}.`) });

/** @param {{action: Action, style: string, before?: () => void}} props */
function Control({ action, style, before }) {
	const blocker = useWriteBlocker();
	const content = html`${action.icon && html`<${Icon} name=${action.icon} />`}${action.label}`;
	if (action.href) return html`<a class=${style} href=${action.href} onClick=${before}>${content}</a>`;
	const reason = action.readOnly ? '' : blocker;
	return html`<button type="button" class=${style} disabled=${!!reason} title=${reason || undefined} onClick=${() => (before?.(), action.run())}>${content}</button>`;
}

/** Button shows one action. @param {{action: Action | false, style?: string}} props style is a class such as primary */
export const Button = ({ action, style = '' }) => allowed(action) && html`<${Control} action=${action} style="btn ${style}" />`;

/**
 * Menu holds the actions for one object. Put a destructive action last.
 * @param {{name: string, actions: (Action | false | undefined | null | '')[], children?: any}} props children replace the default icon
 */
export function Menu({ name, actions, children }) {
	const id = useId();
	const ref = useRef(null);
	const [open, setOpen] = useState(false); // a long list renders only the menu that is open
	const shown = actions.filter(allowed);
	if (!shown.length) return null;
	const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
		const step = open && { ArrowDown: 1, ArrowUp: -1 }[e.key];
		if (!step) return;
		e.preventDefault();
		const items = [...ref.current.querySelectorAll('.item:not(:disabled)')];
		items.at((items.indexOf(document.activeElement) + step) % items.length)?.focus();
	};
	return html`<button type="button" class=${children ? 'item' : 'btn icon'} aria-label=${children ? undefined : `Actions for ${plain(name)}`} popovertarget=${id} onKeyDown=${onKeyDown}>${children ?? html`<${Icon} name="more" />`}</button>
		<div class="menu" id=${id} popover="auto" ref=${ref} onBeforeToggle=${(e) => setOpen(e.newState === 'open')} onKeyDown=${onKeyDown}>${open && shown.map((action, i) =>
			html`${action.danger && i > 0 && html`<hr />`}<${Control} action=${action} style="item ${action.danger ? 'bad' : ''}" before=${() => ref.current.hidePopover()} />`)}</div>`;
}
