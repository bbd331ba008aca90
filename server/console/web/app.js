// The frame around the pages: who is signed in, where one can go, and which page is shown.
import { html, render, useEffect, useState } from './lib/html.js';
import { at, ended, get, may, me, signIn, signOut, silentSince, whoAmI } from './lib/api.js';
import { Bands } from './lib/bands.js';
import { cluster, follow } from './lib/cluster.js';
import { Search } from './lib/search.js';
import { useStore } from './lib/store.js';
import { Command, Loading, Page, Problem, Safe, Said } from './lib/ui.js';
import { command, plain, plural } from './lib/words.js';

// Pages are modules of their own, loaded when somebody goes there. Without any of the operations that it shows,
// a page is not offered. With g and its key one goes there.
const pages = [
	{ name: 'now', title: 'Now', key: 'n', needs: ['cluster.status'] },
	{ name: 'servers', title: 'Servers', key: 's', needs: ['upstreams.list'] },
	{ name: 'sessions', title: 'Sessions', key: 'e', needs: ['sessions.list'] },
	{ name: 'cluster', title: 'Cluster', key: 'c', needs: ['cluster.status'] },
	{ name: 'backups', title: 'Backups', key: 'b', needs: ['backups.status'] },
	{ name: 'access', title: 'Access', key: 'a', needs: ['tokens.list', 'access.show', 'access.explain', 'limits.list', 'credentials.list', 'firewall.show'] },
	{ name: 'audit', title: 'Audit', key: 'u', needs: ['audit.read'] },
];

