// The problems at the top of the Overview page.
import { html } from '../lib/html.js';
import { can, staleSince } from '../lib/api.js';
import { usePendingApprovals } from '../lib/approvals.js';
import { apiText } from '../lib/cluster.js';
import { number, plural, sentence, span } from '../lib/format.js';
import { href } from '../lib/route.js';
import { statusOf } from '../lib/servers.js';
import { useStore } from '../lib/store.js';
import { Card, Icon } from '../ui/basics.js';
import { Loading } from '../ui/page.js';

/** @template T @typedef {import('../lib/data.js').Data<T>} Data */

const maxServers = 5;
const conjunction = new Intl.ListFormat('en');

/** @param {{link?: string, tone?: string, icon: string, detail?: string, children: any}} props */
const Row = ({ link, tone = '', icon, detail, children }) => html`<li><${link ? 'a' : 'div'} class="row" href=${link}><span class="avatar ${tone}"><${Icon} name=${icon} /></span>
	<div class="grow">${children}${detail && html`<small class=${link ? 'cut' : ''}>${detail}</small>`}</div>${link && html`<${Icon} name="right" style="muted" />`}<//></li>`;

/** partsOf returns the state of a server with a problem, such as "is failing", and the reason. @param {API.Problem} p */
export function partsOf(p) {
	return { state: p.state, reason: p.detail, tone: p.level === 'fail' ? 'bad' : 'warn', icon: p.kind === 'upstream_login' ? 'key' : undefined };
}

/** Attention lists the problems that the node reports, and the pending approvals. It reports that there are none only for data that is complete and current. @param {{status: Data<API.ClusterStatus>, servers: Data<{items: API.Upstream[], next?: string}>}} props */
export function Attention({ status, servers }) {
	const approvals = usePendingApprovals(30_000);
	const stale = useStore(staleSince);
	/** @type {{what: string, needs: string, of: Data<any>}[]} */
	const sources = [{ what: 'servers', needs: 'upstreams.list', of: servers }, { what: 'approvals', needs: 'approvals.list', of: approvals }, { what: 'nodes', needs: 'cluster.status', of: status }];
	const readable = sources.filter((s) => can(s.needs));
	const hidden = sources.filter((s) => !can(s.needs));
	const failed = readable.filter((s) => s.of.error);
	const loading = readable.some(({ of }) => !of.error && (!of.data || of.data.next));
	const names = (/** @type {typeof sources} */ list) => conjunction.format(list.map((s) => s.what));

	const all = servers.data?.items ?? [];
	// A role can allow the list of servers without the cluster status, so the servers carry their own entries.
	const failing = all.filter((u) => u.attention).sort((a, b) => statusOf(a).tone.localeCompare(statusOf(b).tone));
	const others = status.data?.attention?.filter((p) => !p.upstream || p.kind === 'rule_unmatched') ?? [];
	const pending = approvals.data?.items ?? [];
	const deadline = pending.reduce((first, a) => Math.min(first, Date.parse(a.expires)), Infinity);
	const rows = [
		pending.length > 0 && html`<${Row} link=${href('approvals')} tone="warn" icon="approval" detail="The next expires in ${span(deadline - Date.now())}">
			<b>${plural(pending.length, 'call')}</b> ${pending.length === 1 ? 'needs' : 'need'} approval<//>`,
		...failing.slice(0, maxServers).flatMap((u) => u.attention.map((p) => ({ name: u.alias, ...partsOf(p) }))).map((s) => html`<${Row} link=${href('servers', s.name)} tone=${s.tone} icon=${s.icon ?? s.tone} detail=${sentence(s.reason, [s.name])}>
			<b>${s.name}</b> ${s.state}<//>`),
		...others.map((p) => html`<${Row} link=${p.upstream ? href('servers', p.upstream) : '#/cluster'} tone="warn" icon=${p.upstream ? 'warn' : 'cluster'} detail=${p.next_step}>${apiText(p.text)}<//>`),
		failed.length > 0 && html`<${Row} tone="bad" icon="warn" detail=${apiText(failed[0].of.error.message)}><b>Cannot check ${names(failed)}.</b>${' '}
			<button type="button" class="link" onClick=${() => failed.forEach((s) => s.of.reload())}>Retry</button><//>`,
		stale > 0 && html`<${Row} tone="warn" icon="clock"><b>This node's data is out of date</b>, so problems can be missing<//>`,
	].filter(Boolean);
	const healthy = all.length ? ` Confirmed healthy: ${number(all.filter((u) => statusOf(u).tone === 'ok').length)} of ${plural(all.length, 'server')}.` : '';
	const clear = html`<${Row} tone=${hidden.length ? '' : 'ok'} icon="check" detail="Checked the ${names(readable)} that you can see.${healthy}"><b>No open problems</b><//>`;
	return html`<${Card} title=${rows.length > 0 && 'Needs attention'} aside=${failing.length > maxServers && html`<a class="link" href="#/servers?show=attention">All ${number(failing.length)} servers</a>`}
		footer=${hidden.length > 0 && html`<small>Not checked: ${names(hidden)}. Your roles lack ${conjunction.format(hidden.map((s) => s.needs))}.</small>`}>
		<ul class="list" aria-label="Problems">${rows.length ? rows : !loading && readable.length > 0 && clear}</ul>${loading && !rows.length && html`<${Loading} />`}
	<//>`;
}
