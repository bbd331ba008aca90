// The tool runner. It calls a tool over MCP, as any other client does.
import { html, useEffect, useMemo, useRef, useState } from '../lib/html.js';
import { me } from '../lib/api.js';
import { useLoad } from '../lib/data.js';
import { command, plain } from '../lib/format.js';
import { read } from '../lib/json.js';
import { callTool, list, randomHex } from '../lib/mcp.js';
import { href } from '../lib/route.js';
import { Schema, typeOf, validate } from '../lib/schema.js';
import { Banner, Card, Icon, Tag } from '../ui/basics.js';
import { JSONEditor, marksOf } from '../ui/json-editor.js';
import { Empty, ErrorBanner, Loaded, Page } from '../ui/page.js';
import { SchemaForm, serverText } from '../ui/schema-form.js';
import { Commands } from './tool-commands.js';
import { ServerRequest } from './tool-question.js';
import { Result } from './tool-result.js';

/** @param {{server: string, name: string}} props name is the tool's name on the server, without a prefix */
export function ToolRunner({ server, name }) {
	const found = useLoad(`${server}/${name}`, async () => {
		const tools = await list(server, 'tools', { until: (t) => t.name === name }).catch((error) => (error.code === 'not_found' ? [] : Promise.reject(error))); // a user without access gets 404
		return { tool: tools.find((t) => t.name === name) };
	});
	const tool = found.data?.tool;
	return html`<${Page} title=${serverText(tool?.title) || name} badge=${html`<${Annotations} of=${tool?.annotations} />`}
		description=${html`<code>${plain(`${server}__${name}`)}</code> on <a href=${href('servers', server)}>${plain(server)}</a>. Roles, rate limits and the audit log apply to calls from this page.`}>
		<${Loaded} of=${found} what="the tool">${() => (tool ? html`<${Runner} server=${server} tool=${tool} />`
			: html`<${Card}><${Empty} icon="tool" title="Tool not available" command=${command('mcpraft', 'auth', 'can-i', `${server}__${name}`, '--as', me.get()?.subject)}>
				The server does not list this tool for you. The tool may be hidden, unapproved, or restricted to other roles or clients.<//><//>`)}<//>
	<//>`;
}

/** Annotations shows the server's claims about a tool, which the gateway does not verify. @param {{of: any}} props */
function Annotations({ of }) {
	const labels = [
		of?.readOnlyHint === true ? 'Read-only' : of?.destructiveHint === true && 'Destructive',
		of?.idempotentHint === true && 'Idempotent',
		of?.openWorldHint === true && 'Open world',
	].filter(Boolean);
	return labels.map((label) => html`<span title="Reported by the server"><${Tag}>${label}<//></span>`);
}

