// API tokens: for whom they are, until when they are good, and what they may do.
import { html, useEffect, useRef, useState } from '../lib/html.js';
import { call, may } from '../lib/api.js';
import { useWhyNot } from '../lib/cluster.js';
import { useData } from '../lib/data.js';
import { Turn, usePages } from '../lib/list.js';
import { Command, Dialog, Do, Empty, Loaded, Problem, State, Table } from '../lib/ui.js';
import { clock, command, plain } from '../lib/words.js';

export function Tokens() {
	const list = usePages('/v1/tokens', {});
	return html`<div class="actions">${may('tokens.create') && html`<${NewToken} done=${list.reload} />`}</div>
		<${Loaded} of=${list}>${({ items }) => (items.length ? html`<${Table} label="Tokens" items=${items} id=${(t) => t.name} columns=${[
			{ title: 'Name', cell: (t) => t.name },
			{ title: 'For', cell: (t) => (t.user.issuer === 'mcpraft' ? plain(t.user.subject) : plain(`${t.user.issuer}#${t.user.subject}`)) },
			{ title: 'May', cell: (t) => rights(t) },
			{ title: 'Good until', cell: (t) => html`<${Until} time=${t.expires} />` },
			{ title: 'Made', cell: (t) => html`<time>${clock(t.created)}</time>` },
			...(may('tokens.revoke') ? [{ title: 'Change', cell: (t) => html`<${Do} danger label="Revoke…" about=${t.name} done="${t.name} is revoked." command=${`mcpraft token revoke ${t.name}`}
				ask="Every node refuses it from now on. It cannot be brought back: make another one in its place." run=${async () => (await call('DELETE', `/v1/tokens/${t.name}`), await list.reload())} />` }] : []),
		]} />` : html`<${Empty}>There are none. Programs sign in with one.<//>`)}<//>
		<${Turn} of=${list} />
		<${Command} line="mcpraft token ls" />`;
}

/** rights are what a token may do. @param {API.Token} token */
const rights = (token) => (token.roles?.length ? token.roles.map((r) => plain(r.on?.length ? `${r.role} on ${r.on.join(', ')}` : r.role)).join('; ') : token.admin ? 'everything' : 'use MCP');

function Until({ time }) {
	if (!time) return 'it is revoked';
	const left = Date.parse(time) - Date.now();
	const when = html`<time>${clock(time)}</time>`;
	if (left < 0) return html`<${State} is="off">expired, ${when}<//>`;
	return left < 7 * 86_400_000 ? html`<${State} is="wait">soon, ${when}<//>` : when;
}

const lasting = [['24h', 'a day', '1d'], ['720h', '30 days', '30d'], ['2160h', '90 days', '90d'], ['8784h', 'a year', '366d']];

/** NewToken makes a token and shows its secret, which nobody can see again. */
function NewToken({ done }) {
	const why = useWhyNot();
	const [open, setOpen] = useState(false);
	return html`<button type="button" class="first" disabled=${!!why} title=${why} onClick=${() => setOpen(true)}>New token…</button>
		${open && html`<${Dialog} title="New token" close=${() => setOpen(false)}><${Make} done=${done} close=${() => setOpen(false)} /><//>`}`;
}

function Make({ done, close }) {
	const roles = useData(may('access.show') ? '/v1/access' : '');
	const [spec, setSpec] = useState({ name: '', for: '', ttl: '2160h', role: '', on: '' });
	const [state, set] = useState({ busy: false, error: null, made: null });
	const field = (name) => ({ name, value: spec[name], onInput: (e) => setSpec({ ...spec, [name]: e.target.value }), autocomplete: 'off' });
	const submit = async (/** @type {Event} */ e) => {
		e.preventDefault();
		set({ busy: true, error: null, made: null });
		try {
			set({ busy: false, error: null, made: await call('POST', '/v1/tokens', { body: bodyOf(spec) }) });
			done();
		} catch (error) {
			set({ busy: false, error, made: null });
		}
	};
	if (state.made) return html`<${Made} token=${state.made} close=${close} />`;
	const line = command('mcpraft', 'token', 'create', spec.name || 'NAME', ...(spec.for ? ['--for', spec.for] : []), '--expires', lasting.find(([ttl]) => ttl === spec.ttl)[2],
		...(spec.role ? ['--role', spec.on ? `${spec.role}@${spec.on.replaceAll(' ', '')}` : spec.role] : []));
	return html`<form onSubmit=${submit}>
		<label>Name <input ...${field('name')} required maxlength="63" pattern="[a-z0-9][a-z0-9\\-]*" title="a to z, 0 to 9 and -" autofocus placeholder="ci" /></label>
		<label>For whom <input ...${field('for')} placeholder="as the name says; or alice, or ISSUER#alice" /></label>
		<label>Good for <select ...${field('ttl')}>${lasting.map(([ttl, text]) => html`<option value=${ttl}>${text}</option>`)}</select></label>
		<label>Role <select ...${field('role')}><option value="">none: it may use MCP, as far as the mode lets it</option>
			${(roles.data?.roles ?? [{ name: 'user' }, { name: 'viewer' }, { name: 'admin' }]).map((r) => html`<option value=${r.name}>${r.name}${r.description && `: ${plain(r.description)}`}</option>`)}</select></label>
		${spec.role && html`<label>Only on <input ...${field('on')} placeholder="everything; or server/crm, crm__search_*" /></label>`}
		<p class="aside">The same on a command line:</p><${Command} line=${line} />
		${state.error && html`<${Problem} error=${state.error} />`}
		<div class="actions"><button class="first" disabled=${state.busy}>${state.busy ? 'Working…' : 'Make it'}</button><button type="button" onClick=${close}>Cancel</button></div>
	</form>`;
}

/** Made shows the secret. The form that had the focus is gone, so this takes it. */
function Made({ token, close }) {
	const ref = useRef(null);
	useEffect(() => ref.current.focus(), []);
	return html`<p ref=${ref} tabindex="-1"><strong>This is the token of ${token.name}. Copy it now: nobody can see it again.</strong></p>
		<${Command} line=${token.token} />
		<p>Programs send it as <code>Authorization: Bearer TOKEN</code>; commands take it from <code>MCPRAFT_TOKEN</code>. It is good until ${clock(token.expires)}.</p>
		<div class="actions"><button type="button" class="first" onClick=${close}>I have it</button></div>`;
}

function bodyOf(spec) {
	const [issuer, subject] = spec.for.includes('#') ? [spec.for.slice(0, spec.for.indexOf('#')), spec.for.slice(spec.for.indexOf('#') + 1)] : ['mcpraft', spec.for];
	const on = spec.on.split(',').map((r) => r.trim()).filter(Boolean);
	return {
		name: spec.name, ttl: spec.ttl,
		user: spec.for ? { issuer, subject } : undefined,
		roles: spec.role ? [{ role: spec.role, on: on.length ? on : undefined }] : undefined,
	};
}
