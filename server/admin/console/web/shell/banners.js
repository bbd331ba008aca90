// Banners that apply to every page: the node is unreachable or behind, or the cluster has no leader.
import { html, useEffect, useState } from '../lib/html.js';
import { leaderlessSince, me, staleSince, unreachableSince } from '../lib/api.js';
import { cluster, unreadySelf } from '../lib/cluster.js';
import { clock, plain, span } from '../lib/format.js';
import { useStore } from '../lib/store.js';
import { Banner } from '../ui/basics.js';

/** OutageBanner shows the most severe problem with the connection to the cluster. */
export function OutageBanner() {
	const [unreachable, leaderless, stale] = [unreachableSince, leaderlessSince, staleSince].map(useStore);
	const members = useStore(cluster).data?.members ?? [];
	const self = me.get()?.node;
	const others = html`<${OtherNodes} members=${members.filter((m) => m.node !== self)} />`;
	const banner = (tone, title, text) => html`<${Banner} tone=${tone} role="alert" title=${title}>${text}<//>`;
	if (unreachable) return banner('bad', `Cannot reach ${self}.`, html`Data is from ${clock(unreachable)}. Retrying. ${others}`);
	if (leaderless) {
		const voters = members.filter((m) => m.voter).length;
		return banner('warn', html`No leader for <${Elapsed} since=${leaderless} />.`,
			html`Data is from ${clock(stale || leaderless)}. Changes are disabled until ${Math.floor(voters / 2) + 1} of ${voters} voters are reachable. <a href="#/cluster">View nodes</a>`);
	}
	if (stale) return banner('warn', html`${self} has had no contact with the leader for <${Elapsed} since=${stale} />.`, html`Data is from ${clock(stale)}. ${others}`);
	const unready = unreadySelf();
	return unready && banner('warn', `${self} is not ready: ${plain(unready.detail)}.`, html`Data can be stale. ${others}`);
}

/** Elapsed counts seconds, which a screen reader does not announce. @param {{since: number}} props */
function Elapsed({ since }) {
	const [, rerender] = useState({});
	useEffect(() => {
		const timer = setInterval(() => rerender({}), 1000);
		return () => clearInterval(timer);
	}, []);
	return html`<span aria-live="off">${span(Date.now() - since)}</span>`;
}

/** OtherNodes links to the same page on other nodes, with ready nodes first. @param {{members: API.MemberStatus[]}} props */
function OtherNodes({ members }) {
	const known = members.filter((m) => m.admin_addr && m.state !== 'replaced').sort((a, b) => Number(b.state === 'ready') - Number(a.state === 'ready'));
	const link = (/** @type {API.MemberStatus} */ m) => html`<a href=${`${location.protocol}//${m.admin_addr}/console/${location.hash}`}>${m.node}</a>`;
	return known.length > 0 && html`Open this page on ${known.map((m, i) => html`${i > 0 && (i === known.length - 1 ? ' or ' : ', ')}${link(m)}`)}.`;
}
