// What concerns all that a page shows, said above it: the node is gone, there is no leader, or the node is behind.
import { html, useEffect, useState } from './html.js';
import { leaderlessSince, me, shownFrom, silentSince } from './api.js';
import { cluster, unready } from './cluster.js';
import { useStore } from './store.js';
import { clock, plain, span } from './words.js';

export function Bands() {
	const silent = useStore(silentSince);
	const leaderless = useStore(leaderlessSince);
	const from = useStore(shownFrom);
	const members = useStore(cluster).data?.members ?? [];
	const here = me.get()?.node;
	const elsewhere = html`<${Elsewhere} members=${members.filter((m) => m.node !== here)} />`;
	const own = unready();
	if (silent) return html`<${Band} is="bad" since=${silent} says="${here} has not answered">What is shown is as of ${clock(silent)}; this page keeps asking. ${elsewhere}<//>`;
	if (leaderless) {
		return html`<${Band} is="wait" since=${leaderless} says="No leader">You can read${from > 0 && `, as of ${clock(from)}`}; changes must wait until a majority of the voters is back.
			${' '}<a href="#/cluster">See which nodes are missing</a>.<//>`;
	}
	if (from) return html`<${Band} is="wait" since=${from} says="${here} has not heard from the leader">What is shown is as of ${clock(from)}. ${elsewhere}<//>`;
	if (own) return html`<${Band} is="wait" says="${here} is not ready: ${plain(own.detail)}">What is shown may be old. ${elsewhere}<//>`;
	return null;
}

/** Band is read out once: the seconds that it counts are not. */
function Band({ is, says, since, children }) {
	const [, again] = useState({});
	useEffect(() => {
		const timer = setInterval(() => again({}), 1000);
		return () => clearInterval(timer);
	}, []);
	return html`<div class="band ${is}" role="alert"><strong>${says}${since && html`<span aria-live="off"> for ${span(Date.now() - since)}</span>`}.</strong> ${children}</div>`;
}

/** Elsewhere leads to the same page at other nodes, those that were ready when last heard of first. */
function Elsewhere({ members }) {
	const known = members.filter((m) => m.admin_addr && m.state !== 'replaced').sort((a, b) => Number(b.state === 'ready') - Number(a.state === 'ready'));
	const link = (/** @type {API.MemberStatus} */ m) => html`<a href=${`${location.protocol}//${m.admin_addr}/console/${location.hash}`}>${m.node}</a>`;
	return known.length > 0 && html`Go on at ${known.map((m, i) => html`${i > 0 && (i === known.length - 1 ? ' or ' : ', ')}${link(m)}`)}.`;
}
