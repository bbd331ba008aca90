// What the list of servers and the page of one have in common.
import { html, useState } from '../lib/html.js';
import { call, get, may } from '../lib/api.js';
import { Do, State } from '../lib/ui.js';
import { clock, command, plain } from '../lib/words.js';

/** where is the address or the program of a server. */
export const where = (u) => (u.transport === 'stdio' ? `program ${u.command}` : [u.url, ...(u.fallback_urls ?? [])].join(', '));

/** stands says in words how a server stands, since when, and why it does not work. @param {API.Upstream} u */
export function stands(u) {
	const parts = u.health ?? [];
	const failing = parts.find((h) => h.failing && h.in_use) ?? parts.find((h) => h.failing);
	const starting = parts.find((h) => h.starting);
	const { catalogue } = u;
	const state = u.state || (u.disabled ? 'disabled' : catalogue?.error ? 'failing' : 'listed');
	switch (state) {
		case 'disabled':
			return { is: 'off', word: 'switched off', since: u.updated };
		case 'starting':
			return { is: 'wait', word: 'starting', since: starting?.starting, why: starting?.said };
		case 'failing':
			return { is: 'bad', word: 'does not answer', since: failing?.since ?? catalogue?.failed, why: failing?.reason ?? catalogue?.error };
		case 'on a fallback':
			return { is: 'wait', word: 'answers at another URL', since: failing?.since, why: failing?.reason };
		case 'listed in part':
			return { is: 'wait', word: 'answers in part', since: catalogue?.failed, why: catalogue?.error };
		case 'needs login':
			return { is: 'wait', word: 'needs login', why: `Run: mcpraft upstreams login ${u.alias}${u.login?.mode === 'shared' ? '' : ' --catalog'}` };
		case 'not listed yet':
			return { is: 'wait', word: 'not asked yet', since: u.updated };
		case 'listed':
			return { is: 'good', word: 'answers', since: catalogue?.listed };
	}
	return { is: 'wait', word: `answers, ${state}`, since: catalogue?.listed }; // truncated, or some quarantined
}

export function Standing({ of }) {
	const { is, word, since, why } = stands(of);
	return html`<div><${State} is=${is}>${word}<//>${since && html` <span class="aside">since ${clock(since)}</span>`}${why && html`<div class="aside">${plain(why)}</div>`}</div>`;
}

/** whatNext is what to do about a server that does not answer. @param {API.Upstream} u */
export function whatNext(u) {
	if (u.transport === 'stdio') return 'It is started again. What it wrote is on its page, under Processes.';
	if (u.transport !== 'tcp' && URL.canParse(u.url) && new URL(u.url).pathname === '/') return 'Most servers answer at /mcp: try that, by Change URL on its page.';
	return 'See whether it runs, and whether the nodes can reach its URL. The cluster keeps asking, so there is nothing left to do once it answers.';
}

/** transportOf is the transport that a URL stands for; of the two over HTTP the one that is chosen. */
export const transportOf = (url, chosen) => (/^(tcp|tls):/i.test(url) ? 'tcp' : /^wss?:/i.test(url) ? 'websocket' : chosen === 'sse' ? 'sse' : 'http');

/** unencrypted reports whether a URL may need the agreement that --plain gives. */
export const unencrypted = (url) => /^tcp:/i.test(url);

/** Plain asks for that agreement. */
export const Plain = ({ checked, set }) => html`<label class="choice"><input type="checkbox" name="plain" checked=${checked} onChange=${(e) => set(e.target.checked)} /> Allow it beyond loopback, where calls and credentials travel unencrypted</label>`;

/** put saves a server as `spec`, in the place of the one that has the revision. */
export const put = (alias, spec, revision) =>
	call('PUT', `/v1/upstreams/${alias}`, { body: spec, headers: revision && { 'If-Match': `"${revision}"` } });

const known = ['alias', 'created', 'updated', 'revision', 'catalogue', 'processes', 'holder', 'health', 'state', 'sandboxes', 'restart_requests', 'login']; // beside what one can say of it

/** change saves a server with some other fields. What else it has stays, also what is not in lists. */
export async function change(alias, fields) {
	const now = await get(`/v1/upstreams/${alias}`);
	const spec = Object.fromEntries(Object.entries(now).filter(([name]) => !known.includes(name)));
	return put(alias, { ...spec, ...fields }, now.revision);
}

export function Switch({ of, done }) {
	if (!may('upstreams.put')) return null;
	const on = !of.disabled;
	return html`<${Do} label=${on ? 'Switch off…' : 'Switch on…'} about=${of.alias} done="${of.alias} is switched ${on ? 'off' : 'on'}." command=${command('mcpraft', 'upstreams', on ? 'disable' : 'enable', of.alias)}
		ask=${on ? `Clients will neither see nor be able to call what ${of.alias} has, until it is switched on again.` : `Clients will see and can call what ${of.alias} has.`}
		run=${async () => (await change(of.alias, { disabled: on }), done())} />`;
}

/** Move gives a server another URL, for who has mistyped it, or when it has moved. */
export function Move({ of, done }) {
	const [url, set] = useState(of.url);
	const [agreed, agree] = useState(!!of.plain);
	const allowed = agreed && unencrypted(url);
	if (!may('upstreams.put') || of.transport === 'stdio') return null;
	return html`<${Do} label="Change URL…" about=${of.alias} done="${of.alias} is asked at its new URL." command=${command('mcpraft', 'upstreams', 'set', of.alias, '--url', url, ...(allowed ? ['--plain'] : []))}
		ask=${html`<label>URL <input type="url" required value=${url} onInput=${(e) => set(e.target.value)} autocomplete="off" /></label>
			${unencrypted(url) && html`<${Plain} checked=${agreed} set=${agree} />`}`}
		run=${async () => (await change(of.alias, { url, transport: transportOf(url, of.transport), ...(allowed && { plain: true }) }), done())} />`;
}

export function Remove({ of, done }) {
	if (!may('upstreams.remove')) return null;
	const run = async () => {
		await call('DELETE', `/v1/upstreams/${of.alias}`, { headers: { 'If-Match': `"${of.revision}"` } });
		if (['header', 'header2', 'login', 'login2'].map((kind) => `${kind}-${of.alias}`).includes(of.credential) && may('credentials.remove')) await call('DELETE', `/v1/credentials/${of.credential}`).catch(() => {}); // made for it alone
		if ([`cert-${of.alias}`, `cert2-${of.alias}`].includes(of.client_credential) && may('credentials.remove')) await call('DELETE', `/v1/credentials/${of.client_credential}`).catch(() => {});
		await done();
	};
	return html`<${Do} label="Remove…" about=${of.alias} danger=${true} type=${of.alias} done="${of.alias} is removed." command=${command('mcpraft', 'upstreams', 'rm', of.alias)}
		ask="The cluster forgets ${of.alias}, and its clients lose what it has. The server itself is not touched." run=${run} />`;
}
