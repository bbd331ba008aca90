// The cache rules of a server, and cache statistics.
import { html } from '../lib/html.js';
import { call, can } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { bytes, command, duration, number, plain, sentence } from '../lib/format.js';
import { href } from '../lib/route.js';
import { editAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Card, Tag } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';
import { Empty, Loaded } from '../ui/page.js';
import { Table } from '../ui/table.js';

const options = { public: 'Shared between users', ignore_events: 'Ignores notifications', ignore_writes: 'Ignores writes', write_through: 'Write-through', even_if_it_writes: 'Treated as read-only' };

/** @param {{server: API.Upstream}} props */
export const Cache = ({ server: { alias, cache = [] } }) => html`<${Card} title="Cache rules" aside=${html`<${Button} action=${editAction('upstream', alias, 'Edit cache rules', 'cache')} />`}>
	${!cache.length ? html`<${Empty} title="No cache rules yet" command=${command('mcpraft', 'upstreams', 'cache', alias, '--tool', 'NAME', '--ttl', '5m')}>A rule caches the results of read-only tools, resources or lists.<//>`
		: html`<${Table} label="Cache rules" items=${cache} id=${(r) => r.what + r.name} columns=${[
			{ title: 'Results', style: 'text', cell: (r) => html`${sentence(r.what)} <code>${plain(r.name)}</code>` },
			{ title: 'TTL', style: 'num', cell: (r) => duration(r.ttl) },
			{ title: 'Options', style: 'text wide', cell: (r) => Object.keys(options).filter((key) => r[key]).map((key) => html`<${Tag}>${options[key]}<//> `) },
		]} />`}<//>
	${can('cache.status') && html`<${CacheStatistics} server=${alias} />`}`;

/** CacheStatistics shows the use of the cache since the nodes started, for one server or for all. @param {{server?: string}} props */
export function CacheStatistics({ server }) {
	const status = useData('/v1/cache', undefined, 10_000);
	const clear = { label: 'Clear cache', icon: 'trash', needs: 'cache.clear', run: () => confirm({
		title: server ? `Clear the cache of ${server}?` : 'Clear the cache?', text: 'All nodes discard their cached results, so the next calls reach the server.', button: 'Clear cache',
		command: command('mcpraft', 'cache', 'clear', server), run: () => call('POST', '/v1/cache/clear', { query: { upstream: server } }),
		done: (r) => (r.unconfirmed ? `Cache cleared, except on ${r.unconfirmed.join(', ')}, which will clear it on returning.` : 'Cache cleared.'),
	}) };
	const count = (/** @type {string} */ title, /** @type {string} */ key, style = 'num wide') => ({ title, style, cell: (use) => number(use[key] ?? 0) });
	return html`<${Card} title="Cache statistics" aside=${html`<${Button} action=${clear} />`}><${Loaded} of=${status} what="cache statistics" inCard>${(/** @type {API.CacheStatus} */ s) => {
		const uses = (s.uses ?? []).filter((use) => !server || use.upstream === server);
		const problems = (s.nodes ?? []).flatMap((n) => [n.problem, ...(n.levels ?? []).map((l) => l.problem)].filter(Boolean).map((p) => `${n.node}: ${plain(p)}.`));
		return html`${!uses.length ? html`<p class="pad muted">No results have been cached since the nodes started.</p>`
			: html`<${Table} label="Cache statistics" items=${uses} id=${(use) => use.upstream + use.level} columns=${[
				!server && { title: 'Server', cell: (use) => html`<a href="${href('servers', use.upstream)}?tab=cache"><b>${use.upstream}</b></a>` },
				{ title: 'Tier', cell: (use) => sentence(use.level) }, count('Hits', 'hits', 'num'), count('Misses', 'misses', 'num'), count('Entries', 'entries'),
				{ title: 'Size', style: 'num wide', cell: (use) => bytes(use.bytes ?? 0) }, count('Invalidations', 'voided'),
			]} />`}${problems.length > 0 && html`<footer><small>${problems.join(' ')}</small></footer>`}`;
	}}<//><//>`;
}
