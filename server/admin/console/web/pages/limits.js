// The list of rate limits, and the usage of one.
import { html } from '../lib/html.js';
import { can, path } from '../lib/api.js';
import { useAll, useData } from '../lib/data.js';
import { command, duration, number, sentence, subjectName } from '../lib/format.js';
import { resourcesText, subjectsText } from '../lib/names.js';
import { href } from '../lib/route.js';
import { createAction, editAction, exportAction, ManagedBanner, ownerColumn, removeAction } from '../kinds/actions.js';
import { Button, Menu } from '../ui/actions.js';
import { Banner, Card, Facts, Meter } from '../ui/basics.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { List, Table } from '../ui/table.js';

/** The facts of a limit, as columns. @type {{title: string, style?: string, cell: (limit: API.Limit) => string}[]} */
const facts = [
	{ title: 'Rate', cell: (l) => `${number(l.limit)} per ${duration(l.window)}${l.algorithm === 'token_bucket' ? `, burst ${number(l.burst || l.limit)}` : ''}${l.wait ? `, wait ${duration(l.wait)}` : ''}` },
	{ title: 'Counted per', style: 'wide', cell: (l) => sentence(l.per?.join(', ') || 'cluster') },
	{ title: 'People and groups', style: 'text wide', cell: (l) => subjectsText(l.subjects) || 'Everyone' },
	{ title: 'Servers and tools', style: 'text wide', cell: (l) => resourcesText(l.resources) || 'All servers' },
];

/** @param {API.Limit} limit */
const remove = ({ name, revision }) => removeAction('limit', name, {
	command: command('mcpraft', 'limits', 'rm', name),
	request: { method: 'DELETE', route: path`/v1/limits/${name}`, revision },
	leave: () => (location.hash = '#/limits'),
});

/** @param {{path: string[]}} props */
export default function Limits({ path: [name] }) {
	return name ? html`<${Limit} key=${name} name=${name} />` : html`<${LimitList} />`;
}

const LimitList = () => html`<${Page} title="Rate limits" description="A call counts against every matching limit, on all nodes." actions=${html`<${Button} style="primary" action=${createAction('limit')} />`}>
	<${List} of=${useAll('/v1/limits')} label="Rate limits" noun="rate limit" command="mcpraft limits ls" id=${(l) => l.name}
		toolbar=${html`<${Button} style="end wide" action=${exportAction('limit')} />`} actions=${(l) => [editAction('limit', l.name), remove(l)]}
		empty=${html`<${Empty} icon="limit" tone="info" title="No rate limits yet" actions=${html`<${Button} action=${createAction('limit')} />`} command="mcpraft limits put NAME --limit 100 --window 1m --per user">
			Limit the calls of each user, client, tool or server.<//>`}
		columns=${[{ title: 'Name', style: 'text', cell: (l) => html`<a href=${href('limits', l.name)}><b>${l.name}</b></a>` }, ...facts, ownerColumn('limit', (l) => l.name)]} />
<//>`;

/** @param {{name: string}} props */
function Limit({ name }) {
	const limit = useData(path`/v1/limits/${name}`);
	const usage = useData(!!limit.data && can('limits.usage') && path`/v1/limits/${name}/usage`, { limit: 100 }, 5000);
	return html`<${Page} title=${name} description="Rate limit" actions=${limit.data && html`<${Button} action=${editAction('limit', name)} /><${Menu} name=${name} actions=${[remove(limit.data)]} />`}>
		<${ManagedBanner} kind="limit" name=${name} />
		<${Loaded} of=${limit} what="the rate limit">${(/** @type {API.Limit} */ l) => html`${l.notes?.map((note) => html`<${Banner} tone="warn">${sentence(note)}<//>`)}
			<div class="cols start">
				${can('limits.usage') && html`<${Card} title="Usage" aside=${html`<code class="muted wide">${command('mcpraft', 'limits', 'top', name)}</code>`}>
					<${Loaded} of=${usage} what="usage" inCard>${({ items }) => (!items.length ? html`<p class="pad muted">No calls in the current window.</p>`
						: html`<${Table} label="Usage" items=${items} id=${(u) => u.of.join()} columns=${[
							{ title: 'Counter', style: 'text', cell: (u) => u.of.map((key) => subjectName(key)).join(', ') || 'All calls' },
							{ title: 'Used', style: 'num', cell: (u) => html`<${Meter} tone=${u.left ? undefined : 'deny'} percent=${(100 * u.used) / (u.used + u.left)} />${number(u.used)}` },
							{ title: 'Remaining', style: 'num', cell: (u) => number(u.left) },
							...(l.wait ? [{ title: 'Waiting', style: 'num', cell: (/** @type {API.LimitUse} */ u) => number(u.waiting ?? 0) }] : []),
							{ title: 'Resets in', style: 'num wide', cell: (u) => u.reset.replace(/(\.\d)\d*/, '$1') },
						]} />`)}<//><//>`}
				<${Card} title="Details"><${Facts} of=${[...facts.map((f) => [f.title, f.cell(l)]), ['Without a leader', l.when_unsure === 'refuse' ? 'Rejects calls' : "Allows each node's share"]]} /><//>
			</div>`}<//>
	<//>`;
}
