// Tables and filtered lists.
import { html, useMemo, useState } from '../lib/html.js';
import { number, plain, plural } from '../lib/format.js';
import { setQuery, useQuery } from '../lib/route.js';
import { Menu } from './actions.js';
import { Card, Icon } from './basics.js';
import { FilterBox, Segments } from './inputs.js';
import { Empty, Loaded } from './page.js';

const pageSize = 100;

/**
 * @typedef {object} Column
 * @property {string} title
 * @property {(item: any) => any} cell
 * @property {string} [style] classes: num aligns right, text wraps, and narrow screens drop extra and then wide
 * @property {(item: any) => number | string} [sort] makes the column sortable
 */

/**
 * @typedef {object} TableProps
 * @property {string} label
 * @property {(Column | false | undefined | null)[]} columns
 * @property {(item: any) => string} id is unique
 * @property {(item: any) => string} [name] names the row's menu; the default is id
 * @property {(item: any) => (import('./actions.js').Action | false | undefined | null | '')[]} [actions]
 * @property {string} [sortBy] the title of the column that is sorted initially
 * @property {number} [limit] the number of rows that are shown initially
 */

/** Table shows items, and renders at most 100 more rows at a time. @param {TableProps & {items: any[]}} props */
export function Table({ label, columns, items, id, name = id, actions, sortBy, limit = pageSize }) {
	const shown = /** @type {Column[]} */ (columns.filter(Boolean));
	const [order, setOrder] = useState({ title: sortBy, reversed: false });
	const [count, setCount] = useState(limit);
	const sorted = shown.find((c) => c.title === order.title);
	const descending = !!sorted?.style?.includes('num') !== order.reversed;
	const rows = !sorted ? items : items.map((item) => ({ item, key: sorted.sort(item) }))
		.sort((a, b) => (descending ? -1 : 1) * (a.key < b.key ? -1 : Number(a.key > b.key))).map((row) => row.item);
	const heading = (/** @type {Column} */ c) => (!c.sort ? c.title
		: html`<button type="button" onClick=${() => setOrder({ title: c.title, reversed: c === sorted && !order.reversed })}>${c.title}${c === sorted && html`<${Icon} name="down" />`}</button>`);
	return html`<div class="scroll" tabindex="0" role="group" aria-label=${label}><table aria-label=${label}>
		<thead><tr>${shown.map((c) => html`<th scope="col" class=${c.style} aria-sort=${c === sorted ? (descending ? 'descending' : 'ascending') : undefined}>${heading(c)}</th>`)}
			${actions && html`<th scope="col"><span class="sr">Actions</span></th>`}</tr></thead>
		<tbody>${rows.slice(0, count).map((item) => html`<tr key=${id(item)}>${shown.map((c) => html`<td class=${c.style}>${c.cell(item)}</td>`)}
			${actions && html`<td class="num"><${Menu} name=${name(item)} actions=${actions(item)} /></td>`}</tr>`)}</tbody>
	</table></div>
	${rows.length > count && html`<footer><button type="button" class="link" onClick=${() => setCount(count + pageSize)}>Show more</button><small>${number(count)} of ${number(rows.length)}</small></footer>`}`;
}

/** Pager shows the buttons for usePages. Put it in a card's footer. @param {{of: {page: number, previous: (() => void) | null, next: (() => void) | null}, previous?: string, next?: string}} props */
export const Pager = ({ of, previous = 'Previous', next = 'Next' }) => (of.previous || of.next) && html`<nav class="row" aria-label="Pagination">
	<button type="button" class="btn" disabled=${!of.previous} onClick=${of.previous}>${previous}</button><small>Page ${of.page}</small>
	<button type="button" class="btn" disabled=${!of.next} onClick=${of.next}>${next}</button>
</nav>`;

/** textIn returns the text that a cell passes to its elements. @param {any} node @returns {string} */
const textIn = (node) => (Array.isArray(node) ? node.map(textIn).join(' ') : node?.props ? textIn(node.props.children) : typeof node === 'string' ? node : '');

/**
 * List is a table with a text filter, optional groups, and all states. The filter and the group are part of the URL.
 * @param {TableProps & {
 *   of: import('../lib/data.js').Data<{items: any[], next?: string}>, noun: string, empty: any, command: string, toolbar?: any,
 *   filterLabel?: string, text?: (item: any) => string, groups?: {value: string, label: string, has: (item: any) => boolean}[],
 * }} props text returns what the filter searches in addition to the cells
 */
export function List({ of, noun, empty, command, toolbar, filterLabel = 'Filter by name', text, groups, ...table }) {
	const { q = '', show = '' } = useQuery();
	const all = of.data?.items;
	const words = q.toLowerCase().split(/\s+/).filter(Boolean);
	const cellsOf = (/** @type {any} */ item) => table.columns.map((c) => c && !c.style?.includes('num') && c.cell(item));
	const texts = useMemo(() => words.length > 0 && all?.map((item) => textIn([(text ?? table.id)(item), cellsOf(item)]).toLowerCase()), [all, words.length > 0]);
	return html`<${Loaded} of=${of} what="${noun}s">${() => {
		if (!all.length) return html`<${Card}>${empty}<//>`;
		const matching = all.filter((_, i) => words.every((word) => texts[i].includes(word)));
		const items = matching.filter(groups?.find((g) => g.value === show)?.has ?? (() => true));
		const options = groups && [{ value: '', label: 'All', count: matching.length }, ...groups.map((g) => ({ ...g, count: matching.filter(g.has).length }))];
		return html`<div class="row wrap"><${FilterBox} label=${filterLabel} value=${q} onChange=${(value) => setQuery({ q: value })} />
				${groups && html`<${Segments} label="Status" options=${options} value=${show} onChange=${(value) => setQuery({ show: value })} />`}${toolbar}</div>
			${items.length ? html`<${Card} footer=${html`<small class="grow">${plural(items.length, noun)}${of.data.next && ' so far'}</small><code class="muted wide">${command}</code>`}><${Table} items=${items} ...${table} /><//>`
				: html`<${Card}><${Empty} icon="search" title=${q ? `No ${noun}s match “${plain(q)}”` : `No ${noun}s match`}
					actions=${html`<button type="button" class="btn" onClick=${() => setQuery({ q: '', show: '' })}>Clear filter</button>`}>Check the spelling or clear the filter.<//><//>`}`;
	}}<//>`;
}
