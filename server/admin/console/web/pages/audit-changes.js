// The list of configuration changes, and the dialog that reverts one.
import { html, useEffect, useState } from '../lib/html.js';
import { call, path } from '../lib/api.js';
import { clock, command, plain, plural, userName } from '../lib/format.js';
import { href } from '../lib/route.js';
import { Button } from '../ui/actions.js';
import { Card } from '../ui/basics.js';
import { CloseButton, Confirm, Dialog, openDialog, useSubmit, Warnings } from '../ui/dialog.js';
import { ErrorBanner, Loading } from '../ui/page.js';
import { Difference } from './audit-differences.js';
import { resourceOf } from './audit-event.js';

/** The number of objects that the list shows for one change, and that a plan shows. */
const [maxListed, maxPlanned] = [5, 100];

/** The actions of the events that close a plan. They are shown only for a change of owner, whose value has a kind. */
const summaries = ['config.apply', 'audit.revert'];

/** revertAction opens the plan that undoes the change of an event. @param {string} id @returns {import('../ui/actions.js').Action} */
const revertAction = (id) => ({ label: 'Revert', needs: 'audit.revert', run: () => openDialog(Revert, { id }) });

/** Changes shows one card for the events of each change. @param {{events: API.AuditRow[]}} props */
export function Changes({ events }) {
	const together = (/** @type {API.AuditRow} */ a, /** @type {API.AuditRow | undefined} */ b) => a.timestamp === b?.timestamp && a.details.revision === b.details.revision;
	return events.filter((e, i) => !together(e, events[i - 1])).map((last) => {
		const objects = events.filter((e) => together(e, last) && (!summaries.includes(e.action) || 'kind' in Object(e.details.before))).reverse();
		return html`<${Card} key=${last.id} title=${html`<a href=${href('audit', last.id)}>${plain(last.action)}</a>`} aside=${html`<${Button} action=${revertAction(last.id)} />`}>
			<div class="stack pad">
				<p class="muted text">${userName(last.user)} · ${clock(last.timestamp)} · ${last.id}</p>
				${objects.slice(0, maxListed).map((e) => html`<${Difference} name=${e.resource_id ? resourceOf(e) : summaries.includes(e.action) ? 'Owner' : 'Settings'} before=${e.details.before} after=${e.details.after} />`)}
				${objects.length > maxListed && html`<small>And at least ${plural(objects.length - maxListed, 'more object')}. Select Revert to see the whole plan.</small>`}
			</div><//>`;
	});
}

/** Revert shows the node's plan, and then applies exactly that plan. @param {{id: string}} props */
function Revert({ id }) {
	const revert = (/** @type {API.RevertSpec} */ body) => call('POST', path`/v1/audit/rows/${id}/revert`, { body });
	const [plan, setPlan] = useState(/** @type {API.Plan | null} */ (null));
	const { error, submit } = useSubmit();
	useEffect(() => void submit(async () => setPlan(await revert({ dry_run: true }))), []);
	const title = `Revert change ${id}?`;
	if (!plan) return html`<${Dialog} title=${title}>${error ? html`<${ErrorBanner} error=${error} />` : html`<${Loading} />`}<${CloseButton} /><//>`;
	const details = html`${plan.changes.slice(0, maxPlanned).map((c) => html`<${Difference} name=${[c.kind, c.name].filter(Boolean).join(' ')} before=${c.before} after=${c.after} planned />`)}
		${plan.changes.length > maxPlanned && html`<small>To see all changes, add --dry-run to the command.</small>`}<${Warnings} of=${plan.warnings} />`;
	return html`<${Confirm} title=${title} text="This changes ${plural(plan.changes.length, 'object')}, all at once." consequences=${plan.consequences} details=${details} button="Revert change"
		command=${command('mcpraft', 'audit', 'revert', id)} run=${() => revert({ plan: plan.digest })} done="Reverted the change." />`;
}
