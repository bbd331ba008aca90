// Trying a tool: a form from its schema, its progress, what it asks, and what it answers. It is called over MCP, as
// any client calls it.
import { html, useEffect, useMemo, useRef, useState } from '../lib/html.js';
import { may, me } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { Editor, marksOf } from '../lib/editor.js';
import { Mistakes, SchemaForm, text } from '../lib/form.js';
import { read } from '../lib/json.js';
import { callTool, headersOf, list, randomHex } from '../lib/mcp.js';
import { mistakes, Schema } from '../lib/schema.js';
import { Command, Loading, Page, Problem } from '../lib/ui.js';
import { command, plain } from '../lib/words.js';
import { Question } from './tool-question.js';
import { Result } from './tool-result.js';

/** @param {{server: string, name: string}} props name: the server's own of the tool */
export function TryTool({ server, name }) {
	const [tool, setTool] = useState(undefined);
	const [error, setError] = useState(null);
	const load = async () => {
		setError(null);
		try {
			setTool((await list(server, 'tools', { until: (t) => t.name === name })).find((t) => t.name === name) ?? null);
		} catch (e) {
			if (e.code === 'not_found') setTool(null); // as a server is to who may use nothing of it
			else setError(e);
		}
	};
	useEffect(() => void load(), [server, name]);
	const back = html`<a href="#/servers/${encodeURIComponent(server)}">Back to ${server}</a>`;
	return html`<${Page} title=${text(tool?.title) || name} actions=${back}>
		${error && html`<${Problem} error=${error} retry=${load} />`}
		${tool === undefined && !error && html`<${Loading} />`}
		${tool === null && html`<${Problem} error=${{ message: `Server ${server} does not list the tool ${name} for you.`, hint: 'The tool may be hidden, unapproved, or available only to other kinds of clients. To check your roles, run:' }} />
			<${Command} line=${command('mcpraft', 'auth', 'can-i', `${server}__${name}`, '--as', me.get()?.subject)} />`}
		${tool && html`<${Trial} server=${server} tool=${tool} />`}
	<//>`;
}

function Trial({ server, tool }) {
	const schema = tool.inputSchema ?? {};
	const [args, setArgs] = useState(() => new Schema(schema).first() ?? {});
	const [json, setJSON] = useState(null); // the text while it is edited as JSON
	const [tried, setTried] = useState(false);
	const call = useCall(server, tool);
	const wrong = useMemo(() => (tried && json === null ? mistakes(args, schema) : []), [args, tried, json]);
	const answer = useMemo(() => call.answer && html`<${Result} of=${call.answer} name="${server}-${tool.name}" />`, [call.answer]);
	const end = useRef(null);
	useEffect(() => {
		if (!call.running && document.activeElement === document.body) end.current?.focus({ preventScroll: true }); // what had it is gone
	}, [call.running]);
	const run = (/** @type {Event} */ e) => {
		e.preventDefault();
		setTried(true);
		if (call.running || (json === null ? mistakes(args, schema) : marksOf(json, schema)).length) return;
		call.run(json === null ? args : read(json).value);
	};
	const keys = (/** @type {KeyboardEvent} */ e) => e.key === 'Enter' && (e.ctrlKey || e.metaKey) && run(e);
	const now = json === null ? args : read(json).value;
	return html`<p class="said-by-server" tabindex="0">${text(tool.description) || 'The server does not say what it does.'}</p>
		<${Hints} of=${tool.annotations} />
		<form class="schema" onSubmit=${run} onKeyDown=${keys} noValidate>
			${json === null
				? html`<${SchemaForm} id="arg" schema=${schema} value=${args} change=${setArgs} wrong=${wrong} /><${Mistakes} of=${wrong} id="arg" />`
				: html`<${Editor} id="arguments" label="Arguments as JSON" text=${json} change=${setJSON} schema=${schema} rows=${12} />`}
			<div class="actions">
				<button class="first" disabled=${call.running} title="Ctrl+Enter">${call.running ? 'Running…' : 'Run'}</button>
				${call.running && html`<button type="button" onClick=${call.cancel}>Cancel</button>`}
				<${Switch} json=${json} toJSON=${() => setJSON(JSON.stringify(args, null, 2))} toForm=${(value) => (setArgs(value), setJSON(null))} />
			</div>
		</form>
		<${Progress} of=${call} />
		${call.question && html`<${Question} key=${call.question.number} of=${call.question} server=${server} />`}
		<div aria-live="polite" tabindex="-1" ref=${end} class="end">${call.error && html`<${Problem} error=${call.error} />`}${call.cancelled && html`<p class="aside">Cancelled. What the tool had done by then stays done.</p>`}${answer}</div>
		${call.trace && !call.running && html`<p class="aside">Look for this call in your collector as the trace <code>${call.trace}</code>.</p>`}
		${now !== undefined && html`<${Same} server=${server} tool=${tool} args=${now} />`}`;
}

