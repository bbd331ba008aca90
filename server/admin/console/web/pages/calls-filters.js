// The filters of the Calls page. They are the parameters of the URL.
import { html, useEffect, useState } from '../lib/html.js';
import { can } from '../lib/api.js';
import { callGroups } from '../lib/calls.js';
import { useAll } from '../lib/data.js';
import { localTime, plain, sentence, userName } from '../lib/format.js';
import { setQuery } from '../lib/route.js';
import { Icon } from '../ui/basics.js';
import { typingPause } from '../ui/filter-form.js';
import { Field, FilterBox, Input, Segments, Select } from '../ui/inputs.js';

export const periods = [
	{ value: '1h', label: 'Last hour' },
	{ value: '24h', label: 'Last 24 hours' },
	{ value: '7d', label: 'Last 7 days' },
	{ value: '30d', label: 'Last 30 days' },
];

/** The filters that only links set. */
const linked = ['user', 'tool', 'guardrail', 'denial', 'only'];

/** @param {Record<string, string>} values */
const change = (values) => setQuery({ ...values, id: '' });

/** @param {{value: string}} props */
function Search({ value }) {
	const [text, setText] = useState(value);
	useEffect(() => setText(value), [value]);
	useEffect(() => {
		const timer = text !== value && setTimeout(() => change({ q: text }), typingPause);
		return () => clearTimeout(timer);
	}, [text, value]);
	return html`<${FilterBox} label="User, tool or request ID" value=${text} onChange=${setText} />`;
}

/** @param {{label: string, name: string, value?: string}} props */
function TimeField({ label, name, value }) {
	const onChange = (/** @type {string} */ text) => (text || name === 'until') && change({ [name]: text && new Date(text).toISOString() });
	const shown = Date.parse(value) ? localTime(value).slice(0, -':00'.length) : '';
	return html`<${Field} label=${label}>${(attributes) => html`<${Input} ...${attributes} type="datetime-local" value=${shown} onChange=${onChange} />`}<//>`;
}

/** @param {{filters: import('../lib/calls.js').CallFilters, since: string}} props */
export function Filters({ filters, since }) {
	const listed = useAll(can('upstreams.list') && '/v1/upstreams').data?.items.map((u) => u.alias) ?? [];
	const servers = [...new Set(['', ...listed, filters.server ?? ''])].map((value) => ({ value, label: plain(value) || 'All servers' }));
	const custom = !!filters.until || !periods.some((p) => p.value === since);
	const setPeriod = (/** @type {string} */ value) => change({ since: value || new Date(Date.now() - 3_600_000).toISOString(), until: '' });
	const chip = (/** @type {string} */ name) => html`<button type="button" class="btn chip" title="Remove this filter" onClick=${() => change({ [name]: '' })}>
		<span class="cut">${sentence(name)}: ${name === 'user' ? userName(filters.user) : plain(filters[name])}</span><${Icon} name="close" /></button>`;
	return html`<div class="row wrap">
		<${Segments} label="Status" options=${callGroups} value=${filters.show ?? ''} onChange=${(show) => change({ show, denial: '' })} />
		<${Search} value=${filters.q ?? ''} />
		<${Select} aria-label="Server" options=${servers} value=${filters.server ?? ''} onChange=${(server) => change({ server, tool: '' })} />
		<${Select} aria-label="Period" options=${[...periods, { value: '', label: 'Custom…' }]} value=${custom ? '' : since} onChange=${setPeriod} />
		${linked.filter((name) => filters[name]).map(chip)}
	</div>
	${custom && html`<div class="filters"><${TimeField} label="From" name="since" value=${since} /><${TimeField} label="To" name="until" value=${filters.until} /></div>`}`;
}
