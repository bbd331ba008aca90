// What a server lists and clients are not shown, and definitions that somebody should look at.
import { html } from '../lib/html.js';
import { call, may } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { Do, State, Table } from '../lib/ui.js';
import { command, number, plain } from '../lib/words.js';

export function Review({ of: u }) {
	const found = useData(may('definitions.list') ? `/v1/upstreams/${u.alias}/review` : '', { limit: 50 }, 15_000);
	return html`<${Quarantined} of=${u.catalogue} /><${Definitions} of=${found.data} server=${u.alias} done=${found.reload} />`;
}

function Quarantined({ of: c }) {
	if (!c?.hidden) return null;
	const shown = c.quarantined ?? [];
	return html`<h2>Invalid definitions</h2>
		<p class="aside">Clients do not see these items, unless the reason says that only one field was removed.</p>
		<${Table} label="Quarantined" items=${shown} id=${(q) => q.kind + q.name} columns=${[
			{ title: 'Name', cell: (q) => plain(q.name || 'no name') },
			{ title: 'Kind', cell: (q) => html`<span class="word">${q.kind.replace(/s$/, '')}</span>` },
			{ title: 'Why', cell: (q) => plain(q.reason) },
		]} />
		${c.hidden > shown.length && html`<p class="aside">And ${number(c.hidden - shown.length)} more.</p>`}`;
}

function Definitions({ of, server, done }) {
	if (!of?.items.length) return null;
	const open = of.items.filter((d) => d.state !== 'rejected');
	return html`<h2>To be looked at</h2>
		<p class="aside">These say something else than before, or are new. A model reads them and may do what they say.</p>
		${of.items.map((d) => html`<details class="definition" key=${d.hash}>
			<summary><strong>${plain(d.name)}</strong> <${State} is=${d.state === 'rejected' ? 'bad' : 'wait'}>${d.state}${d.held ? ', clients do not see it' : ''}<//></summary>
			<div class="columns">
				${d.before && html`<section><h3>Approved</h3><pre tabindex="0">${pretty(d.before)}</pre></section>`}
				<section><h3>Now</h3><pre tabindex="0">${pretty(d.now)}</pre></section>
			</div>
			${may('definitions.judge') && html`<div class="actions">
				${judge(server, [d], 'approve', done)} ${d.state !== 'rejected' && judge(server, [d], 'reject', done)}
			</div>`}
		</details>`)}
		${may('definitions.judge') && open.length > 1 && html`<p>${judge(server, open, 'approve', done)}</p>`}
		${of.next && html`<p class="aside">There are more: they are shown when these are judged.</p>`}`;
}

function judge(server, definitions, verdict, done) {
	const names = definitions.length === 1 ? plain(definitions[0].name) : `all ${definitions.length}`;
	const approve = verdict === 'approve';
	return html`<${Do} label=${approve ? 'Approve…' : 'Reject…'} about=${names} danger=${!approve} done="${names}: ${approve ? 'approved' : 'rejected'}."
		ask=${approve ? `Clients may use ${names} as shown here.` : `Clients will not be shown ${names}.`}
		command=${command('mcpraft', 'tools', verdict, server, ...definitions.map((d) => `${d.name}@${d.hash.slice(0, 12)}`))}
		run=${async () => (await call('POST', `/v1/upstreams/${server}/review`, { body: { [verdict]: definitions.map((d) => d.hash) } }), await done())} />`;
}

const pretty = (definition) => plain(JSON.stringify(definition, null, 2)).slice(0, 100_000);