/** Switch goes from the form to JSON, and back when that is an object. */
function Switch({ json, toJSON, toForm }) {
	if (json === null) return html`<button type="button" onClick=${toJSON}>Edit as JSON</button>`;
	const { value } = read(json);
	const fits = value !== null && typeof value === 'object' && !Array.isArray(value);
	return html`<button type="button" disabled=${!fits} title=${fits ? '' : 'The arguments are an object: correct the JSON first.'} onClick=${() => toForm(value)}>Edit as form</button>`;
}

/** Hints are what the server says of a tool's effects. Nobody has checked it. */
function Hints({ of }) {
	const said = [
		of?.readOnlyHint === true && 'only reads',
		of?.readOnlyHint !== true && of?.destructiveHint === true && 'may destroy something',
		of?.idempotentHint === true && 'can be repeated',
		of?.openWorldHint === true && 'reaches the outside world',
	].filter(Boolean);
	return said.length > 0 && html`<p class="aside">As the server says, it ${new Intl.ListFormat('en').format(said)}.</p>`;
}

const idle = { running: false, notes: [], progress: null, question: null, answer: null, error: null, cancelled: false, trace: '' };

/** useCall calls the tool, one call at a time, and has what is known of it. Who leaves the page cancels. */
function useCall(server, tool) {
	const [state, set] = useState(idle);
	const abort = useRef(null);
	useEffect(() => () => abort.current?.abort(), []);
	const run = async (args) => {
		const { signal } = (abort.current = new AbortController());
		const update = (more) => !signal.aborted && set((old) => ({ ...old, ...more }));
		const trace = me.get()?.traces ? randomHex(16) : '';
		set({ ...idle, running: true, trace });
		let questions = 0;
		const ask = (method, params) => new Promise((answer, fail) => {
			signal.addEventListener('abort', () => fail(signal.reason), { once: true });
			update({ question: { method, params, number: ++questions, answer: (given) => (update({ question: null }), answer(given)) } });
		});
		try {
			update({ running: false, answer: await callTool(server, tool, args, { signal, ask, trace, notified: seldom(update) }) });
		} catch (error) {
			update({ running: false, question: null, error });
		}
	};
	const cancel = () => {
		abort.current?.abort();
		set({ ...idle, cancelled: true });
	};
	return { ...state, run, cancel };
}

/** seldom passes on how far a call is ten times a second: a server may tell more often than anybody draws. */
function seldom(update) {
	let timer = 0;
	let progress = null;
	let notes = [];
	return (method, params) => {
		if (method === 'notifications/progress') progress = params;
		if (method === 'notifications/message') notes = [...notes.slice(-19), params];
		timer ||= setTimeout(() => {
			timer = 0;
			update({ progress, notes });
		}, 100);
	};
}

function Progress({ of }) {
	const { progress, notes } = of;
	if (!of.running && !notes.length) return null;
	const { progress: done, total } = progress ?? {};
	return html`<div class="progress" role="status">
		${of.running && html`<progress value=${total > 0 ? done : undefined} max=${total > 0 ? total : undefined} aria-label="Progress"></progress> ${text(progress?.message) || (typeof done === 'number' ? `${done}${total > 0 ? ` of ${total}` : ''}` : '')}`}
		${notes.map((n) => html`<p class="aside">${text(n.level)}: ${plain(typeof n.data === 'string' ? n.data : JSON.stringify(n.data) ?? '').slice(0, 2000)}</p>`)}
	</div>`;
}

/** Same is the call as commands for a shell. */
function Same({ server, tool, args }) {
	const { data } = useData(may('members.list') ? '/v1/cluster/members' : '');
	const node = data?.items.find((m) => m.reachable && m.mcp_addr);
	const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name: tool.name, arguments: args, _meta: {
		'io.modelcontextprotocol/protocolVersion': '2026-07-28', 'io.modelcontextprotocol/clientInfo': { name: 'curl', version: '8' }, 'io.modelcontextprotocol/clientCapabilities': {},
	} } });
	if (body.length > 100_000) return null;
	const url = `${location.protocol}//${node?.mcp_addr ?? 'NODE:PORT'}/servers/${server}/mcp`;
	return html`<details><summary>The same on a command line</summary>
		<${Command} line=${command('mcpraft', 'tools', 'call', `${server}__${tool.name}`, ...words(args, tool.inputSchema))} />
		<${Command} line=${`curl ${url} -H "Authorization: Bearer $MCPRAFT_TOKEN" ${command('-H', 'Content-Type: application/json', '-H', 'Accept: application/json, text/event-stream',
			...Object.entries(headersOf(tool, args)).flatMap(([name, value]) => ['-H', `${name}: ${value}`]), '-d', body)}`} />
	</details>`;
}

/** words are arguments as mcpraft tools call takes them. */
function words(args, schema) {
	const all = Object.entries(args);
	if (all.some(([name]) => !/^[\w.]+$/.test(name))) return ['--json', JSON.stringify(args)];
	const of = new Schema(schema);
	const plainly = (name, value) => typeof value !== 'object' && of.names.includes(name) && of.property(name).kind !== 'json';
	return all.map(([name, value]) => (plainly(name, value) ? `${name}=${String(value).startsWith('@') ? '@' : ''}${value}` : `${name}:=${JSON.stringify(value)}`));
}
