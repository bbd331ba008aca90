// The files of a stdio server, and the nodes that have them.
import { html } from '../lib/html.js';
import { can, path } from '../lib/api.js';
import { usePages } from '../lib/data.js';
import { bytes, command, plain, plural, userName } from '../lib/format.js';
import { href } from '../lib/route.js';
import { Badge, Card, Time } from '../ui/basics.js';
import { Empty, Loaded } from '../ui/page.js';
import { Pager, Table } from '../ui/table.js';

/** @type {Record<string, [import('../ui/basics.js').Tone, string]>} */
const states = {
	available: ['ok', 'Available'],
	unavailable: ['bad', 'Node unavailable'],
	missing: ['bad', 'Missing'],
	stranded: ['bad', 'Apart from the shared files'],
	moving: ['warn', 'Moving'],
	unused: ['off', 'Unused copy'],
};

/** @type {Record<string, string>} */
const holderLabels = { delegate: ' (tokens that somebody else created)', earlier: ' (earlier holder)' };

/** @type {import('../ui/table.js').Column[]} */
const placeColumns = [
	{ title: 'Node', cell: (f) => html`<a href=${href('cluster', f.node)}>${f.node}</a>` },
	{ title: 'Status', cell: (f) => html`<${Badge} tone=${states[f.state]?.[0] ?? 'warn'}>${states[f.state]?.[1] ?? plain(f.state)}<//>` },
];

/** @param {API.Files} f */
function archiveCell(f) {
	if (f.replaced) return 'Replaced by an archive, which can be older';
	if (f.state === 'unused') return '–';
	return f.archived ? html`<${Time} at=${f.archived} />` : 'None';
}

/** @param {API.Upstream} u */
function emptyText(u) {
	if (u.files === 'keep') return 'The first file that a process writes binds its user to that node.';
	return u.files ? 'This server has temporary homes, and its processes can run on any node.' : 'The gateway does not track the files of this server. To keep them, set Home to node.';
}

/** Files lists each user's files, or only their nodes for a caller who cannot read users' names. @param {{server: API.Upstream}} props */
export function Files({ server: u }) {
	const list = usePages(can('upstreams.files') && path`/v1/upstreams/${u.alias}/files`, {}, { ms: 15_000 });
	const empty = html`<${Card}><${Empty} icon="plug" title="No files">${emptyText(u)}<//><//>`;
	if (!can('upstreams.files')) {
		return !u.file_nodes ? empty : html`<${Card}><${Table} label="Files" items=${u.file_nodes} id=${(f) => `${f.node} ${f.state}`} columns=${[
			{ title: 'Users', cell: (f) => html`<b>${f.shared ? 'All users' : plural(f.users, 'user')}</b>` }, ...placeColumns,
		]} /><//>`;
	}
	return html`<${Loaded} of=${list} what="files">${({ items }) => (!items.length && !list.previous ? empty
		: html`<${Card} footer=${html`<span class="muted grow">Backups include the homes, but no other paths. To move, restore or discard files, see <code>${command('mcpraft', 'upstreams', 'files', '--help')}</code></span><${Pager} of=${list} />`}>
			<${Table} label="Files" items=${items} id=${(f) => `${f.id} ${f.node}`} columns=${[
				{ title: 'User', style: 'text', cell: (f) => html`<b>${f.user ? userName(f.user) : 'All users'}</b>${holderLabels[f.holder ?? '']}` },
				...placeColumns,
				{ title: 'Size', style: 'num', cell: (f) => (f.bytes === undefined ? '–' : bytes(f.bytes)) },
				{ title: 'Latest archive', cell: archiveCell },
				{ title: 'Paths', style: 'text wide', cell: (f) => [f.home, ...f.paths ?? []].filter(Boolean).map((name) => html`<div><code>${plain(name)}</code></div>`) },
			]} /><//>`)}<//>`;
}
