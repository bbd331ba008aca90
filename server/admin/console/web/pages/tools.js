// The Tools page: all tools, and the rules that hide tools.
import { html } from '../lib/html.js';
import { can } from '../lib/api.js';
import { useAll, useData } from '../lib/data.js';
import { command, number, plain, plural, summary } from '../lib/format.js';
import { href } from '../lib/route.js';
import { trafficColumns, useTraffic } from '../lib/traffic.js';
import { approvalAction, createAction, grantAction, Owner, ownerOf } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Badge, Banner, Card } from '../ui/basics.js';
import { sendChange } from '../ui/consequences.js';
import { confirm } from '../ui/dialog.js';
import { Empty, Loaded, Page, Tabs } from '../ui/page.js';
import { RangePicker, useRange } from '../ui/plot.js';
import { List, Table } from '../ui/table.js';
import { VerdictBadge } from '../ui/verdict.js';

/** @typedef {import('../ui/actions.js').Action} Action */

/** @param {string} pattern @param {boolean} hidden */
const hidingRequest = (pattern, hidden) => ({ method: 'POST', route: '/v1/tools/hidden', body: { tools: [pattern], show: !hidden } });

/** setHidden returns the node's count of the matching tools, and a warning if there are none. @param {string} pattern @param {boolean} hidden */
async function setHidden(pattern, hidden) {
	const { tools, unmatched } = await sendChange(hidingRequest(pattern, hidden));
	return { tools, note: unmatched && `no listed tool matches ${pattern}. The rule applies to tools that appear later; to undo it, open Hiding rules.` };
}

/** @param {string} pattern @param {boolean} hidden the current state @returns {Action} */
const toggleAction = (pattern, hidden) => ({ label: hidden ? 'Unhide' : 'Hide from clients', icon: hidden ? 'ok' : 'off', needs: 'tools.hide', run: () => confirm({
	title: `${hidden ? 'Unhide' : 'Hide'} ${pattern}?`, button: hidden ? 'Unhide' : 'Hide', request: hidingRequest(pattern, !hidden),
	command: command('mcpraft', 'tools', hidden ? 'unhide' : 'hide', pattern), run: () => setHidden(pattern, !hidden), done: (r) => `${plural(r.tools, 'tool')} ${hidden ? 'unhidden' : 'hidden'}.`,
}) });

/** @type {Action} */
const hideAction = { label: 'Hide tools', icon: 'off', needs: 'tools.hide', run: () => confirm({
	title: 'Hide tools', text: 'The rule also applies to tools that appear later.', button: 'Hide tools', fields: [{ name: 'pattern', label: 'Pattern', placeholder: 'crm__delete_*' }],
	command: ({ pattern }) => command('mcpraft', 'tools', 'hide', pattern || 'PATTERN'), run: ({ pattern }) => setHidden(pattern, true), done: (r) => `${plural(r.tools, 'tool')} hidden.`,
}) };

/** @param {{of: API.Tool}} props */
const Badges = ({ of: t }) => html`${!t.verdict.listed && t.verdict.state !== 'held' && html`<${VerdictBadge} of=${t.verdict} />`}
	${t.unapproved && html`<a href="${href('servers', t.server)}?${new URLSearchParams({ tab: 'tools', review: t.own })}"><${Badge} tone="warn">Needs review<//></a>`}`;

/** toolTable returns the properties of a table of tools. @param {Map<string, API.UseNumbers> | undefined} traffic @param {'name' | 'own'} nameField @param {boolean} runs whether the console can call the tools */
export const toolTable = (traffic, nameField, runs = true) => ({
	label: 'Tools',
	id: (/** @type {API.Tool} */ t) => t[nameField],
	actions: (/** @type {API.Tool} */ t) => [
		runs && t.verdict.callable && { label: 'Run tool', icon: 'play', href: href('servers', t.server, t.own) },
		...(t.own.includes('*') ? [] : [grantAction({ on: [`tool/${t.server}/${t.own}`] }), approvalAction(t)]), // a pattern cannot escape *
		{ label: 'Check access', icon: 'user', needs: 'access.explain', href: `#/access/check?on=${encodeURIComponent(t.name)}` },
		toggleAction(t.name, !!t.hidden),
	],
	columns: [
		{ title: 'Tool', style: 'text fill', sort: (t) => t[nameField], cell: (/** @type {API.Tool} */ t) => html`<div>
				${!runs || !t.verdict.callable ? html`<code>${plain(t[nameField])}</code>` : html`<a href=${href('servers', t.server, t.own)}><code>${plain(t[nameField])}</code></a>`}</div>
			<${Badges} of=${t} />
			<small class="clamp" title=${summary(t.description)}>${summary(t.description || t.title)}</small>` },
		nameField === 'name' && { title: 'Server', style: 'wide', sort: (t) => t.server, cell: (t) => html`<a href=${href('servers', t.server)}>${t.server}</a>` },
		...(traffic ? trafficColumns((t) => traffic.get(`${t.server}__${t.own}`)) : []),
		{ title: 'Tokens', style: 'num extra', sort: (t) => t.tokens, cell: (t) => number(t.tokens) },
	],
});

