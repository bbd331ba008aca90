// Servers: which there are, how they stand, and how much they are used; #/servers/NAME is one, #/servers/NAME/TOOL tries a tool.
import { html } from '../lib/html.js';
import { may } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { Turn, usePages } from '../lib/list.js';
import { Empty, Loaded, Page, Table } from '../lib/ui.js';
import { columnsOfUse } from '../lib/use.js';
import { number, plain } from '../lib/words.js';
import { Add } from './servers-add.js';
import { Remove, Standing, Switch, where } from './servers-parts.js';
import { Server } from './server.js';
import { TryTool } from './tool.js';

export default function Servers({ path: [server, tool] }) {
	if (tool !== undefined) return html`<${TryTool} key=${`${server}/${tool}`} server=${server} name=${tool} />`;
	if (server !== undefined) return html`<${Server} key=${server} name=${server} />`;
	return html`<${All} />`;
}

function All() {
	const servers = usePages('/v1/upstreams', { states: true }, { ms: 5000 });
	const { data: numbers } = useData(may('metrics.show') ? '/v1/metrics' : '', { since: '1s' }, 10_000);
	const use = numbers && new Map(numbers.servers.map((s) => [s.name, s]));
	return html`<${Page} title="Servers" actions=${may('upstreams.put') && html`<${Add} added=${servers.reload} />`}>
		<${Loaded} of=${servers}>${({ items }) => (items.length || servers.back
			? html`<${List} items=${items} use=${use} reload=${servers.reload} /><${Turn} of=${servers} />`
			: html`<${Empty} command="mcpraft upstreams add NAME URL">There are no servers yet. Add one here, or on a command line:<//>`)}
		<//>
	<//>`;
}

const List = ({ items, use, reload }) => html`<${Table} label="Servers" items=${items} id=${(u) => u.alias} columns=${[
	{ title: 'Server', cell: (u) => html`<a href="#/servers/${u.alias}">${u.alias}</a>` },
	{ title: 'Where', cell: (u) => html`<span class="where">${plain(where(u))}</span>` },
	{ title: 'State', cell: (u) => html`<${Standing} of=${u} />` },
	...(use ? columnsOfUse((u) => use.get(u.alias)) : []),
	{ title: 'Tools', number: true, cell: (u) => number(u.catalogue?.tools) },
	...(may('upstreams.put') || may('upstreams.remove') ? [{ title: 'Change', cell: (u) => html`<span class="actions"><${Switch} of=${u} done=${reload} /><${Remove} of=${u} done=${reload} /></span>` }] : []),
]} />`;
