// The parts that pages are made of.
import { Component, html, useEffect, useLayoutEffect, useRef, useState } from './html.js';
import { refresh, useWhyNot, worded } from './cluster.js';
import { store, useStore } from './store.js';
import { clock, plain } from './words.js';

let anyPage = false; // was shown before

/** Page is the frame of every page: its title, what can be done, and the content. */
export function Page({ title, actions, children }) {
	useEffect(() => {
		// The page that had the focus is gone: who uses the keyboard goes on in this one.
		if (anyPage && document.activeElement === document.body) document.getElementById('content').focus({ preventScroll: true });
		anyPage = true;
	}, []);
	useEffect(() => {
		document.title = `${plain(title)} · mcpraft`;
	}, [title]);
	return html`<main id="content" tabindex="-1">
		<header class="title"><h1>${plain(title)}</h1><div class="actions">${actions}</div></header>
		${children}
	</main>`;
}

/**
 * Loaded shows what useData has read: its content, why there is none, or that it is on its way. What was
 * read before an error stays, with its age.
 * @param {{of: import('./data.js').Data<any>, children: (data: any) => any}} props
 */
export function Loaded({ of, children }) {
	const told = of.error?.code === 'silent'; // by the band on top
	if (told && !of.data) return html`<p class="aside">This is shown when the node answers again.</p>`;
	return html`${of.error && !told && html`<${Problem} error=${of.error} retry=${of.reload} />
		${of.data && html`<p class="aside">What is below is as of ${clock(of.at)}.</p>`}`}
		${of.data ? children(of.data) : !of.error && html`<${Loading} />`}`;
}

/** Loading shows after 300 ms that something is on its way: pages do not flicker for less. */
export function Loading() {
	const [late, set] = useState(false);
	useEffect(() => {
		const timer = setTimeout(() => set(true), 300);
		return () => clearTimeout(timer);
	}, []);
	return late && html`<p class="loading" role="status">Loading…</p>`;
}

/** Problem is an error in the words of the node, with what to do. @param {{error: import('./api.js').Failure, retry?: () => unknown}} props */
export function Problem({ error, retry }) {
	return html`<div class="problem" role="alert">
		<p><strong>${worded(error.message)}</strong></p>
		${error.hint && html`<p>${worded(error.hint)}</p>`}
		<p class="aside">
			${retry && html`<button type="button" onClick=${retry}>Try again</button> `}
			${error.requestID && html`Request <code>${error.requestID}</code>`}
		</p>
	</div>`;
}

/** Safe keeps a page that breaks while it is drawn from taking the others with it. */
export class Safe extends Component {
	state = { error: null };

	componentDidCatch(error) {
		console.error(error);
		this.setState({ error });
	}

	componentDidUpdate(/** @type {{at: string}} */ before) {
		if (this.state.error && before.at !== this.props.at) this.setState({ error: null });
	}

	render({ children }, { error }) {
		if (!error) return children;
		return html`<main id="content" tabindex="-1"><h1>This page broke</h1><${Problem} error=${{ message: String(error.message), hint: 'The other pages work. The console of the browser has the details.' }} retry=${() => this.setState({ error: null })} /></main>`;
	}
}

/** Empty says what would be here and how it gets here. @param {{children: any, command?: string}} props */
export const Empty = ({ children, command }) => html`<div class="empty"><p>${children}</p>${command && html`<${Command} line=${command} />`}</div>`;

/**
 * Table has a row for each item. The first column is a header of its row; on narrow screens each row becomes
 * a card. Numbers are right-aligned.
 * @param {{label: string, columns: {title: string, number?: boolean, cell: (item: any) => any}[], items: any[], id: (item: any) => string}} props
 */
export function Table({ label, columns, items, id }) {
	return html`<table aria-label=${label}>
		<thead><tr>${columns.map((c) => html`<th scope="col" class=${c.number ? 'number' : ''}>${c.title}</th>`)}</tr></thead>
		<tbody>${items.map((item) => html`<tr key=${id(item)}>
			${columns.map((c, i) => (i ? html`<td data-title=${c.title} class=${c.number ? 'number' : ''}>${c.cell(item)}</td>` : html`<th scope="row">${c.cell(item)}</th>`))}
		</tr>`)}</tbody>
	</table>`;
}

