// The sidebar and the top bar.
import { html, useRef } from '../lib/html.js';
import { signOut, unreachableSince } from '../lib/api.js';
import { pendingApprovals, usePendingApprovals } from '../lib/approvals.js';
import { cluster } from '../lib/cluster.js';
import { plain, sentence, subjectName } from '../lib/format.js';
import { docs, href } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { nextTheme, theme } from '../lib/theme.js';
import { Menu } from '../ui/actions.js';
import { Icon } from '../ui/basics.js';
import { openDialog } from '../ui/dialog.js';
import { pageTitle } from '../ui/page.js';
import { HealthBadge } from '../ui/status.js';
import { groupOf, groups, sectionOf } from './pages.js';
import { Search, Shortcuts } from './search.js';

/** @param {{user: API.Me, pages: import('./pages.js').PageEntry[], current?: import('./pages.js').PageEntry}} props */
export function Sidebar({ user, pages, current }) {
	const ref = useRef(null);
	usePendingApprovals(30_000);
	const pending = useStore(pendingApprovals);
	const badge = pending > 0 && html`<span class="badge warn end">${pending}<span class="sr"> pending</span></span>`;
	const closeOnPhone = (/** @type {Event} */ e) => /** @type {Element} */ (e.target).closest('a') && ref.current.hidePopover();
	const account = [
		{ label: `Theme: ${sentence(useStore(theme).choice)}`, icon: 'settings', readOnly: true, run: nextTheme },
		{ label: 'Keyboard shortcuts', icon: 'info', readOnly: true, run: () => openDialog(Shortcuts, { pages }) },
		{ label: 'Sign out', icon: 'lock', readOnly: true, run: signOut },
	];
	return html`<nav class="side" id="nav" aria-label="Main" popover="auto" ref=${ref} onClick=${closeOnPhone}>
		<a class="brand" href="#/"><svg aria-hidden="true"><use href="#i-mark" /></svg>mcpraft</a>
		<button type="button" class="btn" aria-keyshortcuts="/" onClick=${() => openDialog(Search, { pages })}><${Icon} name="search" />Search<kbd class="end" aria-hidden="true">/</kbd></button>
		${groups.map((group) => {
			const members = pages.filter((p) => groupOf(p) === group && sectionOf(p, pages)[0] === p);
			return html`${group && members.length > 0 && html`<small>${group}</small>`}
				${members.map((p) => html`<a class="item" href=${href(p.name)} aria-current=${p === sectionOf(current, pages)[0] ? 'page' : undefined}><${Icon} name=${p.icon} />${p.title}${p.name === 'approvals' && badge}</a>`)}`;
		})}
		<footer>
			<a class="item" href=${docs('README.md')} target="_blank" rel="noreferrer"><${Icon} name="docs" />Documentation</a><hr />
			<${Menu} name="account" actions=${account}><${Icon} name="user" /><span class="sr">Account:</span><span class="grow cut">${subjectName(user.subject, user.name)}</span><${Icon} name="more" /><//>
		</footer>
	</nav>`;
}

/** @param {{user: API.Me, current?: import('./pages.js').PageEntry}} props */
export function TopBar({ user, current }) {
	const title = useStore(pageTitle);
	const status = useStore(cluster).data;
	const connection = useStore(unreachableSince) ? 'Disconnected from' : 'Connected to';
	const crumb = (/** @type {string} */ link, /** @type {string} */ text) => html`<a class="muted wide" href=${link}>${text}</a><${Icon} name="right" style="muted wide" />`;
	return html`<header class="top">
		<button type="button" class="btn icon narrow" aria-label="Open navigation" popovertarget="nav"><${Icon} name="menu" /></button>
		<span class="brand narrow"><svg role="img" aria-label="mcpraft"><use href="#i-mark" /></svg></span>
		${crumb('#/', plain(user.cluster || 'mcpraft'))}${current && current.title !== title && crumb(href(current.name), current.title)}
		<b class="grow cut">${title}</b><small class="wide">${connection} ${user.node}</small>
		${status && html`<a href="#/cluster"><${HealthBadge} status=${status} /></a>`}
	</header>`;
}
