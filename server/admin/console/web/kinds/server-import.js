// Importing remote servers from an MCP client's configuration.
import { html, useState } from '../lib/html.js';
import { nameFrom } from '../lib/address.js';
import { call, path } from '../lib/api.js';
import { invalidate } from '../lib/data.js';
import { plain, plural } from '../lib/format.js';
import { Badge, Code } from '../ui/basics.js';
import { CloseButton, closeDialog, Dialog, toast, useSubmit } from '../ui/dialog.js';
import { Field } from '../ui/inputs.js';

const maxEntries = 100;
const placeholder = /\$\{|\{(env|file):|[" =:/](\$[A-Z_][A-Z0-9_]*|%[A-Z_][A-Z0-9_]{2,}%)[" :/&@]|<(YOUR|[Yy]our)[\w -]+>/;

/** @typedef {{name: string, spec?: any, problem?: string}} Entry */

/** isDisabled reports whether a file disables a server. @param {any} file @param {string} key @param {any} entry @returns {boolean} */
function isDisabled(file, key, entry) {
	const allowed = [file.mcp?.allowed ?? file.allowMCPServers ?? []].flat();
	const excluded = [file.mcp?.excluded ?? file.excludeMCPServers ?? []].flat();
	return entry?.disabled === true || entry?.enabled === false || excluded.includes(key) || (allowed.length > 0 && !allowed.includes(key));
}

/** parse returns the servers in a configuration file. @param {string} text @returns {{entries: Entry[], error?: string}} */
function parse(text) {
	let file;
	try {
		file = JSON.parse(text);
	} catch (error) {
		return { entries: [], error: text.trim() && `Invalid JSON: ${error.message}` };
	}
	const servers = Object.entries(file?.mcpServers ?? file?.servers ?? {});
	if (!servers.length || servers.length > maxEntries) return { entries: [], error: `The file must have 1 to ${maxEntries} entries under mcpServers or servers.` };
	const taken = [];
	return { entries: servers.map(([key, entry]) => {
		const short = key.toLowerCase().replace(/[^a-z0-9]+/g, '-').slice(0, 16).replace(/^-|-$/g, '');
		const name = short && !taken.includes(short) ? short : nameFrom(short, taken);
		taken.push(name);
		const url = entry?.httpUrl ?? entry?.url ?? entry?.serverUrl;
		const headers = Object.entries(entry?.headers ?? {});
		if (isDisabled(file, key, entry)) return { name, problem: 'Disabled in the file' };
		if (typeof url !== 'string') return { name, problem: 'Import stdio servers with the CLI' };
		if (placeholder.test(JSON.stringify([url, headers]))) return { name, problem: 'Replace the variables with their values' };
		if (Object.keys(entry).some((setting) => /tools$/i.test(setting))) return { name, problem: 'Import servers with tool filters with the CLI' };
		const spec = { transport: entry.type === 'sse' ? 'sse' : 'http', url };
		if (headers.length) spec.secrets = { headers: headers.map(([header, value]) => ({ name: header, value: String(value) })) };
		return { name, spec };
	}) };
}

/** Import is the dialog that adds the servers of a pasted file. */
export function Import() {
	const [text, setText] = useState('');
	const [results, setResults] = useState(new Map()); // the error for each attempted entry, or ''
	const { busy, submit } = useSubmit();
	const { entries, error } = parse(text);
	const pending = entries.filter((e) => e.spec && results.get(e.name) !== '');
	const run = () => submit(async () => {
		const next = new Map(results);
		for (const { name, spec } of pending) {
			try {
				await call('PUT', path`/v1/upstreams/${name}`, { body: spec });
				next.set(name, '');
			} catch (failure) {
				next.set(name, failure.message);
			}
		}
		invalidate();
		setResults(next);
		if (entries.some((e) => next.get(e.name) !== '')) return;
		closeDialog();
		toast(`${plural(entries.length, 'server')} imported.`);
	});
	return html`<${Dialog} title="Import servers" style="large">
		<${Field} label="Client configuration" error=${error} help="Paste the JSON file of Claude Code, Cursor or VS Code. The cluster stores header values encrypted.">
			${(attributes) => html`<textarea class="input mono" rows="8" spellcheck=${false} ...${attributes} value=${text} onInput=${(e) => setText(e.target.value)}></textarea>`}<//>
		${entries.length > 0 && html`<ul class="card list" aria-label="Servers">${entries.map(({ name, problem }) => html`<li><div class="row">
			<div class="grow"><b>${name}</b><small>${plain(problem ?? results.get(name))}</small></div>
			${problem ? html`<${Badge} tone="off">Skipped<//>` : results.has(name) && (results.get(name) ? html`<${Badge} tone="bad">Failed<//>` : html`<${Badge} tone="ok">Imported<//>`)}</div></li>`)}</ul>`}
		<${Code} text="mcpraft upstreams import FILE" />
		<${CloseButton}><button type="button" class="btn primary" disabled=${busy || !pending.length} onClick=${run}>Import ${plural(pending.length, 'server')}</button><//>
	<//>`;
}
