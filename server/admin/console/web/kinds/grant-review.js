// The effect of a grant in one sentence, with the node's warnings, before the grant is saved.
import { html } from '../lib/html.js';
import { changeAccess, onlyUses, partsOf, wholeGrant } from '../lib/access.js';
import { useLoad } from '../lib/data.js';
import { clock, plain, plural, relative, sentence } from '../lib/format.js';
import { coverageOf, describeSubject, parseResource, resourcesText } from '../lib/names.js';
import { withoutLocation } from '../lib/problems.js';
import { Banner } from '../ui/basics.js';
import { Warnings } from '../ui/dialog.js';
import { ErrorBanner } from '../ui/page.js';
import { hasExpired } from '../ui/subject.js';

const conjunction = new Intl.ListFormat('en');

/** period describes the time until a grant expires. @param {string | undefined} expires */
function period(expires) {
	if (!expires) return 'with no time limit';
	const left = (Date.parse(expires) - Date.now()) / 3_600_000;
	const hours = Math.round(left);
	if (hours < 1 || Math.abs(left - hours) > 0.1) return `until ${clock(expires)}`;
	return `for ${hours % 24 ? plural(hours, 'hour') : plural(hours / 24, 'day')}`;
}

/** useOf describes what a role allows at one server. It names the patterns unless the node has counted the tools. @param {API.Role} role @param {string[]} patterns @param {string | undefined} server @param {string} [tools] */
const useOf = (role, patterns, server, tools) => (tools ? `${plain(tools)} of ${server}` : resourcesText(patterns).replace(/^All/, 'all') + (role.resources.join() === '*' ? '' : ` within the role ${role.name}`));

/** effectOf completes a sentence about the holder of a role. @param {API.Role | undefined} role is undefined if the user cannot see it @param {API.HeldRole} held @param {API.ChangedAccess['tools']} [tools] */
function effectOf(role, { role: name, on }, tools) {
	if (!role || !onlyUses(role)) return `has the role ${name} on ${on && !on.includes('*') ? resourcesText(on) : 'everything that it covers'}`;
	if (!on) return role.resources.join() === '*' ? 'can use all servers, including future ones,' : `can use everything in the role ${name}`;
	const serverOf = (/** @type {string} */ pattern) => parseResource(pattern).server;
	const servers = [...new Set(on.map(serverOf))];
	return `can use ${conjunction.format(servers.map((server) => useOf(role, on.filter((p) => serverOf(p) === server), server, tools?.[server])))}`;
}

/** addGrant saves a new grant. The node adds it to the subject's grant of that role, and each part retains its end. @param {API.GrantSpec} spec @param {boolean} [dryRun] */
export const addGrant = (spec, dryRun) => changeAccess({ grants: [spec], add: true, dry_run: dryRun });

/** @param {{draft: import('./spec.js').Draft, roles?: API.Role[], modeWarning: string | false, failed: boolean}} props failed is set if the form already shows an error */
export function GrantReview({ draft: { spec, old }, roles, modeWarning, failed }) {
	const role = roles?.find((r) => r.name === spec.role);
	const trial = useLoad(JSON.stringify(spec), () => (old ? changeAccess({ grants: [wholeGrant({ spec, old })], dry_run: true }) : addGrant(spec, true)));
	const { notes, changes } = trial.data ?? {};
	const existing = old ? old.object.whole : changes?.[0]?.before;
	const others = existing ? partsOf(existing).filter((p) => p.part !== old?.object.part && !hasExpired(p.expires)) : [];
	const describe = (/** @type {API.Grant} */ p) => `${coverageOf(p).replace(/^(All|Everything) /, (word) => word.toLowerCase())} ${period(p.expires)}`;
	if (Date.parse(spec.expires) < Date.now()) return html`<${Banner} tone="warn" title="This grant expired ${relative(spec.expires)}.">Select a duration to renew it.<//>`;
	if (trial.error) return !failed && html`<${ErrorBanner} title="This grant cannot be saved." error=${{ ...trial.error, message: withoutLocation(trial.error) }} />`;
	const details = [
		role && onlyUses(role) && spec.on?.some((p) => parseResource(p).server && !parseResource(p).tool) && "This includes a server's future tools, and its prompts and resources, as far as the role allows.",
		role && onlyUses(role) && spec.on?.some((p) => parseResource(p).tool?.includes('*')) && 'This includes future tools that match a pattern.',
		role?.when && `The role applies only when ${plain(role.when)}.`,
		spec.scopes && `The caller's token needs the scope ${plain(conjunction.format(spec.scopes))}.`,
		others.length > 0 && `This adds to an existing grant on ${conjunction.format(others.map(describe))}${old ? '' : ', which the YAML omits'}.`,
		!old && changes?.length === 0 && 'An existing grant already allows this.',
		role && onlyUses(role) && modeWarning,
	].filter(Boolean);
	return html`${trial.data && html`<${Banner} tone="info" icon="shield" title=${sentence(`${describeSubject(spec.subject).label} ${effectOf(role, spec, old?.object.part ? undefined : trial.data.tools)} ${period(spec.expires)}.`)}>
		${details.map((text) => html`<small class="block">${text}</small>`)}<//>`}<${Warnings} of=${notes} />`;
}
