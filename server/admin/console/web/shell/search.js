// Global search and keyboard shortcuts.
import { html, useEffect, useMemo, useState } from '../lib/html.js';
import { can, get, path } from '../lib/api.js';
import { cluster } from '../lib/cluster.js';
import { useAll, useData, useLoad } from '../lib/data.js';
import { clientName, plain, principal } from '../lib/format.js';
import { describeSubject } from '../lib/names.js';
import { href } from '../lib/route.js';
import { findSubjects } from '../lib/sources.js';
import { Facts, Icon } from '../ui/basics.js';
import { CloseButton, closeDialog, Dialog, openDialog } from '../ui/dialog.js';
import { Input } from '../ui/inputs.js';

/** @typedef {{kind: string, icon: string, name: string, detail?: string, link: string}} Result */
/** @typedef {{pages: import('./pages.js').PageEntry[]}} Props */

const maxResults = 30;

/** useShortcuts handles /, ? and g followed by the key of a page. @param {Props['pages']} pages */
export function useShortcuts(pages) {
	useEffect(() => {
		let pressedG = 0;
		const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
			if (e.ctrlKey || e.metaKey || e.altKey || /** @type {HTMLElement} */ (e.target).closest('input, textarea, select') || document.querySelector('dialog[open]')) return;
			const { key } = e;
			const page = Date.now() - pressedG < 1500 && pages.find((p) => p.key === key);
			pressedG = key === 'g' ? Date.now() : 0;
			if (page) location.hash = href(page.name);
			if (key !== '/' && key !== '?') return;
			e.preventDefault();
			openDialog(key === '/' ? Search : Shortcuts, { pages });
		};
		addEventListener('keydown', onKeyDown);
		return () => removeEventListener('keydown', onKeyDown);
	}, [pages.map((p) => p.name).join()]);
}

/** @param {Props} props */
export const Shortcuts = ({ pages }) => html`<${Dialog} title="Keyboard shortcuts"><${Facts} of=${[
	...pages.filter((p) => p.key).map((p) => [p.title, html`<kbd>g</kbd> <kbd>${p.key}</kbd>`]), ['Search', html`<kbd>/</kbd>`], ['Shortcuts', html`<kbd>?</kbd>`], ['Close a dialog', html`<kbd>Esc</kbd>`],
]} /><${CloseButton} /><//>`;

/** @param {Props} props */
export function Search({ pages }) {
	const [text, setText] = useState('');
	const [selected, setSelected] = useState(0);
	const { all, loading, partial } = useSearchable(pages);
	const people = useFound(can('users.search') && text.trim(), findPeople);
	const events = useFound(can('audit.read') && /^(?=.*[\d-])[\w.-]{3,80}$/.exec(text.trim())?.[0], findEvents);
	const results = [...(events.data ?? []), ...match(all, text, people.data ?? [])];
	const open = (/** @type {Result} */ result) => {
		closeDialog();
		location.hash = result.link;
	};
	const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
		const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
		if (step || e.key === 'Enter') e.preventDefault();
		if (e.key === 'Enter' && results[selected]) open(results[selected]);
		if (!step) return;
		const next = (selected + step + results.length) % (results.length || 1);
		setSelected(next);
		document.getElementById(`result-${next}`)?.scrollIntoView({ block: 'nearest' });
	};
	return html`<${Dialog} title="Search" style="large">
		<${Input} role="combobox" aria-label="Search" placeholder="People, groups, servers, tools, API tokens, pages and IDs" aria-expanded=${results.length > 0} aria-controls="results" autofocus
			aria-activedescendant=${results[selected] ? `result-${selected}` : undefined} value=${text} onChange=${(value) => (setText(value), setSelected(0))} onKeyDown=${onKeyDown} />
		<ul class="results" id="results" role="listbox" aria-label="Results">${results.map((r, i) => html`<li class="item" id="result-${i}" role="option" aria-selected=${i === selected} onClick=${() => open(r)}>
			<${Icon} name=${r.icon} /><span class="grow cut">${plain(r.name)} <small>${plain(r.detail)}</small></span><small>${r.kind}</small></li>`)}</ul>
		${text && !results.length && html`<p role="status">${loading || people.loading || events.loading ? 'Searching…' : `No results for “${plain(text)}”.`}</p>`}
		${people.error && html`<small>Cannot search people: ${plain(people.error.message)}</small>`}
		${events.error && html`<small>Cannot search the audit log: ${plain(events.error.message)}</small>`}
		${text && partial && html`<small>The search covers only the first 1,000 active sessions.</small>`}
	<//>`;
}

