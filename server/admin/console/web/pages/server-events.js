// The events of a server, from its record, the audit log and the nodes' logs.
import { html } from '../lib/html.js';
import { can, get } from '../lib/api.js';
import { cluster } from '../lib/cluster.js';
import { useLoad } from '../lib/data.js';
import { plain, plural, sentence, userName } from '../lib/format.js';
import { filterHref, href } from '../lib/route.js';
import { Card, Icon, Time } from '../ui/basics.js';

const maxEvents = 200;

/** @typedef {{at: string, tone: 'ok' | 'bad' | 'off', text: string, detail?: string, times?: number}} Event */

/** Events lists the events, newest first. With brief, it shows three events and does not read the nodes' logs. @param {{server: API.Upstream, brief?: boolean}} props */
export function Events({ server: u, brief }) {
	const audit = useLoad([u.alias, u.revision].join(), () => auditEvents(u.alias)).data; // not polled, because it searches the whole log
	const logged = useLoad(brief ? '' : [u.alias, u.revision, u.catalogue?.listed].join(), () => logEvents(u.alias), 30_000).data;
	const loaded = [...(audit?.events ?? []), ...(logged ?? [])];
	const isLoaded = (/** @type {Event} */ e) => loaded.some((other) => other.text === e.text && Math.abs(Date.parse(other.at) - Date.parse(e.at)) < 5000);
	const events = [...loaded, ...recordEvents(u).filter((e) => e.at && !isLoaded(e))].sort((a, b) => Date.parse(b.at) - Date.parse(a.at)).reduce(collapse, []);
	const footer = audit?.incomplete && html`<small>The list is incomplete. <a class="link" href=${filterHref('audit', { resource: `server/${u.alias}` })}>Search the audit log</a></small>`;
	return html`<${Card} footer=${footer} title=${brief ? 'Recent events' : 'Events'} aside=${brief && html`<a class="link" href="${href('servers', u.alias)}?tab=events">All events</a>`}>
		<ul class="list">${events.slice(0, brief ? 3 : maxEvents).map((e) => html`<li><div class="row"><${Icon} name=${e.tone === 'off' ? 'edit' : e.tone} style=${e.tone === 'off' ? 'muted' : `${e.tone} tone`} />
			<div class="grow">${sentence(e.text)}${e.times > 1 && ` (${e.times} times)`}<small class=${brief ? 'cut' : ''}>${plain(e.detail)}</small></div><small><${Time} at=${e.at} /></small></div></li>`)}</ul>
	<//>`;
}

/** collapse counts identical events within a minute. @param {Event[]} events @param {Event} e */
function collapse(events, e) {
	const last = events.at(-1);
	if (last?.text === e.text && last.detail === e.detail && Date.parse(last.at) - Date.parse(e.at) <= 60_000) last.times++;
	else events.push({ ...e, times: 1 });
	return events;
}

/** recordEvents returns the latest event of each type that the server's record shows. @param {API.Upstream} u @returns {Event[]} */
function recordEvents(u) {
	const c = u.catalogue;
	return /** @type {Event[]} */ ([
		{ at: u.created, tone: 'off', text: 'settings saved', detail: 'Server added' },
		{ at: u.updated !== u.created ? u.updated : undefined, tone: 'off', text: 'settings saved', detail: `Revision ${u.revision}` },
		{ at: c?.listed, tone: 'ok', text: 'catalog refreshed', detail: [plural(c?.tools ?? 0, 'tool'), plural(c?.resources ?? 0, 'resource'), plural(c?.prompts ?? 0, 'prompt')].join(', ') },
		{ at: c?.failed, tone: 'bad', text: 'catalog refresh failed', detail: c?.error },
		...(u.health ?? []).filter((h) => h.failing).map((h) => ({ at: h.since, tone: 'bad', text: 'upstream is failing', detail: `${h.target}, from ${h.node}: ${h.reason}` })),
		...(u.processes ?? []).map((p) => ({ at: p.since, tone: 'ok', text: 'process started', detail: `On ${p.node}${p.last_exit ? `; last exit: ${p.last_exit}` : ''}` })),
	]);
}

const auditedActions = { 'upstreams.put': ['settings saved', 'cannot save settings'], 'upstreams.remove': ['server removed', 'cannot remove the server'], 'definitions.judge': ['definitions reviewed', 'cannot review definitions'] };

/** auditEvents returns the changes to a server. @param {string} name */
async function auditEvents(name) {
	const events = [];
	const limit = 50;
	let incomplete = false;
	for (const [action, [done, failed]] of can('audit.read') ? Object.entries(auditedActions) : []) {
		const { items, next, missing } = await get('/v1/audit', { resource: `server/${name}`, action, limit }).catch(() => ({ items: [], missing: true }));
		incomplete ||= !!missing || (!!next && items.length < limit);
		for (const row of items.filter((r) => !wasRetried(r, items))) {
			const ok = row.details.outcome === 'ok';
			events.push({ at: row.timestamp, tone: ok ? 'off' : 'bad', text: ok ? done : failed, detail: `By ${userName(row.user)}` });
		}
	}
	return { events: /** @type {Event[]} */ (events), incomplete };
}

/** wasRetried reports whether an event is an attempt of `upstreams add`, which retries until the nodes have loaded a new command. @param {API.AuditRow} event @param {API.AuditRow[]} all */
const wasRetried = (event, all) => event.details.reason === 'unsupported' && all.some((later) => {
	const ms = Date.parse(later.timestamp) - Date.parse(event.timestamp);
	return later.details.outcome === 'ok' && later.user === event.user && ms >= 0 && ms < 10_000;
});

const internalAttributes = ['upstream', 'component', 'self', 'claim', 'token', 'first', 'connected', 'modern', 'legacy', 'trace_id', 'span_id'];

/** logEvents reads one node at a time, because a browser has few connections and an unreachable node holds one. @param {string} name @returns {Promise<Event[]>} */
async function logEvents(name) {
	const events = [];
	for (const { node } of (can('logs.show') && cluster.get().data?.members) || []) {
		const log = await get('/v1/logs', { node, limit: 2000, level: 'info' }).catch(() => null);
		for (const { time, level, msg, ...attributes } of (log?.lines ?? []).map((l) => l.line).filter((l) => l.upstream === name)) {
			const details = Object.entries(attributes).filter(([key, value]) => value && !internalAttributes.includes(key)).map(([key, value]) => `${key}=${plain(value)}`);
			events.push({ at: time, tone: level === 'INFO' ? 'ok' : 'bad', text: msg, detail: [`On ${node}`, ...details].join(', ').slice(0, 500) });
		}
	}
	return /** @type {Event[]} */ (events);
}
