// What happened to a server, newest first: as its record says it, the nodes' logs, and the audit log.
import { html, useEffect, useState } from '../lib/html.js';
import { get, may } from '../lib/api.js';
import { cluster } from '../lib/cluster.js';
import { every } from '../lib/data.js';
import { State } from '../lib/ui.js';
import { clock, number, plain, plural } from '../lib/words.js';

const maxShown = 200;

/** @typedef {{at: string, is: 'good' | 'wait' | 'bad' | 'off', text: string, more?: string}} Event */

export function History({ of: u }) {
	const [heard, set] = useState([]);
	const [all, setAll] = useState(false);
	useEffect(() => {
		const left = new AbortController();
		const ask = async () => {
			const found = [];
			for await (const events of told(u.alias, left.signal)) {
				if (left.signal.aborted) return;
				found.push(...events);
			}
			set(found);
		};
		ask();
		const end = every(30_000, ask);
		return () => (end(), left.abort());
	}, [u.alias, u.revision, u.catalogue?.listed]);
	const events = [...heard, ...known(u).filter((e) => !heard.some((t) => t.text === e.text && Math.abs(Date.parse(t.at) - Date.parse(e.at)) < 5000))]
		.filter((e) => e.at).sort((a, b) => Date.parse(b.at) - Date.parse(a.at)).reduce(folded, []);
	return html`<h2>What happened</h2>
		<ol class="history">${events.slice(0, all ? maxShown : 20).map((e) => html`<li><time datetime=${e.at}>${clock(e.at)}</time> <div><${State} is=${e.is}>${plain(e.text)}<//>${e.times > 1 && ` ${e.times} times, last:`}${e.more && html` <span class="aside">${plain(e.more).slice(0, 500)}</span>`}</div></li>`)}</ol>
		${!all && events.length > 20 && html`<button type="button" onClick=${() => setAll(true)}>Show ${number(Math.min(events.length, maxShown) - 20)} more</button>`}`;
}

/** folded counts what is said several times in a minute. */
function folded(events, e) {
	const last = events.at(-1);
	if (last?.text !== e.text || Date.parse(last.at) - Date.parse(e.at) > 60_000) events.push({ ...e, times: 1 });
	else last.times++;
	return events;
}

/** known is what the server's record says itself: the newest of each kind. @returns {Event[]} */
function known(u) {
	const c = u.catalogue;
	return [
		{ at: u.created, is: 'off', text: 'saved', more: 'for the first time' },
		{ at: u.updated !== u.created ? u.updated : undefined, is: 'off', text: 'saved', more: `as revision ${u.revision}` },
		{ at: c?.listed, is: 'good', text: 'lists what it has now', more: [plural(c?.tools ?? 0, 'tool'), plural(c?.resources ?? 0, 'resource'), plural(c?.prompts ?? 0, 'prompt')].join(', ') },
		{ at: c?.failed, is: 'bad', text: 'could not be listed', more: c?.error },
		...(u.health ?? []).filter((h) => h.failing).map((h) => ({ at: h.since, is: 'bad', text: 'upstream is failing', more: `${h.target}, seen by ${h.node}: ${h.reason}` })),
		...(u.processes ?? []).map((p) => ({ at: p.since, is: 'good', text: 'process started', more: [`on ${p.node}`, p.last_exit && `the one before: ${p.last_exit}`].filter(Boolean).join('; ') })),
	];
}

const inner = ['upstream', 'component', 'self', 'claim', 'token', 'first', 'connected', 'modern', 'legacy', 'trace_id', 'span_id']; // that only developers read

const said = { 'upstreams.put': 'saved', 'upstreams.remove': 'removed', 'definitions.judge': 'definitions judged' };

/**
 * told is who has changed the server and its definitions, and what each node has said of it since it was started. One is
 * asked after the other: a browser has few connections, and nodes that are away take their time. What fails is left out.
 * @param {string} alias @param {AbortSignal} signal @returns {AsyncGenerator<Event[]>}
 */
async function* told(alias, signal) {
	for (const action of may('audit.read') ? Object.keys(said) : []) {
		const rows = await get('/v1/audit', { resource: `server/${alias}`, action, limit: 50 }, signal).catch(() => null);
		yield (rows?.items ?? []).filter((r, _, all) => !wasRetried(r, all)).map((r) => ({ at: r.timestamp, is: r.details.outcome === 'ok' ? 'off' : 'bad', text: `${said[action]}${r.details.outcome === 'ok' ? '' : `: ${r.details.outcome}`}`, more: `by ${r.user}` }));
	}
	for (const { node } of (may('logs.show') && cluster.get().data?.members) || []) {
		const log = await get('/v1/logs', { node, limit: 2000, level: 'info' }, signal).catch(() => null);
		yield (log?.lines ?? []).map((l) => l.line).filter((l) => l.upstream === alias).map((l) => ofLog(node, l));
	}
}

/**
 * wasRetried reports whether an event is an attempt of `upstreams add`, which retries until the nodes have loaded a new command.
 * @param {API.AuditRow} event @param {API.AuditRow[]} all
 */
const wasRetried = (event, all) => event.details.reason === 'unsupported' && all.some((later) => {
	const ms = Date.parse(later.timestamp) - Date.parse(event.timestamp);
	return later.details.outcome === 'ok' && later.user === event.user && ms >= 0 && ms < 10_000;
});

/** ofLog is a line of a node's log. @returns {Event} */
function ofLog(node, { time, level, msg, ...more }) {
	const details = Object.entries(more).filter(([name, v]) => v && !inner.includes(name)).map(([name, v]) => `${name} ${typeof v === 'string' ? v : JSON.stringify(v)}`);
	return { at: time, is: level === 'INFO' ? 'good' : 'bad', text: msg, more: [`on ${node}`, ...details].join(', ') };
}
