// The first step of adding a server: it asks for a URL, a command or a name, and proposes the settings.
import { html, useEffect, useRef, useState } from '../lib/html.js';
import { hostLabel, interpret, nameFrom, programLabel } from '../lib/address.js';
import { APIError, call, can, path } from '../lib/api.js';
import { useAll, useData } from '../lib/data.js';
import { Banner, Code } from '../ui/basics.js';
import { CloseButton, Dialog, openDialog, useSubmit } from '../ui/dialog.js';
import { Field, Input } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';
import { FromLine, parseLine } from './server-package.js';
import { FromRegistry } from './server-registry.js';
import { needsKey, reportOf } from './server-test.js';
import { invalidField } from './field-errors.js';

/** @typedef {import('./spec.js').Proposal} Proposal */

/** The settings that the form of a proposal collapses. */
const collapsed = ['transport', 'pin', 'request_timeout'];

/** propose tests a URL without credentials. If the URL has no path and fails, it also tests /mcp. @param {string} url @param {string} transport @param {string[]} taken @returns {Promise<Proposal>} */
async function propose(url, transport, taken) {
	const name = nameFrom(hostLabel(url), taken);
	const values = { transport, url, auth: 'none' };
	if (!can('upstreams.test')) return { name, values, collapsed };
	const test = (/** @type {string} */ address) => call('POST', path`/v1/upstreams/${name}/test`, { body: { transport, url: address } });
	const found = (/** @type {any} */ result) => result.ok || result.needs_login || needsKey(result);
	let result;
	try {
		result = await test(url);
		const usual = transport === 'http' && !found(result) && /^\w+:\/\/[^/?#]+\/?$/.test(url) && url.replace(/\/?$/, '/mcp');
		const second = usual && (await test(usual));
		if (second && found(second)) [result, values.url] = [second, usual];
	} catch (error) { // the form can fix the cause, such as a name that the user's role does not cover
		return { name, values, collapsed, report: (draft) => draft.name === name && draft.spec.url === url && html`<${ErrorBanner} title="Cannot test the connection." error=${error} />` };
	}
	if (can('credentials.put')) values.auth = result.needs_login ? 'personal' : needsKey(result) ? 'header' : 'none';
	return { name: nameFrom(hostLabel(url) || result.server_name || '', taken), values, collapsed, report: reportOf(result, values) };
}

/** AddServer is the dialog. @param {{openForm: (proposal?: Proposal) => Promise<void>}} props */
export function AddServer({ openForm }) {
	const [input, setInput] = useState('');
	const { busy, error, errors, submit } = useSubmit({ url: input });
	const open = useRef(true);
	useEffect(() => () => void (open.current = false), []);
	const members = useData(can('members.list') && '/v1/cluster/members');
	const servers = useAll(can('upstreams.list') && '/v1/upstreams');
	const virtuals = useAll(can('virtuals.list') && '/v1/virtuals');
	const waiting = Object.entries({ members, upstreams: servers, virtuals }).some(([kind, list]) => can(`${kind}.list`) && !list.data && !list.error);
	const commands = [...new Set(members.data?.items.flatMap((/** @type {any} */ m) => m.commands?.filter((/** @type {string} */ c) => !m.runners?.some((/** @type {any} */ r) => r.command === c)) ?? []))].sort();
	const taken = [...(servers.data?.items ?? []).map((u) => u.alias), ...(virtuals.data?.items ?? []).map((v) => v.name)];
	const text = input.trim();
	const entry = interpret(text, commands);

	const [submitted, setSubmitted] = useState('');
	const needsCommand = submitted === text && error?.details?.field === 'line' && error.details.step === 'add_command';

	const next = (/** @type {Event} */ e) => {
		e.preventDefault();
		setSubmitted(text);
		if (!busy) submit(async () => {
			if (entry.kind === 'command') return openForm({ name: nameFrom(text, taken), values: { transport: 'stdio', command: text, auth: 'none' }, collapsed });
			if (entry.kind !== 'url') {
				if (!can('sources.search')) throw new APIError('permission denied: sources.search', { hint: "Enter the server's URL instead, or use the CLI." });
				if (entry.kind === 'name') return openDialog(FromRegistry, { initial: text });
				const launch = await parseLine(text); // only a node knows which programs are launchers
				return open.current && openDialog(FromLine, { line: text, launch, name: nameFrom(programLabel(launch.package.replace(/^\w+:/, '')), taken) });
			}
			if (!entry.transport) throw invalidField('url', 'must have a host and no spaces', 'Start it with https://, http://, wss://, ws://, tls:// or tcp://.');
			const proposal = await propose(entry.url, entry.transport, taken);
			if (open.current) await openForm(proposal);
		});
	};
	const help = !text ? 'For example, https://mcp.example.com/mcp, npx -y example-mcp or github.' : {
		url: 'A node connects to this URL without credentials, and saves nothing.', name: 'The nodes search their registries for this name.',
		command: "This command is in the nodes' configuration. It starts after you add the server.",
		program: 'The nodes install the package of an npx, uvx or equivalent line, if their configuration allows it.',
	}[entry.kind];
	const link = (/** @type {string} */ label, /** @type {Proposal} */ proposal) => html`<button type="button" class="link" onClick=${() => openForm(proposal)}>${label}</button>`;
	return html`<${Dialog} title="Add server" style="medium"><form class="stack" onSubmit=${next}>
		<${Field} label="URL, command or name" help=${help} error=${errors.url}>${(attributes) => html`<${Input} ...${attributes} autofocus autocapitalize="off" list="commands" readonly=${busy} value=${input} onChange=${setInput} />`}<//>
		<datalist id="commands">${commands.map((command) => html`<option value=${command} />`)}</datalist>
		${needsCommand && html`<${Banner} title="Add this program with the CLI.">Nodes install only packages from npm and PyPI. If the server is published there, enter its npx or uvx line. Otherwise this command adds the program to a local cluster, or prints the steps for other nodes.<//>
			<${Code} text="mcpraft upstreams add ${nameFrom(programLabel(text), taken)} -- ${text}" />`}
		${error && !needsCommand && html`<${ErrorBanner} error=${error} />`}
		<div class="row wrap checks">${link('Add a REST API', { values: { transport: 'rest', auth: 'none' } })}${link('Enter all settings', undefined)}</div>
		<${CloseButton} label="Cancel"><button class="btn primary" disabled=${busy || waiting || !text}>${busy ? 'Connecting…' : text && entry.kind === 'name' ? 'Search registries' : 'Continue'}</button><//>
	</form><//>`;
}
