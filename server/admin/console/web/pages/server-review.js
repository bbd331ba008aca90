// New, changed and invalid definitions of a server.
import { html, useEffect, useMemo, useRef } from '../lib/html.js';
import { call, can, path } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { diff } from '../lib/diff.js';
import { command, number, plain, plural, sentence } from '../lib/format.js';
import { indent } from '../lib/json.js';
import { useQuery } from '../lib/route.js';
import { Button } from '../ui/actions.js';
import { Badge, Card, Code } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';
import { Table } from '../ui/table.js';

const maxDefinitionLength = 100_000;

/** @param {string} server @param {API.Definition[]} definitions @param {'approve' | 'reject'} verdict @returns {import('../ui/actions.js').Action} */
function decideAction(server, definitions, verdict) {
	const what = definitions.length === 1 ? plain(definitions[0].name) : plural(definitions.length, 'definition');
	const approve = verdict === 'approve';
	return { label: definitions.length === 1 ? sentence(verdict) : `Approve ${what}`, needs: 'definitions.judge', run: () => confirm({
		title: `${sentence(verdict)} ${what}?`, text: approve ? 'Clients receive the definition as shown.' : 'Clients cannot list or use it.', button: sentence(verdict), danger: !approve,
		command: command('mcpraft', 'tools', verdict, server, ...definitions.map((d) => `${d.name}@${d.hash.slice(0, 12)}`)), done: `${approve ? 'Approved' : 'Rejected'} ${what}.`,
		run: () => call('POST', path`/v1/upstreams/${server}/review`, { body: { [verdict]: definitions.map((d) => d.hash) } }),
	}) };
}

/** @param {unknown} definition */
const textOf = (definition) => indent(JSON.stringify(definition));

/** withoutMiddle shortens unchanged text to the lines next to a change. @param {string} text */
const withoutMiddle = (text) => text.split('\n').flatMap((line, i, all) => (all.length < 10 || i < 4 || i >= all.length - 4 ? [line] : i === 4 ? ['  …'] : [])).join('\n');

/** Definition shows a definition, and marks what differs from the approved one. @param {{of: API.Definition}} props */
function Definition({ of: { before, now } }) {
	const runs = useMemo(() => before && now && diff(textOf(before), textOf(now)), []);
	const whole = html`<${Code} label="definition" text=${textOf(now ?? before ?? null).slice(0, maxDefinitionLength)} />`;
	return !runs ? whole : html`<div class="field"><span>Changes since the approval</span>
		<pre class="output" tabindex="0">${runs.map(({ change, text }) => (change ? html`<${change}>${text}<//>` : withoutMiddle(text)))}</pre></div>
		<details><summary>Whole definition</summary>${whole}</details>`;
}

/** @param {{server: API.Upstream, kinds?: string[]}} props kinds restricts it to the definitions of one tab */
export function Review({ server: { alias, catalogue }, kinds }) {
	const { data: all, at, reload } = useData(can('definitions.list') && path`/v1/upstreams/${alias}/review`, { limit: 50 }, 15_000);
	const data = all && { ...all, items: all.items.filter((d) => kinds?.includes(d.kind) ?? true) };
	useEffect(() => void (at && reload()), [catalogue?.unapproved, catalogue?.held]); // the page's banner counts these
	const { review } = useQuery();
	const linked = useRef(null);
	useEffect(() => linked.current?.scrollIntoView({ block: 'center' }), [review, !!data]);
	const pending = data?.items.filter((d) => d.state !== 'rejected');
	const invalid = (!kinds && catalogue?.quarantined) || [];
	return html`${data?.items.length > 0 && html`<${Card} title="Definitions to review" aside=${pending.length > 1 && html`<${Button} action=${decideAction(alias, pending, 'approve')} />`}
			footer=${html`<small>Models follow the text of a definition, so read it before you approve it. ${data.next && 'More definitions appear after you review these.'}</small>`}>
			<ul class="list">${data.items.map((/** @type {API.Definition} */ d) => html`<li key=${d.hash}><details ...${d.name === review && { open: true, ref: linked }}>
				<summary class="text"><code>${plain(d.name)}</code> <${Badge} tone=${d.state === 'rejected' ? 'bad' : 'warn'}>${sentence(d.state)}<//>${d.held && html`<small>Withheld from clients</small>`}</summary>
				<div class="stack"><${Definition} of=${d} />
					<div class="row"><${Button} action=${decideAction(alias, [d], 'approve')} /><${Button} action=${d.state !== 'rejected' && decideAction(alias, [d], 'reject')} /></div></div>
			</details></li>`)}</ul><//>`}
		${invalid.length > 0 && html`<${Card} title="Invalid definitions"
			footer=${html`<small>Clients do not see these items, unless the gateway removed only one field. ${catalogue.hidden > invalid.length && `${number(catalogue.hidden - invalid.length)} more are not shown.`}</small>`}>
			<${Table} label="Invalid definitions" items=${invalid} id=${(q) => q.kind + q.name} columns=${[
				{ title: 'Name', style: 'text', cell: (q) => plain(q.name || '–') },
				{ title: 'Type', style: 'wide', cell: (q) => sentence(q.kind.replace(/s$/, '')) },
				{ title: 'Reason', style: 'text', cell: (q) => sentence(q.reason) },
			]} /><//>`}`;
}
