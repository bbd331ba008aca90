// The tools, prompts and resources of one server.
import { html } from '../lib/html.js';
import { useAll, useLoad } from '../lib/data.js';
import { command, plain, plural, relative, summary } from '../lib/format.js';
import { list } from '../lib/mcp.js';
import { inClients } from '../lib/servers.js';
import { useTraffic } from '../lib/traffic.js';
import { Card } from '../ui/basics.js';
import { Empty, Loaded } from '../ui/page.js';
import { useRange } from '../ui/plot.js';
import { List, Table } from '../ui/table.js';
import { Overrides } from './server-overrides.js';
import { Review } from './server-review.js';
import { ToolList, toolTable } from './tools.js';

/** @typedef {{server: API.Upstream}} Props */

/** version changes when the catalog of a server does. @param {API.Upstream} u */
const version = (u) => JSON.stringify([u.disabled, u.catalogue?.listed, u.catalogue?.tools, u.catalogue?.held, u.catalogue?.unapproved, u.last_seen]);

/** @param {Props & {noun: string}} props */
const None = ({ server: u, noun }) => html`<${Empty} icon="tool" title="No ${noun}s${u.catalogue?.held ? ' available' : ''}">
	${u.disabled ? 'The server is disabled.' : inClients(u) && !u.last_seen ? 'No client has listed them yet.' : u.catalogue?.held ? `Clients see no ${noun}s, and ${plural(u.catalogue.held, 'definition')} of this server ${u.catalogue.held === 1 ? 'is' : 'are'} held.`
		: u.catalogue?.listed || u.last_seen ? `The server lists no ${noun}s that you can use.` : 'The server has not responded yet.'}<//>`;

/** @param {Props} props */
const ToolsOf = ({ server }) => html`<${ToolList} of=${useAll('/v1/tools', { server: server.alias })} server=${server.alias} runs=${!inClients(server)} empty=${html`<${None} server=${server} noun="tool" />`} />`;

/** @param {Props} props */
export const Tools = ({ server }) => html`<${Review} server=${server} /><${ToolsOf} key=${version(server)} server=${server} /><${Overrides} server=${server} />`;

/** @param {Props} props */
function BusiestTools({ server }) {
	const { columns, ...table } = toolTable(useTraffic('tools', useRange()), 'own', !inClients(server));
	return html`<${Loaded} of=${useAll('/v1/tools', { server: server.alias })} what="tools" inCard>${({ items }) => (!items.length ? html`<${None} server=${server} noun="tool" />`
		: html`<${Table} ...${table} items=${items} sortBy="Calls" limit=${8} columns=${columns.filter((c) => c && ['Tool', 'Calls', 'Peak p99', 'Tokens'].includes(c.title))} />`)}<//>`;
}

/** TopTools is the card on a server's overview. @param {Props} props */
export const TopTools = ({ server }) => html`<${Card} title="Tools" aside=${server.last_seen ? html`<small>As a client listed them ${relative(server.last_seen.at)}</small>` : server.catalogue?.tokens > 0 && html`<small>${plural(server.catalogue.tokens, 'token')} of model context</small>`}>
	<${BusiestTools} key=${version(server)} server=${server} /><//>`;

/** Items lists what the user can use through MCP. @param {Props & {noun: string, members: ('prompts' | 'resources' | 'resourceTemplates')[]}} props */
function Items({ server, noun, members }) {
	const c = server.catalogue;
	const present = members.filter((m) => !server.disabled && c?.[m === 'resourceTemplates' ? 'templates' : m]);
	const usable = (/** @type {typeof members[0]} */ m) => list(server.alias, m).catch((error) => (error.code === 'not_found' ? [] : Promise.reject(error))); // a user without access gets 404
	const items = useLoad(noun + version(server), async () => ({ items: (await Promise.all(present.map(usable))).flat() }));
	const id = (/** @type {any} */ item) => plain(item.uri ?? item.uriTemplate ?? item.name);
	return html`<${List} of=${items} label="${noun}s" noun=${noun} id=${id} command=${command('mcpraft', `${noun}s`, 'ls')} empty=${html`<${None} server=${server} noun=${noun} />`} columns=${[
		{ title: noun === 'prompt' ? 'Name' : 'URI', style: 'text', cell: (item) => html`<code>${id(item)}</code>` },
		{ title: 'Description', style: 'text', cell: (item) => summary(item.description || item.title) || '–' },
	]} />`;
}

/** @param {Props} props */
export const Prompts = ({ server }) => html`<${Review} server=${server} kinds=${['prompt']} /><${Items} server=${server} noun="prompt" members=${['prompts']} />`;

/** @param {Props} props */
export const Resources = ({ server }) => html`<${Review} server=${server} kinds=${['resource', 'template', 'skill']} /><${Items} server=${server} noun="resource" members=${['resources', 'resourceTemplates']} />`;
