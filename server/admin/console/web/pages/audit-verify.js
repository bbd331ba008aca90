// Verification of the audit log's hash chains.
import { html, useEffect, useState } from '../lib/html.js';
import { call } from '../lib/api.js';
import { apiText } from '../lib/cluster.js';
import { number, plain, plural } from '../lib/format.js';
import { Badge, Banner, Code } from '../ui/basics.js';
import { CloseButton, Dialog, openDialog, useSubmit } from '../ui/dialog.js';
import { ErrorBanner } from '../ui/page.js';
import { Table } from '../ui/table.js';

const maxFindings = 100;

/** @type {import('../ui/actions.js').Action} */
export const verifyAction = { label: 'Verify integrity', icon: 'shield', needs: 'audit.verify', readOnly: true, run: () => openDialog(Verification) };

/** Verification starts when the dialog opens. */
function Verification() {
	const [report, setReport] = useState(null);
	const { error, submit } = useSubmit();
	const verify = () => submit(async () => setReport(await call('POST', '/v1/audit/verify')));
	useEffect(() => void verify(), []);
	return html`<${Dialog} style="large" title="Verify integrity">
		<p>Each node writes its events to a hash chain, and another node stores a copy. The nodes compare their chains with the hashes that the cluster recorded.</p>
		<div class="stack" role="status">${report ? html`<${Report} of=${report} />` : !error && html`<p class="muted">Reading all events…</p>`}</div>
		${error && html`<${ErrorBanner} title="Cannot verify the audit log." error=${error}><button type="button" class="link" onClick=${verify}>Retry</button><//>`}
		<${Code} text="mcpraft audit verify" /><${CloseButton} />
	<//>`;
}

/** @param {{of: API.AuditVerification}} props */
function Report({ of: { chains, missing = [] } }) {
	const findings = chains.flatMap((c) => (c.findings ?? []).map((f) => `Chain ${c.chain} on ${c.place}${f.row ? `, event ${f.row}` : ''}: ${plain(f.what)}`));
	const events = chains.filter((c) => !c.copy).reduce((sum, c) => sum + c.rows, 0);
	const [tone, title] = findings.length ? ['bad', 'The audit log was altered or is damaged.'] : missing.length ? ['warn', 'The available events are intact.'] : ['ok', 'The audit log is intact.'];
	const problems = [...missing.map(apiText), ...findings.slice(0, maxFindings)];
	return html`<${Banner} tone=${tone} title=${title}>Checked ${plural(events, 'event')}.<//>
		${problems.length > 0 && html`<ul class="text">${problems.map((text) => html`<li>${text}</li>`)}</ul>`}
		<div class="card"><${Table} label="Chains" items=${chains} id=${(c) => `${c.place} ${c.chain}`} columns=${[
			{ title: 'Chain', cell: (c) => html`<code>${c.chain}</code>` },
			{ title: 'Stored on', cell: (c) => `${c.place}${c.copy ? ' (copy)' : ''}` },
			{ title: 'Events', style: 'num', cell: (c) => number(c.rows) },
			{ title: 'Erased', style: 'num', cell: (c) => number(c.erased ?? 0) },
			{ title: 'Result', cell: (c) => (c.findings?.length ? html`<${Badge} tone="bad">${plural(c.findings.length + (c.more_findings ?? 0), 'problem')}<//>` : html`<${Badge} tone="ok">Intact<//>`) },
		]} /></div>`;
}
