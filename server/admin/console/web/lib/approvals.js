// The number of pending approvals, which the sidebar and the Overview page share.
import { useEffect } from './html.js';
import { can } from './api.js';
import { useAll } from './data.js';
import { store } from './store.js';

/** The number of pending requests that the user is allowed to see. */
export const pendingApprovals = store(0);

/** usePendingApprovals reads the pending requests, and updates pendingApprovals. Each poll is audited. @param {number} ms */
export function usePendingApprovals(ms) {
	const pending = useAll(can('approvals.list') && '/v1/approvals', { state: 'pending' }, ms);
	useEffect(() => {
		if (pending.data || !can('approvals.list')) pendingApprovals.set(pending.data?.items.length ?? 0);
	}, [pending.data]);
	return pending;
}
