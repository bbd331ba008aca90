// The picture of the cluster that all pages share, asked for once.
import { get, leaderlessSince, may, me, shownFrom, silentSince, whoAmI } from './api.js';
import { every } from './data.js';
import { store, useStore } from './store.js';
import { sentence } from './words.js';

/** @type {import('./store.js').Store<import('./data.js').Data<API.ClusterStatus>>} */
export const cluster = store({ data: undefined, error: null, at: 0, reload: refresh });

/** refresh asks now: after a change, its effect should be seen at once. */
export async function refresh() {
	if (!may('cluster.status')) {
		forget();
		return whoAmI().catch(() => {}); // so that the end of the session, or of the node, is noticed
	}
	try {
		const data = await get('/v1/cluster/status');
		cluster.set({ data, error: null, at: Date.now(), reload: refresh });
		leaderlessSince.set(data.leader ? 0 : leaderlessSince.get() || Date.now());
	} catch (error) {
		cluster.set({ ...cluster.get(), error });
	}
}

/** follow keeps the picture current until the function that it returns is called. */
export function follow() {
	refresh();
	const troubled = () => cannotChange() || shownFrom.get() || unready();
	const end = every(() => (troubled() ? 2000 : 10_000), refresh); // each request costs the node, and most say what the last one did
	return () => (end(), forget());
}

/** forget is for when the user may no longer see the picture, or another one comes. */
function forget() {
	cluster.set({ data: undefined, error: null, at: 0, reload: refresh });
	leaderlessSince.set(0);
}

/** worded is `sentence` that knows the names of the nodes. @param {string} text */
export const worded = (text) => sentence(text, cluster.get().data?.members.map((m) => m.node));

/** unready is the node that answers, if it is not ready. */
export const unready = () => cluster.get().data?.members.find((m) => m.node === me.get()?.node && m.state === 'not ready');

/** useWhyNot is cannotChange for what is drawn. */
export const useWhyNot = () => (useStore(silentSince), useStore(leaderlessSince), cannotChange());

/** cannotChange says why nothing can be changed now; '' if it can. */
function cannotChange() {
	if (silentSince.get()) return 'This node does not answer.';
	if (leaderlessSince.get()) return 'The cluster has no leader: changes must wait.';
	return '';
}
