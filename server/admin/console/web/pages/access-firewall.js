// The firewall rules, and a test of one connection.
import { html, useState } from '../lib/html.js';
import { call, can } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { command, plain, principal, sentence } from '../lib/format.js';
import { ManagedBanner } from '../kinds/actions.js';
import { Badge, Banner, Card, Code, Time } from '../ui/basics.js';
import { useSubmit } from '../ui/dialog.js';
import { Field, Input, Select } from '../ui/inputs.js';
import { Empty, ErrorBanner, Loaded } from '../ui/page.js';
import { Table } from '../ui/table.js';

const verdict = (/** @type {string} */ action) => (action === 'deny' ? html`<${Badge} tone="deny">Deny<//>` : html`<${Badge} tone="ok">Allow<//>`);

export const Firewall = () => html`<${ManagedBanner} kind="firewall" /><div class="cols start">
	<${Loaded} of=${useData('/v1/firewall')} what="the firewall">${(/** @type {API.Firewall} */ f) => html`<${Card} title="Rules" aside=${html`<small>Default</small>${verdict(f.default)}`}
		footer=${f.at && html`<small>The first matching rule applies. Changed by ${principal(f.by)} <${Time} at=${f.at} />.</small>`}>
		${!f.rules?.length ? html`<${Empty} icon="shield" title="No firewall rules" command="mcpraft firewall put firewall.yaml">Rules restrict the addresses that can connect to the nodes.<//>`
			: html`<${Table} label="Firewall rules" items=${f.rules.map((r, i) => ({ ...r, position: i + 1 }))} id=${(r) => String(r.position)} columns=${[
				{ title: 'Rule', cell: (r) => r.position },
				{ title: 'Action', cell: (r) => verdict(r.action) },
				{ title: 'Source', cell: (r) => r.source ?? 'Any' },
				{ title: 'Destination', style: 'wide', cell: (r) => r.destination ?? 'Any' },
				{ title: 'Port', cell: (r) => `${r.protocol} ${r.port ?? (r.protocol === 'tcp' ? 'mcp, admin' : 'any')}` },
				{ title: 'Comment', style: 'text wide', cell: (r) => plain(r.comment ?? '–') },
			]} />`}<//>`}<//>
	${can('firewall.test') && html`<${Test} />`}
</div>`;

function Test() {
	const [body, setBody] = useState({ from: '', port: 'mcp' });
	const [result, setResult] = useState(null);
	const { busy, error, errors, submit } = useSubmit({ from: body.from });
	const onSubmit = (/** @type {Event} */ e) => (e.preventDefault(), setResult(null), submit(async () => setResult(await call('POST', '/v1/firewall/test', { body }))));
	return html`<${Card} title="Test a connection"><form class="stack pad" onSubmit=${onSubmit}>
		<${Field} label="Source address" error=${errors.from}>${(a) => html`<${Input} ...${a} required placeholder="10.1.2.3" value=${body.from} onChange=${(from) => setBody({ ...body, from: from.trim() })} />`}<//>
		<${Field} label="Port">${(a) => html`<${Select} ...${a} options=${[{ value: 'mcp', label: 'MCP' }, { value: 'admin', label: 'Admin' }]} value=${body.port} onChange=${(port) => setBody({ ...body, port })} />`}<//>
		<div class="row"><button class="btn" disabled=${busy}>Test connection</button></div>
		${error && html`<${ErrorBanner} error=${error} />`}
		${result && html`<${Banner} role="status" tone=${result.action === 'allow' ? 'ok' : 'deny'} title=${result.action === 'allow' ? 'Allowed.' : 'Denied.'}>${sentence(result.reason)}<//>`}
		<${Code} text=${command('mcpraft', 'firewall', 'test', '--from', body.from || 'ADDRESS', '--port', body.port)} />
	</form><//>`;
}