/** Facts are pairs of a name and a value; those without a value are left out. @param {{of: [string, any][]}} props */
export const Facts = ({ of }) => html`<dl class="facts">${of.filter(([, value]) => value || value === 0)
	.map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;

/** State is a word for how something stands, with a sign that does not need colour. @param {{is: 'good' | 'wait' | 'bad' | 'off', children: any}} props */
export const State = ({ is, children }) => html`<span class="state ${is}"><span aria-hidden="true">${{ good: '●', wait: '◐', bad: '▲', deny: '■', off: '○' }[is]}</span> ${children}</span>`;

const standing = { ready: 'good', 'not ready': 'wait', unreachable: 'bad', replaced: 'off' };

/** NodeState is how a node stands, in the picture that the cluster has of it. @param {{of: API.MemberStatus, why?: boolean}} props */
export const NodeState = ({ of, why }) => html`<${State} is=${standing[of.state] ?? 'wait'}>${of.state}${why && of.detail && `: ${plain(of.detail)}`}<//>`;

/** Command is the line of a shell that does the same, to be copied. @param {{line: string}} props */
export function Command({ line }) {
	const [copied, set] = useState(false);
	const copy = async () => {
		await navigator.clipboard?.writeText(line); // only pages over TLS or of this machine have a clipboard
		set(true);
		setTimeout(() => set(false), 2000);
	};
	return html`<div class="command"><code>${line}</code>${navigator.clipboard && html`<button type="button" onClick=${copy}>${copied ? 'Copied' : 'Copy'}</button>`}</div>`;
}

const said = store({ text: '' });

/** say tells people, also those who cannot see it, that something was done. @param {string} text */
export const say = (text) => said.set({ text });

/** Said is where say says it. */
export function Said() {
	const { text } = useStore(said);
	useEffect(() => {
		if (!text) return;
		const timer = setTimeout(() => said.set({ text: '' }), 6000);
		return () => clearTimeout(timer);
	}, [text]);
	return html`<div class="said" role="status">${text && html`<p>${text}</p>`}</div>`;
}

/**
 * Do is a button that changes something. While nothing can be changed it is disabled and says why. It first
 * asks, and shows the command that does the same; with `type`, what must be typed to confirm. Where
 * several buttons have the same label, `about` tells them apart for those who do not see where they are.
 * @param {{label: string, about?: string, run: () => Promise<unknown>, done: string, command: string, ask: any, type?: string, danger?: boolean}} props
 */
export function Do({ label, about, run, done, command, ask, type, danger }) {
	const [open, setOpen] = useState(false);
	const [busy, setBusy] = useState(false);
	const [error, setError] = useState(null);
	const [typed, setTyped] = useState('');
	const why = useWhyNot();
	const go = async () => {
		setBusy(true);
		setError(null);
		try {
			await run();
			setOpen(false);
			say(done);
			refresh();
		} catch (e) {
			setError(e);
		}
		setBusy(false);
	};
	const submit = (/** @type {Event} */ e) => {
		e.preventDefault();
		e.stopPropagation(); // the button may be in another form
		go();
	};
	return html`<button type="button" class=${danger ? 'danger' : ''} disabled=${busy || !!why} title=${why} aria-label=${about && `${label} ${about}`} onClick=${() => (setError(null), setTyped(''), setOpen(true))}>${label}</button>
		${open && html`<${Dialog} title=${label.replace(/…$/, '')} close=${() => setOpen(false)}><form onSubmit=${submit}>
			<p>${ask}</p>
			${type && html`<label>Type <code>${type}</code> to go on <input value=${typed} onInput=${(e) => setTyped(e.target.value)} autocomplete="off" /></label>`}
			<p class="aside">The same on a command line:</p><${Command} line=${command} />
			${error && html`<${Problem} error=${error} />`}
			<div class="actions">
				<button class=${danger ? 'danger' : 'first'} disabled=${busy || !!why || (type && typed !== type)}>${busy ? 'Working…' : label.replace(/…$/, '')}</button>
				<button type="button" onClick=${() => setOpen(false)}>Cancel</button>
			</div>
		</form><//>`}`;
}

/** Dialog is in front of the page until it is closed. @param {{title: string, close: () => void, children: any}} props */
export function Dialog({ title, close, children }) {
	const ref = useRef(null);
	useLayoutEffect(() => { // before anything else is typed
		const before = document.activeElement;
		ref.current.showModal();
		return () => queueMicrotask(() => { // when the page is drawn: the button may be usable again, or gone with its row
			const back = before instanceof HTMLElement && before.isConnected ? before : document.getElementById('content');
			back?.focus({ preventScroll: true });
		});
	}, []);
	return html`<dialog ref=${ref} aria-label=${title} onClose=${close}><h2>${title}</h2>${children}</dialog>`;
}
