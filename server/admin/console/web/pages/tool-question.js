// Requests that a server sends during a call: elicitation and sampling.
import { html, useEffect, useMemo, useRef, useState } from '../lib/html.js';
import { plain } from '../lib/format.js';
import { Schema, validate } from '../lib/schema.js';
import { Tag } from '../ui/basics.js';
import { Field } from '../ui/inputs.js';
import { SchemaForm, serverText } from '../ui/schema-form.js';

const maxMessages = 100;
const maxText = 100_000;

/** @typedef {{params: any, respond: (result: any) => void}} Props */

/** @param {{request: Props & {method: string}, server: string}} props */
export function ServerRequest({ request: { method, params, respond }, server }) {
	const box = useRef(null);
	useEffect(() => box.current?.focus(), []);
	const View = method === 'sampling/createMessage' ? Sampling : method === 'elicitation/create' && (params.mode === 'url' ? URLElicitation : FormElicitation);
	return html`<section class="card elicitation" ref=${box} tabindex="-1" aria-label="Request from ${server}">
		<header><h2 class="grow text">Request from ${server}</h2>${View && html`<${Tag}>${View === Sampling ? 'Sampling' : 'Elicitation'}<//>`}</header>
		<div class="stack pad">${serverText(params.message) && html`<p class="prose" tabindex="0">${serverText(params.message)}</p>`}
			${View ? html`<${View} params=${params} respond=${respond} />` : html`<p>The console does not support <code>${plain(method)}</code>. Cancel the call.</p>`}</div>
	</section>`;
}

/** @param {Pick<Props, 'respond'>} props */
const DeclineButtons = ({ respond }) => html`<button type="button" class="btn" onClick=${() => respond({ action: 'decline' })}>Decline</button>
	<button type="button" class="btn" onClick=${() => respond({ action: 'cancel' })}>Dismiss</button>`;

/** @param {Props} props */
function FormElicitation({ params, respond }) {
	const schema = params.requestedSchema ?? {};
	const [value, setValue] = useState(() => new Schema(schema).initial() ?? {});
	const [submitted, setSubmitted] = useState(false);
	const errors = useMemo(() => (submitted ? validate(value, schema) : []), [value, submitted]);
	const onSubmit = (/** @type {Event} */ e) => {
		e.preventDefault();
		setSubmitted(true);
		if (!validate(value, schema).length) respond({ action: 'accept', content: value });
	};
	return html`<form class="schema stack" onSubmit=${onSubmit} noValidate>
		<${SchemaForm} id="response" schema=${schema} value=${value} onChange=${setValue} errors=${errors} />
		<small>The server receives these values. Do not enter passwords or keys.</small>
		<div class="row wrap"><button class="btn primary">Submit</button><${DeclineButtons} respond=${respond} /></div>
	</form>`;
}

/** URLElicitation links only to HTTP and HTTPS URLs. @param {Props} props */
function URLElicitation({ params: { url }, respond }) {
	const safe = typeof url === 'string' && /^https?:/i.test(url) && URL.canParse(url);
	return html`<p>The server requests that you open <code>${plain(url)}</code>.</p>
		<div class="schema row wrap">${safe && html`<a class="btn primary" href=${url} target="_blank" rel="noopener noreferrer" onClick=${() => respond({ action: 'accept' })}><span class="cut">Open ${plain(new URL(url).host)} in a new tab</span></a>`}
			<${DeclineButtons} respond=${respond} /></div>`;
}

/** Sampling lets the user respond in place of a model. @param {Props} props */
function Sampling({ params, respond }) {
	const [text, setText] = useState('');
	const onSubmit = (/** @type {Event} */ e) => {
		e.preventDefault();
		respond({ role: 'assistant', content: { type: 'text', text }, model: 'console user', stopReason: 'endTurn' });
	};
	const messages = Array.isArray(params.messages) ? params.messages.slice(0, maxMessages) : [];
	return html`<form class="schema stack" onSubmit=${onSubmit}>
		${serverText(params.systemPrompt) && html`<pre class="output" tabindex="0">${serverText(params.systemPrompt)}</pre>`}
		${messages.map((m) => html`<pre class="output" tabindex="0">${[m?.content].flat().map((c) => (c?.type === 'text' ? plain(c.text).slice(0, maxText) : `[${plain(c?.type)}]`))}</pre>`)}
		<${Field} label="Model response" help="The console has no model. Enter a response, or cancel the call.">${(attributes) => html`<textarea class="input" ...${attributes} rows="3" required value=${text} onInput=${(e) => setText(e.target.value)}></textarea>`}<//>
		<div><button class="btn primary">Submit</button></div>
	</form>`;
}