/** place is what the address says: #/servers/files is ['servers', 'files']. */
const place = () => location.hash.replace(/^#\/?/, '').split('/').filter(Boolean).map(decoded);

function decoded(/** @type {string} */ part) {
	try {
		return decodeURIComponent(part);
	} catch {
		return part; // somebody has typed a %
	}
}

function usePlace() {
	const [now, set] = useState(place);
	useEffect(() => {
		const moved = () => {
			set(place());
			document.getElementById('content')?.focus({ preventScroll: true });
			scrollTo(0, 0);
		};
		addEventListener('hashchange', moved);
		return () => removeEventListener('hashchange', moved);
	}, []);
	return now;
}

function App() {
	const user = useStore(me);
	const [first, set] = useState({ asked: false, error: null });
	useEffect(() => {
		const code = /^#code=(.+)/.exec(location.hash)?.[1];
		if (code) history.replaceState(null, '', '#/');
		(code ? signIn({ code }) : whoAmI()).then(() => null, (e) => (e.code === 'unauthenticated' && !code ? null : e)).then((error) => set({ asked: true, error }));
	}, []);
	useEffect(() => void (user && set({ asked: true, error: null })), [user]);
	if (user) return html`<${Signed} user=${user} />`;
	return first.asked ? html`<${SignIn} error=${first.error} />` : html`<main class="alone" id="content"><h1>mcpraft</h1><${Loading} /></main>`;
}

function Signed({ user }) {
	const now = useStore(cluster).data;
	const silent = useStore(silentSince);
	const shown = pages.filter((p) => p.needs.some(may));
	const [name = shown[0]?.name, ...rest] = usePlace();
	useEffect(follow, [may('cluster.status')]);
	if (!shown.length) return html`<${NoRole} user=${user} />`;
	const page = pages.find((p) => p.name === name);
	const ready = now?.members.filter((m) => m.state === 'ready').length;
	return html`<a class="skip" href="#content" onClick=${(e) => (e.preventDefault(), document.getElementById('content')?.focus())}>Go to the content</a>
		<header class="top">
			<a class="home" href="#/">${plain(user.cluster || 'mcpraft')}</a>
			${now && !silent && html`<span class="summary">
				${now.leader ? html`led by ${now.leader}` : 'no leader'} · ${ready} of ${plural(now.members.length, 'node')}
				${now.problems.length > 0 && html` · <a class="bad" href="#/now">▲ ${plural(now.problems.length, 'problem')}</a>`}
			</span>`}
			<span class="user">${plain(user.name)} at ${user.node} <${Search} pages=${shown} /> <button type="button" onClick=${signOut}>Sign out</button></span>
		</header>
		<nav aria-label="Pages">${shown.map((p) => html`<a href="#/${p.name}" aria-current=${p === page ? 'page' : undefined}>${p.title}</a>`)}</nav>
		<${Bands} />
		<div class=${silent ? 'old' : ''}>${!page ? html`<${Page} title="There is no page here"><p>The address may be misspelt. Choose a page above.</p><//>`
			: !shown.includes(page) ? html`<${NotAllowed} page=${page} user=${user} />`
			: html`<${Safe} key=${name} at=${rest.join('/')}><${Lazy} page=${page} path=${rest} /><//>`}</div>
		<${Said} />`;
}

/** NotAllowed is for who follows a link to a page that their roles do not allow. */
const NotAllowed = ({ page, user }) => html`<${Page} title=${page.title}>
	<p class="problem"><strong>You may not see this page.</strong> It takes the right to <code>${page.needs[0]}</code>, which none of your roles gives.</p>
	<p>Sign in as somebody else, or ask an administrator. This tells which roles would do:</p>
	<${Command} line=${command('mcpraft', 'auth', 'can-i', page.needs[0], '--as', user.subject)} />
<//>`;

/** NoRole is for who is known and may do nothing here. */
const NoRole = ({ user }) => html`<main class="alone" id="content">
	<h1>There is nothing that you may see</h1>
	<p>This cluster knows you as <code>${plain(user.subject)}</code>. None of your roles allows a page of the console. An administrator can let you look around:</p>
	<${Command} line=${user.subject.startsWith('token/') ? command('mcpraft', 'token', 'roles', user.subject.slice(6), '--add', 'viewer') : command('mcpraft', 'auth', 'grant', 'viewer', user.subject)} />
	<p><button type="button" onClick=${signOut}>Sign out</button></p>
</main>`;

/** Lazy is a page, once its module is there. A browser does not ask twice for one that it has missed: it must begin anew. */
function Lazy({ page, path }) {
	const [{ View, failed }, set] = useState({ View: null, failed: false });
	const silent = useStore(silentSince);
	useEffect(() => {
		import(`./pages/${page.name}.js`).then((m) => set({ View: m.default, failed: false }), () => whoAmI().catch(() => {}).then(() => set({ View: null, failed: true })));
	}, []);
	if (View) return html`<${View} path=${path} />`;
	const error = { message: 'This page could not be loaded.', hint: silent ? 'It comes from the node, too. Go on at another one, or wait until this one is back.' : 'The node may have been away, or upgraded.' };
	return html`<${Page} title=${page.title}>${failed ? html`<${Problem} error=${error} retry=${!silent && (() => location.reload())} />` : html`<${Loading} />`}<//>`;
}

function SignIn({ error: first }) {
	const [error, setError] = useState(first);
	const [busy, setBusy] = useState(false);
	const [issuers, setIssuers] = useState([]);
	const why = useStore(ended);
	useEffect(() => {
		document.title = 'Sign in · mcpraft';
		get('/console/logins').then((told) => setIssuers(told.issuers), setError);
	}, []);
	const submit = async (/** @type {SubmitEvent} */ e) => {
		e.preventDefault();
		setBusy(true);
		try {
			await signIn({ token: String(new FormData(/** @type {HTMLFormElement} */ (e.target)).get('token')) });
		} catch (e) {
			setError(e);
			setBusy(false);
		}
	};
	return html`<main class="alone" id="content">
		<h1>mcpraft</h1>
		${why && !error && html`<${Problem} error=${{ message: 'You were signed out.', hint: `${why.message}. Sign in again to go on where you were.` }} />`}
		<form onSubmit=${submit}>
			<label>API token <input name="token" type="password" autocomplete="current-password" required autofocus /></label>
			<button class="first" disabled=${busy}>${busy ? 'Signing in…' : 'Sign in'}</button>
		</form>
		${issuers.map((name) => html`<p><a class="button" href=${at(`/console/login/${encodeURIComponent(name)}`)}>Sign in with ${plain(name)}</a></p>`)}
		${error && html`<${Problem} error=${error} />`}
		<p class="aside">On a machine where commands of mcpraft work, <code>mcpraft console</code> opens this page signed in, and <code>mcpraft token show</code> prints the token.</p>
	</main>`;
}

render(html`<${App} />`, document.body);
