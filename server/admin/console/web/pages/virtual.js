// The list of virtual servers, and the page of one.
import { html } from '../lib/html.js';
import { path } from '../lib/api.js';
import { useAll, useData } from '../lib/data.js';
import { command, number, plain, plural, sentence } from '../lib/format.js';
import { href } from '../lib/route.js';
import { createAction, editAction, exportAction, ManagedBanner, ownerColumn, removeAction } from '../kinds/actions.js';
import { Button, copyAction, Menu } from '../ui/actions.js';
import { Banner, Card, Facts, Time } from '../ui/basics.js';
import { Connect, endpointOf } from '../ui/connect.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { List, Table } from '../ui/table.js';

/** @param {API.Virtual} v */
const otherActions = ({ name, revision }) => [
	endpointOf(name) && copyAction('endpoint', endpointOf(name)),
	removeAction('virtual', name, {
		command: command('mcpraft', 'virtual', 'rm', name),
		request: { method: 'DELETE', route: path`/v1/virtuals/${name}`, revision },
		leave: () => (location.hash = '#/virtual'),
	}),
];

/** @param {{path: string[]}} props */
export default function Virtual({ path: [name] }) {
	return name ? html`<${VirtualServer} key=${name} name=${name} />` : html`<${VirtualList} />`;
}

const VirtualList = () => html`<${Page} title="Virtual servers" description="Endpoints that combine selected tools, prompts and resources from several servers." actions=${html`<${Button} style="primary" action=${createAction('virtual')} />`}>
	<${List} of=${useAll('/v1/virtuals')} label="Virtual servers" noun="virtual server" command="mcpraft virtual ls" id=${(v) => v.name} text=${(v) => `${v.name} ${v.title ?? ''}`}
		toolbar=${html`<${Button} style="end wide" action=${exportAction('virtual')} />`} actions=${(v) => [editAction('virtual', v.name), ...otherActions(v)]}
		empty=${html`<${Empty} icon="virtual" tone="info" title="No virtual servers yet" actions=${html`<${Button} action=${createAction('virtual')} />`} command="mcpraft virtual put NAME --tools 'crm__search_*'">
			Give a team or an agent only the tools that it needs.<//>`}
		columns=${[
			{ title: 'Name', cell: (v) => html`<a href=${href('virtual', v.name)}><b>${v.name}</b></a><small class="cut">${plain(v.title)}</small>` },
			{ title: 'Endpoint', style: 'wide', cell: (v) => html`<code>${endpointOf(v.name) ?? '–'}</code>` },
			{ title: 'Tools', style: 'num', cell: (v) => number(v.tools) },
			{ title: 'Prompts', style: 'num extra', cell: (v) => number(v.prompts) },
			{ title: 'Resources', style: 'num extra', cell: (v) => number(v.resources) },
			{ title: 'Tokens', style: 'num wide', cell: (v) => number(v.tokens) },
			ownerColumn('virtual', (v) => v.name),
		]} />
<//>`;

/** @param {{name: string}} props */
function VirtualServer({ name }) {
	const virtual = useData(path`/v1/virtuals/${name}`, undefined, 15_000);
	const actions = virtual.data && html`<${Button} action=${editAction('virtual', name)} /><${Menu} name=${name} actions=${otherActions(virtual.data)} />`;
	return html`<${Page} title=${name} description=${plain(virtual.data?.title) || 'Virtual server'} actions=${actions}>
		<${ManagedBanner} kind="virtual" name=${name} />
		<${Loaded} of=${virtual} what="the virtual server">${(/** @type {API.Virtual} */ v) => html`
			${v.left?.slice(0, 10).map((item) => html`<${Banner} tone="warn" title="${plain(item.name ?? item.of)} is not available.">${sentence(item.why)}.<//>`)}
			<div class="cols">
				<${Card} title="Connect a client"><div class="stack pad"><${Connect} server=${name} /></div><//>
				<${Card} title="Details"><${Facts} of=${[
					['Sources', v.items.map((item) => html`<code class="block">${plain(item.of)}</code>`)], ['Instructions', v.instructions && html`<div class="prose" tabindex="0">${plain(v.instructions)}</div>`],
					['Updated', html`<${Time} at=${v.updated} />`],
				]} /><//>
			</div>
			<${Card} title="Preview" aside=${html`<small>${plural(v.tokens ?? 0, 'token')} of model context</small>`}>${!v.shown?.length ? html`<p class="pad muted">No item matches the sources yet.</p>`
				: html`<${Table} label="Preview" items=${v.shown} id=${(item) => item.kind + item.name} columns=${[
					{ title: 'Name', style: 'text', cell: (item) => html`<code>${plain(item.name)}</code>` },
					{ title: 'Type', cell: (item) => sentence(item.kind) },
					{ title: 'Source', style: 'text wide', cell: (item) => html`<a href=${item.kind === 'tool' ? href('servers', item.server, item.own) : href('servers', item.server)}>${item.server} / ${plain(item.own)}</a>` },
				]} />`}<//>`}<//>
	<//>`;
}
