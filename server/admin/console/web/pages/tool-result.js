// The result of a tool call. The content is untrusted: it is shown as text, and large content is truncated.
import { html, useState } from '../lib/html.js';
import { parse } from '../lib/exact.js';
import { bytes, latency, plain, plural } from '../lib/format.js';
import { equal } from '../lib/schema.js';
import { Badge, download } from '../ui/basics.js';
import { serverText } from '../ui/schema-form.js';

const maxText = 1 << 20; // characters in one result
const maxMedia = 16 << 20; // base64 characters in one image or audio clip
const maxParts = 200;

/** @typedef {{remaining: number}} Budget the characters that a result can still show */

/** @param {{reply: import('../lib/mcp.js').Reply & {elapsed: number}, name: string}} props name is the base name of downloads */
export function Result({ reply: { result, requestID, elapsed }, name }) {
	const parts = Array.isArray(result.content) ? result.content : [];
	const structured = result.structuredContent;
	const budget = { remaining: maxText };
	return html`<section class="card" aria-label="Result">
		<header><h2 class="grow">Result</h2><small>${latency(elapsed)}</small>${result.isError ? html`<${Badge} tone="bad">Tool error<//>` : html`<${Badge} tone="ok">Succeeded<//>`}</header>
		<div class="stack pad">
			${structured !== undefined && html`<${Text} text=${JSON.stringify(structured, null, 2)} budget=${budget} name="${name}.json" label="Structured content" />`}
			${parts.slice(0, maxParts).filter((part) => !duplicates(part, structured)).map((part, i) => html`<${Part} part=${part} budget=${budget} name="${name}-${i + 1}" />`)}
			${parts.length > maxParts && html`<small>${plural(parts.length - maxParts, 'more part is', 'more parts are')} not shown.</small>`}
			${!parts.length && structured === undefined && html`<p class="muted">The result is empty.</p>`}
		</div>
		<footer><small class="grow text">${requestID && html`Request ID <code>${requestID}</code>`}</small><${Download} label="Download JSON" name="${name}.json" type="application/json" data=${() => JSON.stringify(result, null, 2)} /></footer>
	</section>`;
}

/** duplicates reports whether a part is the serialized form of the structured content. @param {any} part @param {unknown} structured */
function duplicates(part, structured) {
	try {
		return structured !== undefined && part?.type === 'text' && part.text?.length < 100_000 && equal(parse(part.text), structured);
	} catch {
		return false;
	}
}

/** @param {{part: any, budget: Budget, name: string}} props */
function Part({ part, budget, name }) {
	const type = serverText(part?.mimeType);
	switch (part?.type) {
		case 'text':
			return html`<${Text} text=${typeof part.text === 'string' ? part.text : JSON.stringify(part.text ?? null)} budget=${budget} name="${name}.txt" />`;
		case 'image':
		case 'audio':
			return html`<${Media} data=${part.data} type=${type} name=${name} />`;
		case 'resource_link':
			return html`<p><${Link} uri=${part.uri} /> ${[serverText(part.title ?? part.name), type].filter(Boolean).join(', ')}</p>`;
		case 'resource': {
			const { uri, text, blob, mimeType } = part.resource ?? {};
			return html`<p><${Link} uri=${uri} /></p>${typeof text === 'string' ? html`<${Text} text=${text} budget=${budget} name="${name}.txt" />` : html`<${Media} data=${blob} type=${serverText(mimeType)} name=${name} />`}`;
		}
	}
	return html`<${Text} text=${JSON.stringify(part, null, 2)} budget=${budget} name="${name}.json" label="Unknown content type" />`;
}

/** Link links only to HTTP and HTTPS URLs. @param {{uri: unknown}} props */
function Link({ uri }) {
	if (typeof uri !== 'string') return null;
	return /^https?:\/\//i.test(uri) ? html`<a href=${uri} target="_blank" rel="noopener noreferrer">${plain(uri)}</a>` : html`<code>${plain(uri)}</code>`;
}

/** Text shows as much text as the budget allows. @param {{text: string, budget: Budget, name: string, label?: string}} props */
function Text({ text, budget, name, label }) {
	const shown = text.slice(0, budget.remaining);
	budget.remaining -= shown.length;
	return html`<div class="field">${label && html`<span>${label}</span>`}
		${shown && html`<div><pre class="output" tabindex="0">${plain(shown.replaceAll('\r\n', '\n'))}</pre></div>`}
		${shown.length < text.length && html`<small>Showing ${bytes(shown.length)} of ${bytes(text.length)}. <${Download} label="Download" name=${name} type="text/plain" data=${() => text} /></small>`}</div>`;
}

/** @param {{data: unknown, type: string, name: string}} props data is base64 */
function Media({ data, type, name }) {
	const [broken, setBroken] = useState(false);
	if (typeof data !== 'string') return html`<p class="muted">The content is missing.</p>`;
	const media = !broken && data.length < maxMedia && /^(image|audio)\/[\w.+-]+$/.exec(type)?.[1];
	const url = `data:${type};base64,${data}`;
	return html`<div class="media text">
		${media === 'image' && html`<img src=${url} alt="Image from the server" onError=${() => setBroken(true)} />`}
		${media === 'audio' && html`<audio controls src=${url} onError=${() => setBroken(true)}></audio>`}
		<small>${type || 'Binary data'}, ${bytes(Math.floor(data.length * 0.75))}. ${broken && 'The browser cannot display it. '}<${Download} label="Download" name=${name} data=${() => Uint8Array.from(atob(data), (c) => c.charCodeAt(0))} /></small>
	</div>`;
}

/** @param {{label: string, name: string, type?: string, data: () => BlobPart}} props */
function Download({ label, name, type, data }) {
	const [failed, setFailed] = useState(false);
	const save = () => {
		try {
			download(name, data(), type);
		} catch {
			setFailed(true);
		}
	};
	return html`<button type="button" class="link" onClick=${save}>${label}</button>${failed && html` <span class="bad tone" role="alert">The data is not valid base64.</span>`}`;
}
