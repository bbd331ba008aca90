// The status of nodes and of the cluster.
import { html } from '../lib/html.js';
import { unreachableSince } from '../lib/api.js';
import { clusterProblems } from '../lib/cluster.js';
import { plural } from '../lib/format.js';
import { useStore } from '../lib/store.js';
import { Badge } from './basics.js';

/** nodeStatus returns the properties of a node's badge. @param {API.MemberStatus} node @returns {{tone: import('./basics.js').Tone, icon?: string, label: string}} */
export function nodeStatus(node) {
	if (node.state === 'ready') return node.alarms?.length ? { tone: 'warn', label: plural(node.alarms.length, 'alarm') } : { tone: 'ok', label: 'Healthy' };
	if (node.state === 'unreachable') return { tone: 'bad', label: 'Unreachable' };
	if (node.state === 'data lost') return { tone: 'bad', label: 'Data lost' };
	if (node.state === 'replaced') return { tone: 'off', label: 'Replaced' };
	return node.lag > 0 ? { tone: 'info', icon: 'clock', label: 'Catching up' } : { tone: 'warn', label: 'Not ready' };
}

/** isAbsent reports whether the cluster has no contact with a member. @param {API.MemberStatus} node */
export const isAbsent = (node) => node.state === 'unreachable' || node.state === 'data lost';

/** nodeRole returns the node's role in Raft. @param {API.MemberStatus} node */
export const nodeRole = (node) => (node.voter ? { leader: 'Leader', follower: 'Follower', candidate: 'Candidate' }[node.role] ?? 'Voter' : 'Non-voter');

/** @param {{node: API.MemberStatus}} props */
export function NodeBadge({ node }) {
	const { tone, icon, label } = nodeStatus(node);
	return html`<${Badge} tone=${tone} icon=${icon}>${label}<//>`;
}

/** HealthBadge covers quorum, nodes and alarms, but not upstream errors or denials. @param {{status: API.ClusterStatus}} props */
export function HealthBadge({ status }) {
	if (useStore(unreachableSince)) return html`<${Badge} tone="off">Health unknown<//>`;
	if (!status.leader) return html`<${Badge} tone="bad">No leader<//>`;
	return clusterProblems(status).length ? html`<${Badge} tone="warn">Cluster degraded<//>` : html`<${Badge} tone="ok">Cluster healthy<//>`;
}
