// Adding a server, and seeing at once whether it answers.
import { html, useEffect, useRef, useState } from '../lib/html.js';
import { call, get, may } from '../lib/api.js';
import { refresh, useWhyNot } from '../lib/cluster.js';
import { useData } from '../lib/data.js';
import { Command, Dialog, Problem, State } from '../lib/ui.js';
import { command, plain, plural } from '../lib/words.js';
import { Plain, put, transportOf, unencrypted, whatNext } from './servers-parts.js';

const patience = 10 * 60_000; // for the first answer: a program may install itself first

/** @param {{added: () => void}} props */
export function Add({ added }) {
	const [open, set] = useState(false);
	const why = useWhyNot();
	return html`<button type="button" class="first" disabled=${!!why} title=${why} onClick=${() => set(true)}>Add a server…</button>
		${open && html`<${Dialog} title="Add a server" close=${() => set(false)}><${Form} added=${added} close=${() => set(false)} /><//>`}`;
}

const empty = { name: '', kind: 'url', url: '', transport: 'http', agreed: false, program: '', send: 'nothing', credential: '', header: 'Authorization', secret: '' };

function Form({ added, close }) {
	const [asked, set] = useState(empty);
	const [saved, setSaved] = useState(null); // its name and revision
	const [error, setError] = useState(null);
	const [busy, setBusy] = useState(false);
	const { data: members } = useData(may('members.list') ? '/v1/cluster/members' : '');
	const { data: credentials } = useData(may('credentials.list') ? '/v1/credentials' : '', { limit: 1000 });
	const commands = [...new Set((members?.items ?? []).flatMap((m) => m.commands ?? []))].sort();
	const field = (name) => ({ name, value: asked[name], onInput: (e) => set({ ...asked, [name]: e.target.value }) });
	const submit = async (/** @type {Event} */ e) => {
		e.preventDefault();
		setBusy(true);
		setError(null);
		try {
			setSaved({ name: asked.name, revision: (await save(asked)).revision });
			added();
			refresh();
		} catch (e) {
			setError(e.code === 'conflict' ? { message: `There is a server ${asked.name} already.`, hint: 'Choose another name, or change that one on its page.' } : e);
		}
		setBusy(false);
	};
	if (saved) return html`<${FirstAnswer} of=${saved} close=${close} />`;
	const url = asked.kind === 'url';
	return html`<form onSubmit=${submit}>
		<label>Name <input ...${field('name')} required pattern="[a-z0-9][a-z0-9\\-]{0,15}" autocomplete="off" title="1 to 16 of a-z, 0-9 and -" />
			<span class="aside">1 to 16 of a-z, 0-9 and “-”. Its tools are called ${asked.name || 'name'}__tool.</span></label>
		<fieldset><legend>Where it is</legend>
			<label class="choice"><input type="radio" name="kind" checked=${url} onChange=${() => set({ ...asked, kind: 'url' })} /> At a URL</label>
			<label class="choice"><input type="radio" name="kind" checked=${!url} onChange=${() => set({ ...asked, kind: 'program' })} /> A program that the nodes run</label>
			${url ? html`<label>URL <input ...${field('url')} type="url" required placeholder="https://search.example/mcp" autocomplete="off" />
					<span class="aside">https:// or http://; wss:// or ws:// for WebSocket; tls:// or tcp:// with a port for TCP.</span></label>
				${transportOf(asked.url) === 'http' && html`<label>It speaks <select ...${field('transport')}><option value="http">streamable HTTP</option><option value="sse">HTTP+SSE, of 2024</option></select></label>`}
				${unencrypted(asked.url) && html`<${Plain} checked=${asked.agreed} set=${(agreed) => set({ ...asked, agreed })} />`}`
				: html`<${Program} commands=${commands} field=${field('program')} name=${asked.name} />`}
		</fieldset>
		${url && may('credentials.list') && html`<fieldset><legend>What it is sent with each request</legend>
			<label>Credential <select ...${field('send')}>
				<option value="nothing">none</option>
				${may('credentials.put') && html`<option value="header">a header, given here</option>`}
				${credentials?.items.length > 0 && html`<option value="credential">one that the cluster has</option>`}
			</select></label>
			${asked.send === 'credential' && html`<label>Its name <select ...${field('credential')} required><option value="">Choose…</option>${credentials.items.map((c) => html`<option>${c.name}</option>`)}</select></label>`}
			${asked.send === 'header' && html`<label>Header <input ...${field('header')} required autocomplete="off" /></label>
				<label>Value <input ...${field('secret')} type="password" required autocomplete="off" placeholder="Bearer …" /><span class="aside">It is sealed in the cluster. Nobody can read it again.</span></label>`}
		</fieldset>`}
		${error && html`<${Problem} error=${error} />`}
		<div class="actions"><button class="first" disabled=${busy || (!url && !commands.length && !!members)}>${busy ? 'Adding…' : 'Add'}</button><button type="button" onClick=${close}>Cancel</button></div>
		<p class="aside">The same on a command line:</p><${Command} line=${line(asked)} />
	</form>`;
}

