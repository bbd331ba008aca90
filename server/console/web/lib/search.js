// The keys that work on every page, and the search that / opens.
import { html, useEffect, useState } from './html.js';
import { get, may } from './api.js';
import { cluster } from './cluster.js';
import { Dialog } from './ui.js';
import { plain } from './words.js';

/** @typedef {{kind: string, name: string, aside?: string, to: string}} Found */

const most = 1000; // of each kind that are searched
const shown = 30;

/**
 * Search listens to the keys of all pages: g and the key of a page, / and ?.
 * @param {{pages: {name: string, title: string, key: string}[]}} props
 */
export function Search({ pages }) {
	const [open, setOpen] = useState('');
	useEffect(() => {
		let g = 0;
		const pressed = (/** @type {KeyboardEvent} */ e) => {
			if (e.ctrlKey || e.metaKey || e.altKey || /** @type {HTMLElement} */ (e.target).closest('input, textarea, select, dialog')) return;
			const page = Date.now() - g < 1500 && pages.find((p) => p.key === e.key);
			g = e.key === 'g' ? Date.now() : 0;
			if (page) location.hash = `#/${page.name}`;
			if (e.key === '/' || e.key === '?') {
				e.preventDefault(); // the / belongs into no field
				setOpen(e.key);
			}
		};
		addEventListener('keydown', pressed);
		return () => removeEventListener('keydown', pressed);
	}, [pages.length]);
	const close = () => setOpen('');
	return html`<button type="button" onClick=${() => setOpen('/')} aria-keyshortcuts="/">Search</button>
		${open === '/' && html`<${Dialog} title="Search" close=${close}><${Find} pages=${pages} close=${close} /><//>`}
		${open === '?' && html`<${Dialog} title="Keys" close=${close}><${Keys} pages=${pages} /><div class="actions"><button type="button" onClick=${close}>Close</button></div><//>`}`;
}

const Keys = ({ pages }) => html`<dl class="keys">
	${pages.map((p) => html`<div><dt><kbd>g</kbd> <kbd>${p.key}</kbd></dt><dd>${p.title}</dd></div>`)}
	<div><dt><kbd>/</kbd></dt><dd>Search</dd></div>
	<div><dt><kbd>?</kbd></dt><dd>These keys</dd></div>
	<div><dt><kbd>Esc</kbd></dt><dd>Close what is in front</dd></div>
</dl>`;

function Find({ pages, close }) {
	const [text, setText] = useState('');
	const [at, setAt] = useState(0);
	const { all, partly, waits } = useAll(pages);
	const found = matching(all, text);
	const go = (/** @type {Found | undefined} */ f) => {
		if (!f) return;
		close();
		location.hash = f.to;
	};
	const pressed = (/** @type {KeyboardEvent} */ e) => {
		const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
		if (step) {
			e.preventDefault();
			const next = (at + step + found.length) % (found.length || 1);
			setAt(next);
			document.getElementById(`found-${next}`)?.scrollIntoView({ block: 'nearest' });
		}
		if (e.key === 'Enter') go(found[at]);
	};
	return html`<label>Servers, tools, sessions, nodes and pages
			<input role="combobox" aria-expanded=${found.length > 0} aria-controls="found" aria-activedescendant=${found.length ? `found-${at}` : undefined}
				value=${text} autofocus autocomplete="off" onInput=${(e) => (setText(e.target.value), setAt(0))} onKeyDown=${pressed} /></label>
		<ul id="found" role="listbox" aria-label="Found">${found.map((f, i) => html`<li key=${f.to} id="found-${i}" role="option" aria-selected=${i === at} onClick=${() => go(f)}>
			<span class="aside">${f.kind}</span> ${plain(f.name)} ${f.aside && html`<span class="aside">${plain(f.aside)}</span>`}</li>`)}</ul>
		${text && !found.length && html`<p role="status">${waits ? 'Searching…' : `Nothing has “${plain(text)}” in its name.`}</p>`}
		${text && partly.length > 0 && html`<p class="aside">Of the ${partly.join(' and ')} only the first ${most} were searched.</p>`}`;
}

/** matching are the things that have all words in their name, those that begin with the text first. @param {Found[]} all @param {string} text */
export function matching(all, text) {
	const words = text.toLowerCase().split(/\s+/).filter(Boolean);
	const id = /^[0-9a-f]{8,32}$/.test(text) ? [{ kind: 'session', name: text, to: `#/sessions/${text}` }] : [];
	const begins = (/** @type {Found} */ f) => Number(f.name.toLowerCase().startsWith(words[0] ?? ''));
	const found = all.filter((f) => words.every((w) => `${f.name} ${f.aside ?? ''} ${f.kind}`.toLowerCase().includes(w)));
	return [...found.sort((a, b) => begins(b) - begins(a)).slice(0, shown), ...(found.length ? [] : id)];
}

/** useAll is what can be found, asked for when the search is opened. */
function useAll(pages) {
	const [lists, set] = useState({ servers: [], tools: [], sessions: [], partly: [], waits: true });
	useEffect(() => {
		const ask = async (name, operation, path, query) => {
			if (!may(operation)) return;
			const page = await get(path, { limit: most, ...query }).catch(() => null); // what cannot be read is not found
			if (page) set((old) => ({ ...old, [name]: page.items, partly: page.next ? [...old.partly, name] : old.partly }));
		};
		Promise.all([
			ask('servers', 'upstreams.list', '/v1/upstreams'),
			ask('tools', 'tools.list', '/v1/tools'),
			ask('sessions', 'sessions.list', '/v1/sessions', { state: 'active' }),
		]).then(() => set((old) => ({ ...old, waits: false })));
	}, []);
	const link = (...parts) => `#/${parts.map(encodeURIComponent).join('/')}`;
	/** @type {Found[]} */
	const all = [
		...pages.map((p) => ({ kind: 'page', name: p.title, to: link(p.name) })),
		...(cluster.get().data?.members ?? []).map((m) => ({ kind: 'node', name: m.node, to: link('cluster', m.node) })),
		...lists.servers.map((u) => ({ kind: 'server', name: u.alias, to: link('servers', u.alias) })),
		...lists.tools.map((t) => ({ kind: 'tool', name: t.name, aside: t.title, to: t.hidden || t.held ? link('servers', t.server) : link('servers', t.server, t.own) })),
		...lists.sessions.map((s) => ({ kind: 'session', name: s.id.slice(0, 8), aside: [s.user.subject, s.client_info?.name ?? s.client_id].filter(Boolean).join(', '), to: link('sessions', s.id) })),
	];
	return { all, partly: lists.partly, waits: lists.waits };
}
