// The cluster status, which all pages share.
import { can, get, leaderlessSince, loadMe, me, staleSince, unreachableSince } from './api.js';
import { changes, every } from './data.js';
import { sentence } from './format.js';
import { store, useStore } from './store.js';

/** @type {import('./store.js').Store<import('./data.js').Data<API.ClusterStatus>>} */
export const cluster = store({ data: undefined, error: null, at: 0, reload });

async function reload() {
	if (!can('cluster.status')) {
		reset();
		return loadMe().catch(() => {}); // detects the end of the session, and a node failure
	}
	try {
		const data = await get('/v1/cluster/status');
		cluster.set({ data, error: null, at: Date.now(), reload });
		leaderlessSince.set(data.leader ? 0 : leaderlessSince.get() || Date.now());
	} catch (error) {
		cluster.set({ ...cluster.get(), error });
	}
}

function reset() {
	cluster.set({ data: undefined, error: null, at: 0, reload });
	leaderlessSince.set(0);
}

/** watchCluster polls the status, more often during a failure. It returns a function that stops polling. */
export function watchCluster() {
	reload();
	const stop = every(() => (writeBlocker() || staleSince.get() || unreadySelf() ? 2000 : 10_000), reload);
	const unwatch = changes.watch(reload);
	return () => (stop(), unwatch(), reset());
}

/** clusterProblems returns the problems of the nodes. A failing server does not affect cluster health. @param {API.ClusterStatus} status */
export const clusterProblems = (status) => (status.attention ?? []).filter((p) => p.level === 'fail' && !p.upstream).map((p) => p.text);

/** apiText capitalizes a message from the API, unless it starts with the name of a node. @param {string} text */
export const apiText = (text) => sentence(text, cluster.get().data?.members.map((m) => m.node));

/** unreadySelf returns the node that serves the page, if that node is not ready. */
export const unreadySelf = () => cluster.get().data?.members.find((m) => m.node === me.get()?.node && m.state === 'not ready');

function writeBlocker() {
	if (unreachableSince.get()) return 'Changes are disabled while this node is unreachable.';
	if (leaderlessSince.get()) return 'Changes are disabled while the cluster has no leader.';
	return '';
}

/** useWriteBlocker returns the reason that changes are disabled, or ''. */
export const useWriteBlocker = () => (useStore(unreachableSince), useStore(leaderlessSince), writeBlocker());
