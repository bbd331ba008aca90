// Cluster: the nodes, who votes, who leads, and changing that.
import { html } from '../lib/html.js';
import { call, may } from '../lib/api.js';
import { cluster } from '../lib/cluster.js';
import { useStore } from '../lib/store.js';
import { Command, Do, Facts, Loaded, NodeState, Page, Table } from '../lib/ui.js';
import { number, plain, plural } from '../lib/words.js';
import { Node } from './cluster-node.js';

export default function Cluster({ path }) {
	const status = useStore(cluster);
	const now = status.data;
	if (!now) return html`<${Page} title=${path[0] ?? 'Cluster'}><${Loaded} of=${status} /><//>`;
	if (path[0]) return html`<${Node} key=${path[0]} name=${path[0]} cluster=${now} actions=${(m) => html`<${Change} of=${m} cluster=${now} />`} />`;
	const voters = now.members.filter((m) => m.voter).length;
	const away = now.members.filter((m) => m.voter && m.state === 'unreachable').length;
	const spare = Math.floor((voters - 1) / 2) - away;
	return html`<${Page} title="Cluster" actions=${may('leader.transfer') && now.leader && voters > 1 && html`<${Do} label="Hand over leadership…"
			ask=${`The voter that is most up to date takes over from ${now.leader}. Changes wait for that moment, well below a second.`}
			command="mcpraft cluster leader transfer" run=${() => call('POST', '/v1/cluster/leader', { body: {} })} done="Another node leads." />`}>
		<${Loaded} of=${status}>${() => null}<//>
		<p>${plural(voters, 'node')} can vote${away > 0 && `, and ${away} of them ${away === 1 ? 'is' : 'are'} away`}. ${spare < 0 ? `Changes must wait until ${plural(-spare, 'more node is', 'more nodes are')} back.` : spare > 0 ? `${spare === 1 ? 'One' : spare}${away ? ' more' : ' of them'} can be lost, and the cluster goes on.` : away ? 'If another one is lost, changes must wait.' : 'If one of them is lost, changes must wait until it is back: three voters are better.'}</p>
		<${Table} label="Nodes" items=${now.members} id=${(m) => m.node + m.state} columns=${[
			{ title: 'Node', cell: (m) => html`<a href="#/cluster/${encodeURIComponent(m.node)}">${m.node}</a>` },
			{ title: 'State', cell: (m) => html`<${NodeState} of=${m} why />` },
			{ title: 'Role', cell: (m) => m.role },
			{ title: 'Votes', cell: (m) => (m.voter ? 'yes' : 'no') },
			{ title: 'Behind by', number: true, cell: (m) => number(m.lag) },
			{ title: 'Admin port', cell: (m) => m.admin_addr ?? '–' },
			{ title: 'Version', cell: (m) => m.version ?? '–' },
			...(changeable() ? [{ title: 'Change', cell: (m) => html`<${Change} of=${m} cluster=${now} />` }] : []),
		]} />
		<h2>About this cluster</h2>
		<${Facts} of=${[['Name', plain(now.cluster)], ['ID', html`<code>${now.cluster_id}</code>`], ['Leader', now.leader || 'none'], ['Term', number(now.term)],
			['Timeline', html`<code>${now.timeline}</code>`], ['Version of what nodes write', now.cluster_version]]} />
		${may('members.add') && html`<h2>Another node</h2>
		<p>Start it without having it join, then have the cluster take it in. It votes after it has caught up.</p>
		<${Command} line="mcpraft cluster add NODE HOST:PEER_PORT" />`}
	<//>`;
}

const changeable = () => ['leader.transfer', 'members.promote', 'members.demote', 'members.remove'].some(may);

function Change({ of: m, cluster: now }) {
	const leads = m.node === now.leader;
	const at = `/v1/cluster/members/${encodeURIComponent(m.node)}`;
	return html`<div class="actions">
		${may('leader.transfer') && m.voter && !leads && m.state === 'ready' && html`<${Do} label="Make leader…" about=${m.node}
			ask=${`${m.node} takes over from ${now.leader || 'whoever leads'}. Changes wait for that moment, well below a second.`}
			command=${`mcpraft cluster leader transfer --to ${m.node}`} run=${() => call('POST', '/v1/cluster/leader', { body: { to: m.node } })} done="${m.node} leads." />`}
		${may('members.promote') && !m.voter && m.state !== 'replaced' && html`<${Do} label="Promote…" about=${m.node}
			ask=${`${m.node} gets a vote now: a majority of the voters must be there for changes, and it is one of them then.`}
			command=${`mcpraft cluster promote ${m.node}`} run=${() => call('POST', `${at}/promote`)} done="${m.node} has a vote." />`}
		${may('members.demote') && m.voter && html`<${Do} label="Demote…" about=${m.node}
			ask=${`${m.node} loses its vote, keeps its data and goes on serving. It gets the vote back only by promoting it.`}
			command=${`mcpraft cluster demote ${m.node}`} run=${() => call('POST', `${at}/demote`)} done="${m.node} has no vote any more." />`}
		${may('members.remove') && html`<${Do} danger label="Remove…" about=${m.node} type=${m.node}
			ask=${`${m.node} is removed for good. To take it in again, it needs an empty data directory.`}
			command=${`mcpraft cluster remove ${m.node}`} run=${() => call('DELETE', at)} done="${m.node} is removed." />`}
	</div>`;
}