/** match returns the results that contain every word. Names that start with the text come first. @param {Result[]} all @param {string} text @param {Result[]} people that the node has matched @returns {Result[]} */
function match(all, text, people) {
	const words = text.toLowerCase().split(/\s+/).filter(Boolean);
	const found = all.filter((r) => words.every((word) => `${r.name} ${r.detail ?? ''} ${r.kind}`.toLowerCase().includes(word)));
	if (/^t-[0-9a-f]{32}$/.test(text)) return [{ kind: 'Task', icon: 'clock', name: text, link: href('tasks', text) }];
	if (!found.length && /^[0-9a-f]{8,32}$/.test(text)) return [{ kind: 'Session', icon: 'session', name: text, link: href('sessions', text) }, ...people];
	const rank = (/** @type {Result} */ r) => Number(r.name.toLowerCase().startsWith(words[0] ?? ''));
	return [...found.filter(rank), ...people, ...found.filter((r) => !rank(r))].sort((a, b) => rank(b) - rank(a)).slice(0, maxResults);
}

/** useFound asks the node after a pause in typing. @param {string | false | undefined} text @param {(text: string) => Promise<Result[]>} find */
function useFound(text, find) {
	const [settled, setSettled] = useState('');
	const wanted = text || '';
	useEffect(() => {
		const timer = setTimeout(() => setSettled(wanted), 150);
		return () => clearTimeout(timer);
	}, [wanted]);
	const { data, error } = useLoad(settled === wanted ? wanted : '', () => find(wanted));
	return { data, error, loading: !!wanted && !data && !error };
}

/** findPeople searches people and groups. A group links to its grants. @param {string} text @returns {Promise<Result[]>} */
const findPeople = async (text) => (await findSubjects(text)).items.map(({ subject }) => {
	const { label: name, detail, icon } = describeSubject(subject);
	return subject.startsWith('user:') ? { kind: 'Person', icon, name, detail, link: href('users', subject.slice('user:'.length)) }
		: { kind: 'Grants', icon, name, detail, link: `${href('access', 'grants')}?${new URLSearchParams({ q: subject })}` };
});

/** findEvents returns the event with an ID, and the latest events of the request with that ID. @param {string} id @returns {Promise<Result[]>} */
async function findEvents(id) {
	const [event, { items }] = await Promise.all([
		/-\d+$/.test(id) && get(path`/v1/audit/rows/${id}`).catch((error) => (error.code === 'not_found' ? null : Promise.reject(error))),
		get('/v1/audit', { request_id: id, limit: 3 }),
	]);
	return [event, ...items].filter(Boolean).map((e) => ({ kind: e === event ? 'Event' : 'Request', icon: 'audit', name: id, detail: `${e.action} ${e.resource_id ?? ''}`, link: href('audit', e.id) }));
}

/** @param {Props['pages']} pages */
function useSearchable(pages) {
	const servers = useAll(can('upstreams.list') && '/v1/upstreams').data;
	const virtuals = useAll(can('virtuals.list') && '/v1/virtuals').data;
	const tools = useAll(can('tools.list') && '/v1/tools');
	const tokens = useAll(can('tokens.list') && '/v1/tokens').data;
	const sessions = useData(can('sessions.list') && '/v1/sessions', { state: 'active', limit: 1000 }).data;
	const all = useMemo(() => [
		...pages.map((p) => ({ kind: 'Page', icon: p.icon, name: p.title, link: href(p.name) })),
		...(servers?.items ?? []).map((u) => ({ kind: 'Server', icon: 'server', name: u.alias, link: href('servers', u.alias) })),
		...(virtuals?.items ?? []).map((v) => ({ kind: 'Virtual server', icon: 'virtual', name: v.name, detail: v.title, link: href('virtual', v.name) })),
		...(cluster.get().data?.members ?? []).map((m) => ({ kind: 'Node', icon: 'cluster', name: m.node, link: href('cluster', m.node) })),
		...(tools.data?.items ?? []).map((t) => ({ kind: 'Tool', icon: 'tool', name: t.name, detail: t.title, link: !t.verdict.callable ? `${href('servers', t.server)}?tab=tools` : href('servers', t.server, t.own) })),
		...(tokens?.items ?? []).map((t) => ({ kind: 'API token', icon: 'key', name: t.name, detail: principal(t.user), link: `${href('access', 'tokens')}?q=${t.name}` })),
		...(sessions?.items ?? []).map((s) => ({ kind: 'Session', icon: 'session', name: s.id.slice(0, 8), detail: [principal(s.user), s.client_info?.name ?? clientName(s.client_id)].filter(Boolean).join(', '), link: href('sessions', s.id) })),
	], [servers, virtuals, tools.data, tokens, sessions]);
	return { all, loading: can('tools.list') && !tools.error && (!tools.data || !!tools.data.next), partial: !!sessions?.next };
}