/** @param {{server: string, tool: any}} props */
function Runner({ server, tool }) {
	const schema = tool.inputSchema ?? {};
	const [args, setArgs] = useState(() => new Schema(schema).initial() ?? {});
	const [json, setJSON] = useState(null); // null while the form is shown
	const [submitted, setSubmitted] = useState(false);
	const call = useCall(server, tool);
	const errors = useMemo(() => (submitted && json === null ? validate(args, schema) : []), [args, submitted, json]);
	const result = useMemo(() => call.reply && html`<${Result} reply=${call.reply} name="${server}-${tool.name}" />`, [call.reply]);
	const output = useRef(null);
	useEffect(() => { // the focused control was disabled or removed during the call
		if (submitted && !call.running && document.activeElement === document.body) output.current?.focus();
	}, [call.running]);
	const value = json === null ? args : read(json).value;
	const isObject = typeOf(value) === 'object';
	const run = (/** @type {Event} */ e) => {
		e.preventDefault();
		setSubmitted(true);
		if (!call.running && !(json === null ? validate(args, schema) : marksOf(json, schema)).length) call.run(value);
	};
	const toggle = json === null ? html`<button type="button" class="link" onClick=${() => setJSON(JSON.stringify(args, null, 2))}>Edit as JSON</button>`
		: html`<button type="button" class="link" disabled=${!isObject} title=${isObject ? undefined : 'The arguments must be a JSON object.'} onClick=${() => (setArgs(value), setJSON(null))}>Edit as form</button>`;
	return html`${serverText(tool.description) && html`<p class="prose" tabindex="0">${serverText(tool.description).trim()}</p>`}
	<div class="cols even start">
		<form class="schema" onSubmit=${run} onKeyDown=${(e) => e.key === 'Enter' && (e.ctrlKey || e.metaKey) && run(e)} noValidate>
			<${Card} title="Arguments" aside=${toggle} footer=${html`<button class="btn primary" disabled=${call.running}><${Icon} name="play" />Run</button>
				${call.running && html`<button type="button" class="btn" onClick=${call.cancel}>Cancel</button>`}<kbd class="end wide">Ctrl+Enter</kbd>`}><div class="stack pad">
				${json !== null ? html`<${JSONEditor} id="arguments" label="Arguments as JSON" text=${json} onChange=${setJSON} schema=${schema} rows=${12} />`
					: html`${!new Schema(schema).names.length && html`<p class="muted">The tool declares no arguments.</p>`}<${SchemaForm} id="arg" schema=${schema} value=${args} onChange=${setArgs} errors=${errors} />`}
			</div><//>
		</form>
		<div class="stack">
			${call.request && html`<${ServerRequest} key=${call.request.number} request=${call.request} server=${server} />`}
			<${Progress} call=${call} />
			<div class="stack" aria-live="polite" tabindex="-1" ref=${output}>
				${call.error && html`<${ErrorBanner} title="The call failed." error=${call.error} />`}
				${call.canceled && html`<${Banner} title="Call canceled.">Changes that the tool already made are not reverted.<//>`}
				${result}${call.started || html`<${Card}><${Empty} icon="play" title="No result yet">Run the tool to see its result.<//><//>`}
				${call.trace && !call.running && html`<small class="text">Trace ID <code>${call.trace}</code></small>`}
			</div>
			${isObject && html`<${Commands} server=${server} tool=${tool} args=${value} />`}
		</div>
	</div>`;
}

const idle = { started: false, running: false, logs: [], progress: null, request: null, reply: null, error: null, canceled: false, trace: '' };

/** useCall runs one call at a time, and cancels it when the user leaves the page. @param {string} server @param {any} tool */
function useCall(server, tool) {
	const [state, set] = useState(idle);
	const controller = useRef(null);
	useEffect(() => () => controller.current?.abort(), []);
	const run = async (/** @type {any} */ args) => {
		const { signal } = (controller.current = new AbortController());
		const update = (/** @type {Partial<typeof idle>} */ changes) => !signal.aborted && set((old) => ({ ...old, ...changes }));
		const trace = me.get()?.traces ? randomHex(16) : '';
		set({ ...idle, started: true, running: true, trace });
		let requests = 0;
		const prompt = (/** @type {string} */ method, /** @type {any} */ params) => new Promise((resolve, reject) => {
			signal.addEventListener('abort', () => reject(signal.reason), { once: true });
			update({ request: { method, params, number: ++requests, respond: (result) => (update({ request: null }), resolve(result)) } });
		});
		try {
			update({ running: false, request: null, reply: await callTool(server, tool, args, { signal, prompt, trace, onNotification: throttle(update) }) });
		} catch (error) {
			update({ running: false, request: null, error });
		}
	};
	const cancel = () => {
		controller.current?.abort();
		set({ ...idle, started: true, canceled: true });
	};
	return { ...state, run, cancel };
}

/** throttle returns a notification handler that updates the page at most 10 times per second. @param {(changes: Partial<typeof idle>) => unknown} update */
function throttle(update) {
	let timer = 0;
	let progress = null;
	let logs = [];
	return (/** @type {string} */ method, /** @type {any} */ params) => {
		if (method === 'notifications/progress') progress = params;
		if (method === 'notifications/message') logs = [...logs.slice(-19), params];
		timer ||= setTimeout(() => {
			timer = 0;
			update({ progress, logs });
		}, 100);
	};
}

/** Progress shows the progress and the latest log messages of a call. @param {{call: typeof idle}} props */
function Progress({ call: { running, progress, logs } }) {
	const { progress: done, total, message } = progress ?? {};
	const counted = Number.isFinite(done) && Number.isFinite(total) && total > 0;
	return (running || logs.length > 0) && html`<div class="card field pad text" role="status">
		${running && html`<span>${serverText(message) || (Number.isFinite(done) ? `${done}${counted ? ` of ${total}` : ''}` : 'Running…')}</span>
			<progress key=${counted} aria-label="Progress" ...${counted && { max: total, value: done }}></progress>`}
		${logs.map((log) => html`<code class="muted">${serverText(log.level)}: ${plain(log.data).slice(0, 2000)}</code>`)}
	</div>`;
}
