// The entry point: resumes the browser session, and renders the page that the URL names.
import { html, render, useEffect, useRef, useState } from './lib/html.js';
import { can, leaderlessSince, loadMe, me, signIn, staleSince, unreachableSince } from './lib/api.js';
import { watchCluster } from './lib/cluster.js';
import { redirect, route } from './lib/route.js';
import { useStore } from './lib/store.js';
import { owners, useOwnersUpdate } from './kinds/actions.js';
import { OutageBanner } from './shell/banners.js';
import { Sidebar, TopBar } from './shell/frame.js';
import { canRead, loadDeclaredPages, pages, sectionOf } from './shell/pages.js';
import { useShortcuts } from './shell/search.js';
import { NoRole, SignIn, Solo, takeReturnLink } from './shell/sign-in.js';
import { Card } from './ui/basics.js';
import { Overlays } from './ui/dialog.js';
import { Empty, ErrorBoundary, Loaded, Loading, Page, PermissionRequired, Section } from './ui/page.js';

function App() {
	const user = useStore(me);
	const [resumed, setResumed] = useState({ done: false, error: null });
	useEffect(() => {
		const code = /^#code=(.+)/.exec(location.hash)?.[1];
		if (code) redirect(takeReturnLink());
		(code ? signIn({ code }) : loadMe()).then(() => null, (e) => (e.code === 'unauthenticated' && !code ? null : e)).then((error) => setResumed({ done: true, error }));
	}, []);
	useEffect(() => void (user && setResumed({ done: true, error: null })), [user]);
	if (user) return html`<${Console} user=${user} />`;
	return resumed.done ? html`<${SignIn} error=${resumed.error} />` : html`<div class="solo"><${Loading} /></div>`;
}

/** @param {{user: API.Me}} props */
function Console({ user }) {
	const { all, complete } = useStore(pages);
	const readable = all.filter(canRead);
	const [name = readable[0]?.name, ...path] = useStore(route).path;
	const page = all.find((p) => p.name === name);
	const allowed = page && (canRead(page) || (page.openDetails && path.length > 0));
	const stale = [unreachableSince, leaderlessSince, staleSince].map(useStore).some(Boolean);
	const location = [name, ...path].join('/');
	const main = useRef(null);
	const first = useRef(location);
	useEffect(watchCluster, [can('cluster.status')]);
	useEffect(() => void loadDeclaredPages(), []);
	useShortcuts(readable);
	useOwnersUpdate();
	useStore(owners); // pages read it while they render
	useEffect(() => { // keyboard users continue in the new page
		if (location === first.current) return;
		first.current = '';
		if (!document.querySelector('dialog[open], .filters :is(input, select):focus')) main.current?.focus({ preventScroll: true });
		scrollTo(0, 0);
	}, [location]);
	if (!readable.length && !allowed) return complete ? html`<${NoRole} user=${user} />` : html`<${Solo} title="Loading"><${Loading} /><//>`;
	return html`<div class="app">
		<a class="skip" href="#content" onClick=${(e) => (e.preventDefault(), main.current.focus())}>Skip to content</a>
		<${Sidebar} user=${user} pages=${readable} current=${page} />
		<div class="sheet"><${TopBar} user=${user} current=${page} />
			<main id="content" tabindex="-1" ref=${main} class=${stale ? 'stale' : ''}><${OutageBanner} />
				${allowed ? html`<${ErrorBoundary} key=${name + (path.length % 2 ? '/' : '')}><${Section.Provider} value=${sectionOf(page, readable)}><${LazyPage} page=${page} path=${path} /><//><//>`
					: page ? html`<${Page} title=${page.title}><${Card}><${PermissionRequired} operation=${page.needs[0]} /><//><//>`
					: complete && html`<${Page} title="Page not found"><${Card}><${Empty} icon="search" title="This page does not exist">Check the URL, or select a page in the navigation.<//><//><//>`}
			</main>
		</div>
	</div><${Overlays} />`;
}

/** The modules of the pages that were loaded. */
const views = new Map();

/**
 * LazyPage loads a page's module on first use. A browser caches a failed import, so a retry reloads the tab.
 * @param {{page: import('./shell/pages.js').PageEntry, path: string[]}} props
 */
function LazyPage({ page, path }) {
	const module = page.kind ? 'declared' : page.name;
	const [state, setState] = useState({ error: null });
	useEffect(() => {
		import(`./pages/${module}.js`).then((m) => (views.set(module, m.default), setState({ error: null })), async () => {
			await loadMe().catch(() => {}); // shows the banner if the node is down
			setState({ error: { message: 'The page could not be downloaded.', hint: 'The node is unreachable, or was upgraded.' } });
		});
	}, []);
	const View = views.get(module);
	if (View) return html`<${View} path=${path} page=${page} />`;
	return html`<${Page} title=${page.title}><${Loaded} what="this page" of=${{ error: state.error, reload: () => location.reload() }} /><//>`;
}

if (location.hash.startsWith('#login=')) import('./kinds/server-login.js').then((m) => render(html`<${m.LoginReturn} />`, document.getElementById('root')));
else render(html`<${App} />`, document.getElementById('root'));
