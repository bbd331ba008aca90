// The actions that change the cluster's membership and leadership.
import { call, path } from '../lib/api.js';
import { command, plural, sentence } from '../lib/format.js';
import { html } from '../lib/html.js';
import { href } from '../lib/route.js';
import { store, useStore } from '../lib/store.js';
import { Banner } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';

/** @typedef {import('../ui/actions.js').Action} Action */

/** @type {Action} */
export const addNodeAction = { label: 'Add node', icon: 'plus', needs: 'members.add', run: () => confirm({
	title: 'Add node',
	text: 'Start the node first, so that it is waiting to join. It joins as a non-voter, and becomes a voter after it has caught up.',
	fields: [{ name: 'node', label: 'Node name', placeholder: 'node-4' }, { name: 'peer_addr', label: 'Peer address', placeholder: '10.0.0.4:7442', help: 'The host and port of the node’s peer listener.' }],
	button: 'Add node',
	command: ({ node, peer_addr: address }) => command('mcpraft', 'cluster', 'add', node.trim() || 'NODE', address.trim() || 'PEER_ADDR'),
	run: ({ node, peer_addr: address }) => call('PUT', path`/v1/cluster/members/${node.trim()}`, { body: { peer_addr: address.trim() } }),
	done: 'Node added.',
}) };

/** transferAction transfers leadership to a node, or to the most up-to-date voter. @param {API.ClusterStatus} status @param {string} [to] @returns {Action} */
export const transferAction = (status, to) => ({ label: to ? 'Transfer leadership here' : 'Transfer leadership', icon: 'leader', needs: 'leader.transfer', run: () => confirm({
	title: to ? `Transfer leadership to ${to}?` : 'Transfer leadership?',
	text: `${to ?? 'The most up-to-date voter'} replaces ${status.leader} as the leader. Writes pause during the transfer, usually for less than a second.`,
	button: 'Transfer leadership',
	command: command('mcpraft', 'cluster', 'leader', 'transfer', to && '--to', to),
	run: () => call('POST', '/v1/cluster/leader', { body: { to } }),
	done: to ? `Leadership transferred to ${to}.` : 'Leadership transferred.',
}) });

/** Progress shows the current step of a removal. @param {{of: import('../lib/store.js').Store<string>}} props */
function Progress({ of }) {
	const step = useStore(of);
	return step && html`<${Banner} icon="clock" role="status" title="${sentence(step)}.">Keep this page open. If you close it, the node remains a member.<//>`;
}

/** removeNode moves a node's homes, and removes the node. @param {string} node @param {boolean} retire @param {(step: string) => void} onStep */
async function removeNode(node, retire, onStep) {
	try {
		const result = await call('POST', path`/v1/cluster/members/${node}/decommission`, { body: { retire }, onStep });
		if (result.remaining_files) {
			result.warnings = [`Keep the disk of ${node}, which still has files. To list them, run: ${command('mcpraft', 'upstreams', 'files', '--node', node)}`];
		}
		return result;
	} finally {
		onStep('');
	}
}

/** @param {string} node @returns {Action} */
function removeAction(node) {
	const run = () => {
		const step = store('');
		confirm({
			title: `Remove node ${node}?`,
			text: `The homes of stdio servers move to the other nodes first. The removal is permanent. ${node} can join again only with an empty data directory.`,
			details: html`<${Progress} of=${step} />`,
			fields: [{ name: 'certificates', label: 'Certificates', options: [{ value: 'keep', label: 'Leave them valid' }, { value: 'revoke', label: 'Revoke them' }] }],
			danger: true,
			typeName: node,
			button: 'Remove node',
			command: ({ certificates }) => command('mcpraft', 'cluster', 'remove', node, certificates === 'revoke' && '--retire'),
			run: ({ certificates }) => removeNode(node, certificates === 'revoke', step.set),
			done: ({ homes }) => (homes ? `Node ${node} removed, and ${plural(homes, 'home')} moved.` : `Node ${node} removed.`),
		});
	};
	return { label: 'Remove', icon: 'trash', danger: true, needs: 'members.remove', run };
}

/** nodeActions returns the actions for one node. @param {API.MemberStatus} member @param {API.ClusterStatus} status @returns {(Action | false)[]} */
export function nodeActions({ node, voter, state }, status) {
	const route = path`/v1/cluster/members/${node}`;
	const line = (/** @type {string} */ verb) => command('mcpraft', 'cluster', verb, node);
	return [
		(state === 'ready' || state === 'not ready') && { label: 'View logs', icon: 'file', needs: 'logs.show', href: `${href('cluster', node)}?tab=logs` },
		voter && node !== status.leader && state === 'ready' && transferAction(status, node),
		!voter && state !== 'replaced' && { label: 'Promote to voter', icon: 'plus', needs: 'members.promote', run: () => confirm({
			title: `Promote ${node} to voter?`, text: `${node} counts toward the quorum immediately, even if it has not caught up.`,
			button: 'Promote node', command: line('promote'), run: () => call('POST', `${route}/promote`), done: `${node} is now a voter.`,
		}) },
		voter && { label: 'Demote to non-voter', icon: 'down', needs: 'members.demote', run: () => confirm({
			title: `Demote ${node} to non-voter?`, text: `${node} retains its data and continues to serve requests. It does not vote until you promote it.`,
			button: 'Demote node', command: line('demote'), run: () => call('POST', `${route}/demote`), done: `${node} is now a non-voter.`,
		}) },
		removeAction(node),
	];
}
