// Adding a server that the nodes install. A node converts the line, so the console and the CLI apply the same rules.
import { html, useEffect, useState } from '../lib/html.js';
import { APIError, call, get, path } from '../lib/api.js';
import { invalidate } from '../lib/data.js';
import { plain } from '../lib/format.js';
import { href } from '../lib/route.js';
import { launchLine, ownCredentials, removeOwnCredential } from '../lib/servers.js';
import { Code, Facts } from '../ui/basics.js';
import { CloseButton, closeDialog, Dialog, toast, useSubmit } from '../ui/dialog.js';
import { Field, Input } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';
import { cli, flag } from './cli.js';
import { server } from './server.js';

/** addPackage seals the secrets, and saves the server after its trial. @param {string} name @param {API.Launch} launch @param {object} [more] other fields of the server */
export async function addPackage(name, { secrets = {}, ...spec }, more = {}) {
	if (await get(path`/v1/upstreams/${name}`).catch(() => null)) throw new APIError(`server ${name} already exists`, { code: 'conflict', hint: 'Choose another name.' });
	const variables = Object.keys(secrets);
	const credential = variables.length ? ownCredentials('env', name)[0] : undefined;
	await removeOwnCredential(name, credential); // left by an interrupted change
	try {
		if (credential) await call('PUT', path`/v1/credentials/${credential}`, { body: { kind: 'variables', variables, secret: variables.map((v) => JSON.stringify(secrets[v])).join('\n') } });
		await call('PUT', path`/v1/upstreams/${name}`, { body: { transport: 'stdio', ...spec, ...more, credential } });
	} catch (error) {
		await removeOwnCredential(name, credential);
		throw error;
	}
	invalidate();
	closeDialog();
	toast(`Server ${name} added.`);
	location.hash = href('servers', name);
}

/** LaunchFacts shows what the nodes will run, without the secrets. @param {{launch: API.Launch}} props */
export const LaunchFacts = ({ launch }) => html`<${Facts} of=${[
	['Package', plain(launch.package)], ['Runs as', html`<code>${plain(launchLine(launch))}</code>`],
	...Object.entries(launch.env ?? {}).map(([name, value]) => [name, plain(value)]), ...Object.keys(launch.secrets ?? {}).map((name) => [name, 'Secret']),
]} />`;

/** FromLine is the dialog that adds an npx or uvx line. @param {{line: string, launch: API.Launch, name: string}} props */
export function FromLine({ line, launch: first, name: proposed }) {
	const [name, setName] = useState(proposed);
	const [variables, setVariables] = useState(/** @type {[string, string][]} */ ([]));
	const { busy, error, errors, submit } = useSubmit({ name });
	const referenced = [...new Set([...(first.args ?? []), ...Object.values(first.env ?? {})].flatMap((text) => [...text.matchAll(/(?<!\$)\$\{(\w+)\}/g)].map((match) => match[1])))];
	useEffect(() => setVariables(referenced.filter((v) => v !== 'HOME' && !Object.hasOwn({ ...first.env, ...first.secrets }, v)).map((v) => [v, ''])), []);
	const entered = variables.filter(([key]) => key.trim());
	const edit = (/** @type {number} */ i, /** @type {[string, string]} */ pair) => setVariables(variables.with(i, pair));
	const add = (/** @type {Event} */ e) => {
		e.preventDefault();
		if (!busy) submit(async () => addPackage(name, await parseLine(line, entered.map(([key, value]) => `${key.trim()}=${value}`))));
	};
	const env = [...Object.entries(first.env ?? {}).map((pair) => pair.join('=')), ...Object.keys(first.secrets ?? {}), ...entered.map(([key]) => key.trim())];
	return html`<${Dialog} title="Add package" style="medium"><form class="stack" onSubmit=${add}>
		${error && html`<${ErrorBanner} title="Cannot add the server." error=${error} />`}
		<${Field} label="Name" help=${server.nameHelp} error=${errors.name}>${(attributes) => html`<${Input} ...${attributes} required autofocus value=${name} onChange=${setName} />`}<//>
		<${LaunchFacts} launch=${first} />
		<fieldset class="field"><legend>Variables</legend>
			${variables.map(([key, value], i) => html`<div class="row">
				<${Input} aria-label="Name of variable ${i + 1}" placeholder="NAME" value=${key} onChange=${(text) => edit(i, [text, value])} />
				<${Input} aria-label="Value of variable ${i + 1}" placeholder="Value" type="password" value=${value} onChange=${(text) => edit(i, [key, text])} /></div>`)}
			<div><button type="button" class="btn" onClick=${() => setVariables([...variables, ['', '']])}>Add variable</button></div>
			<small>The cluster seals the values. A node installs and starts the package before the server is saved.</small>
		</fieldset>
		<${Code} text=${cli(['upstreams', 'add', name || 'NAME'], flag('env', env), [`-- ${launchLine(first)}`])} />
		<${CloseButton} label="Cancel"><button class="btn primary" disabled=${busy}>${busy ? 'Adding…' : 'Add server'}</button><//>
	</form><//>`;
}

/** parseLine converts an npx or uvx line. @param {string} line @param {string[]} [variables] as NAME=VALUE @returns {Promise<API.Launch>} */
export const parseLine = async (line, variables) => (await call('POST', '/v1/search/plan', { body: { line, variables } })).launch;
