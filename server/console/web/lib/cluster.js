// The picture of the cluster that all pages share, asked for once.
import { get, may, silentSince, whoAmI } from './api.js';
import { every } from './data.js';
import { store } from './store.js';

/** @type {import('./store.js').Store<import('./data.js').Data<API.ClusterStatus>>} */
export const cluster = store({ data: undefined, error: null, at: 0, reload: refresh });

/** Since when no leader is known; 0: there is one. */
export const leaderlessSince = store(0);

/** refresh asks now: after a change, its effect should be seen at once. */
export async function refresh() {
	if (!may('cluster.status')) return whoAmI().catch(() => {}); // so that the end of the session, or of the node, is noticed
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
	const end = every(() => (cannotChange() ? 2000 : 10_000), refresh); // each request costs the node, and most say what the last one did
	return () => {
		end();
		cluster.set({ data: undefined, error: null, at: 0, reload: refresh }); // who signs in next may not see it
		leaderlessSince.set(0);
	};
}

/** cannotChange says why nothing can be changed now; '' if it can. */
export function cannotChange() {
	if (silentSince.get()) return 'This node does not answer.';
	if (leaderlessSince.get()) return 'The cluster has no leader: changes must wait.';
	return '';
}