const groups = [
	{ value: 'visible', label: 'Visible', has: (t) => t.verdict.listed },
	{ value: 'hidden', label: 'Hidden', has: (t) => !t.verdict.listed && t.verdict.state !== 'held' },
	{ value: 'review', label: 'Tools to review', has: (t) => !!t.unapproved },
];

/** ToolList is a filtered list of all tools, or of the tools of one server. @param {{of: import('../lib/data.js').Data<any>, server?: string, runs?: boolean, empty: any}} props */
export const ToolList = ({ of, server, runs, empty }) => html`<${List} ...${toolTable(useTraffic('tools', useRange()), server ? 'own' : 'name', runs)} of=${of} noun="tool" groups=${groups} empty=${empty}
	toolbar=${can('metrics.show') && html`<div class="row end wide"><${RangePicker} /></div>`}
	filterLabel="Filter by name or description" text=${(t) => `${t.name} ${t.title ?? ''} ${t.description ?? ''} ${t.verdict.listed ? '' : t.verdict.state}`} command=${command('mcpraft', 'tools', 'ls', ...(server ? [server] : []))} />`;

/** @param {{path: string[]}} props */
export default function Tools({ path: [tab = 'all'] }) {
	const tabs = [{ name: 'all', title: 'All tools', href: '#/tools' }, { name: 'hidden', title: 'Hiding rules', href: '#/tools/hidden' }];
	return html`<${Page} title="Tools" description="The tools of all servers, as clients see them at /mcp." actions=${html`<${Button} action=${hideAction} />`}>
		${can('config.export') && html`<${Tabs} tabs=${tabs} current=${tab} />`}<${tab === 'hidden' ? HidingRules : AllTools} />
	<//>`;
}

/** Reviews counts all definitions that await review, because prompts and resources are not in the list of tools. */
function Reviews() {
	const servers = useAll(can('upstreams.list') && '/v1/upstreams', { states: true }).data?.items.filter((u) => u.catalogue?.unapproved) ?? [];
	const count = servers.reduce((n, u) => n + u.catalogue.unapproved, 0);
	return count > 0 && html`<${Banner} tone="warn" title="${plural(count, 'definition')} to review.">This includes prompts and resources, at
		${servers.map((u, i) => html`${i ? ', ' : ' '}<a href="${href('servers', u.alias)}?tab=tools">${u.alias}</a>`)}.<//>`;
}

const AllTools = () => html`<${Reviews} /><${ToolList} of=${useAll('/v1/tools')} empty=${html`<${Empty} icon="tool" tone="info" title="No tools yet" command="mcpraft upstreams add NAME URL"
	actions=${html`<${Button} style="primary" action=${createAction('upstream')} />`}>Tools appear here after you add a server.<//>`} />`;

function HidingRules() {
	const exported = useData('/v1/export', { kind: 'hidden-tools' });
	const owner = ownerOf('hidden-tools');
	return html`<${Loaded} of=${exported} what="hiding rules">${({ documents }) => {
		const rules = documents[0]?.spec.rules ?? [];
		if (!rules.length) return html`<${Card}><${Empty} icon="off" title="No hiding rules yet" command="mcpraft tools hide PATTERN">A rule hides tools from every client.<//><//>`;
		return html`<${Card} title="Hiding rules" aside=${owner && html`<${Owner} of=${owner} />`} footer=${html`<small>The last rule that matches a tool applies.</small>`}>
			<${Table} label="Hiding rules" items=${rules} id=${(r) => r.of} actions=${(r) => [toggleAction(r.of, !r.show)]}
				columns=${[{ title: 'Pattern', style: 'text', cell: (r) => html`<code>${plain(r.of)}</code>` }, { title: 'Effect', cell: (r) => (r.show ? 'Show' : 'Hide') }]} /><//>`;
	}}<//>`;
}