/** Program chooses a program by the name that the nodes' configuration gives it. */
function Program({ commands, field, name }) {
	if (commands.length) return html`<label>Program <select ...${field} required><option value="">Choose…</option>${commands.map((c) => html`<option>${c}</option>`)}</select>
		<span class="aside">These are in the configuration of the nodes, which alone decides what runs there.</span></label>`;
	return html`<p class="aside">No node has a program yet: what runs on a node is decided by its own configuration, under upstreams.commands. With mcpraft dev, this adds one:</p>
		<${Command} line="mcpraft upstreams add ${name || 'NAME'} -- PROGRAM ARGUMENT" />`;
}

/** line is the command that does the same. Secrets are left for the terminal. */
function line({ name, kind, url, transport, agreed, program, send, credential, header }) {
	const add = ['mcpraft', 'upstreams', 'add', name || 'NAME'];
	if (kind === 'program') return command(...add, '--command', program || 'PROGRAM');
	return command(...add, url || 'URL', ...(transportOf(url, transport) === 'sse' ? ['--transport', 'sse'] : []), ...(agreed && unencrypted(url) ? ['--plain'] : []),
		...(send === 'credential' ? ['--credential', credential || 'CREDENTIAL'] : []), ...(send === 'header' ? ['--header', `${header}: VALUE`] : []));
}

/** save adds the server, with the header that it needs, which is kept under the name that the command line gives it, too. */
async function save({ name, kind, url, transport, agreed, program, send, credential, header, secret }) {
	if (kind === 'program') return put(name, { transport: 'stdio', command: program });
	const at = { transport: transportOf(url, transport), url, ...(agreed && unencrypted(url) && { plain: true }) };
	if (send === 'nothing') return put(name, at);
	if (send === 'credential') return put(name, { ...at, credential });
	const own = `header-${name}`;
	await call('PUT', `/v1/credentials/${own}`, { body: { kind: 'header', header, secret } });
	try {
		return await put(name, { ...at, credential: own });
	} catch (error) {
		await call('DELETE', `/v1/credentials/${own}`).catch(() => {}); // nobody needs it now
		throw error;
	}
}

/** FirstAnswer waits until the cluster has asked the new server what it has, and says what came. */
function FirstAnswer({ of, close }) {
	const [said, set] = useState({ found: null, text: '' });
	const box = useRef(null);
	useEffect(() => {
		const begun = Date.now();
		let timer = 0;
		const ask = async () => {
			const now = await get(`/v1/upstreams/${of.name}`).catch(() => null);
			const answer = now && firstAnswer(now, of.revision);
			const late = Date.now() - begun > patience;
			if (answer || late) return set(answer ?? { found: false, text: `${of.name} has not answered yet. The cluster keeps asking.` });
			set({ found: null, text: now?.health?.find((h) => h.starting)?.said ?? '' });
			timer = setTimeout(ask, 300);
		};
		ask();
		box.current?.focus();
		return () => clearTimeout(timer);
	}, []);
	return html`<div tabindex="-1" ref=${box} role="status">
		<p><${State} is=${said.found === null ? 'wait' : said.found ? 'good' : 'bad'}>${said.found === null ? `${of.name} is saved. Waiting for its first answer…` : plain(said.text)}<//></p>
		${said.found === null && said.text && html`<p class="aside">${plain(said.text)}</p>`}
		${said.next && html`<p>${said.next}</p>`}
		<div class="actions"><a class="button first" href="#/servers/${of.name}">Go to ${of.name}</a><button type="button" onClick=${close}>Close</button></div>
	</div>`;
}

/** firstAnswer is what the cluster has found at a server since it was saved, as mcpraft upstreams add says it. */
function firstAnswer(u, revision) {
	const c = u.catalogue;
	if (!c || c.upstream_revision < revision) return null;
	if (c.error && u.health?.some((h) => h.starting)) return null;
	const failing = u.health?.find((h) => h.failing && h.in_use);
	if (failing || (c.error && !c.error.includes('its other lists work'))) {
		return { found: false, text: `${u.alias} does not answer yet: ${failing?.reason || c.error}`, next: whatNext(u) };
	}
	const has = [[c.tools, 'tool'], [c.resources, 'resource'], [c.templates, 'template'], [c.prompts, 'prompt']].filter(([n]) => n > 0).map(([n, what]) => plural(n, what));
	if (c.hidden > 0) has.push(`${c.hidden} that nobody is shown: its page says why`);
	if (c.held > 0) has.push(`${c.held} held for somebody to approve`);
	return { found: true, text: `${u.alias} answers: ${has.join(', ') || 'it lists nothing'}${c.error ? `; but ${c.error}` : ''}` };
}
