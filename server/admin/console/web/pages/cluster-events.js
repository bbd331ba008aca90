// Recent leader elections and membership changes.
import { html } from '../lib/html.js';
import { can, get } from '../lib/api.js';
import { cluster } from '../lib/cluster.js';
import { useLoad } from '../lib/data.js';
import { plain, userName } from '../lib/format.js';
import { filterHref, href } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { Card, Icon, Time } from '../ui/basics.js';
import { Empty, Loaded } from '../ui/page.js';

const maxEvents = 6;
const limit = 20;
const filter = { action: 'members.*', outcome: 'ok' };

/** The icon and verb of each action. The other members.* actions are reads. */
const changes = { 'members.add': ['plus', 'added or updated'], 'members.remove': ['trash', 'removed'], 'members.promote': ['plus', 'promoted'], 'members.demote': ['down', 'demoted'] };

/** @param {API.AuditRow} event */
function describe(event) {
	const [icon, verb] = changes[event.action];
	const user = userName(event.user?.replace(/^node:/, '')) || 'The cluster';
	const { before, after } = /** @type {{before?: {node?: string, binary?: string}, after?: {node?: string, binary?: string}}} */ (event.details);
	const node = after?.node ?? before?.node ?? event.resource_id ?? 'a node';
	const action = event.action === 'members.add' && after ? (before ? 'updated' : 'added') : verb;
	const restarted = action === 'updated' && event.user === `node:${node}`; // a node reports each new process
	const text = restarted ? `${node} restarted${before.binary === after.binary ? '' : ` with version ${after.binary}`}` : `${user} ${action} ${node}`;
	return { icon: restarted ? 'cluster' : icon, at: Date.parse(event.timestamp), text: plain(text), link: href('audit', event.id) };
}

/** @param {{terms: import('../lib/samples.js').Term[]}} props */
export function RecentEvents({ terms }) {
	const members = useStore(cluster).data?.members?.map((m) => [m.node, m.voter, m.state]); // the search repeats only if they change
	const audit = useLoad(can('audit.read') ? `members ${members}` : '', () => get('/v1/audit', { ...filter, since: '168h', limit }));
	const incomplete = audit.data?.missing || (audit.data?.next && audit.data.items.length < limit);
	const events = [
		...terms.filter((t) => t.changed).map((t) => ({ icon: 'leader', at: t.at * 1000, text: `${t.leader} became leader in term ${t.term}`, link: undefined })),
		...(audit.data?.items ?? []).filter((e) => Object.hasOwn(changes, e.action)).map(describe),
	].sort((a, b) => b.at - a.at).slice(0, maxEvents);
	const pending = can('audit.read') && !audit.data;
	return html`<${Card} title="Recent events" footer=${incomplete && html`<small>The list is incomplete.</small>`} aside=${can('audit.read') && html`<a class="link" href=${filterHref('audit', { action: filter.action })}>All events</a>`}>
		${events.length > 0 && html`<ul class="list">${events.map((e) => html`<li><${e.link ? 'a' : 'div'} class="row" href=${e.link}>
			<${Icon} name=${e.icon} style="muted" /><div class="grow">${e.text}</div><small><${Time} at=${e.at} /></small><//></li>`)}</ul>`}
		${pending ? html`<${Loaded} of=${audit} what="membership changes" inCard />` : !events.length && html`<${Empty} title="No recent events">Leader elections and membership changes appear here.<//>`}
	<//>`;
}
