// The page of any declared kind that has no page of its own. Its columns and its form come from the kind's schema.
import { html } from '../lib/html.js';
import { path } from '../lib/api.js';
import { useAll, useData } from '../lib/data.js';
import { command, plain } from '../lib/format.js';
import { createAction, declareKind, editAction, exportAction, ownerColumn, removeAction } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Empty, Page } from '../ui/page.js';
import { List } from '../ui/table.js';

const maxColumns = 4;

/** @param {unknown} value */
const text = (value) => (value === undefined ? '–' : typeof value === 'boolean' ? (value ? 'Yes' : 'No') : [value].flat().map(plain).join(', '));

/** @param {{page: import('../shell/pages.js').PageEntry}} props */
export default function Declared({ page: { name: plural, kind, title, icon } }) {
	declareKind(kind, plural);
	const info = useData('/v1/kinds').data?.items.find((k) => k.kind === kind);
	const properties = Object.entries(info?.schema.properties ?? {}).filter(([, p]) => !p.writeOnly).slice(0, maxColumns);
	return html`<${Page} title=${title} description=${info?.summary} actions=${html`<${Button} style="primary" action=${createAction(kind)} />`}>
		<${List} of=${useAll(path`/v1/${plural}`)} label=${title} noun=${kind} command=${command('mcpraft', plural, 'ls')} id=${(o) => o.name} toolbar=${html`<${Button} style="end wide" action=${exportAction(kind)} />`}
			empty=${html`<${Empty} icon=${icon} tone="info" title="No ${plural} yet" actions=${html`<${Button} action=${createAction(kind)} />`} command=${command('mcpraft', plural, 'put', '-f', 'FILE')}>${info?.summary}<//>`}
			actions=${({ name, revision }) => [editAction(kind, name),
				removeAction(kind, name, { command: command('mcpraft', plural, 'rm', name), request: { method: 'DELETE', route: path`/v1/${plural}/${name}`, revision } })]}
			columns=${[
				{ title: 'Name', style: 'text', cell: (o) => html`<b>${o.name}</b>` },
				...properties.map(([key, p], i) => ({ title: p.title, style: i ? 'wide' : '', cell: (o) => html`<div class="cut">${text(o.spec[key])}</div>` })),
				ownerColumn(kind, (o) => o.name),
			]} />
	<//>`;
}
