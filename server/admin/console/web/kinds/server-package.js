// Adding a server that the nodes install. A node converts the line, so the console and the CLI apply the same rules.
import { html, useEffect, useState } from '../lib/html.js';
import { call, path } from '../lib/api.js';
import { invalidate } from '../lib/data.js';
import { plain } from '../lib/format.js';
import { href } from '../lib/route.js';
import { launchLine } from '../lib/servers.js';
import { Banner, Code, Facts } from '../ui/basics.js';
import { announce, CloseButton, closeDialog, Dialog, useSubmit } from '../ui/dialog.js';
import { Field, Input } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';
import { cli, flag } from './cli.js';
import { inFormFields } from './field-errors.js';
import { server } from './server.js';
import { variableField, Variables } from './variables.js';

/** @typedef {import('./variables.js').Variable} Variable */

const typingPauseMs = 300;

/** addPackage saves a package with its secrets, after its trial. @param {string} name @param {API.Launch} launch @param {object} [more] other fields of the server */
export async function addPackage(name, { secrets, ...spec }, more = {}) {
	const body = { transport: 'stdio', ...spec, ...more, secrets: secrets && { variables: secrets } };
	const { trial } = await call('PUT', path`/v1/upstreams/${name}`, { body });
	invalidate();
	closeDialog();
	location.hash = href('servers', name);
	announce(`Server ${name} added.`, trial?.warnings);
}

/** LaunchFacts shows what the nodes will run, without the secrets. @param {{launch: API.Launch}} props */
export const LaunchFacts = ({ launch }) => html`<${Facts} of=${[
	['Package', plain(launch.package)], ['Runs as', html`<code>${plain(launchLine(launch))}</code>`],
	...Object.entries(launch.env ?? {}).map(([name, value]) => [name, html`<code>${plain(value)}</code> (public)`]), ...Object.keys(launch.secrets ?? {}).map((name) => [name, 'Secret']),
]} />`;

/** undefinedVariables returns a row for each variable that a line refers to and does not define. @param {API.Launch} launch @returns {Variable[]} */
function undefinedVariables({ args = [], env = {}, secrets = {} }) {
	const names = new Set();
	for (const text of [...args, ...Object.values(env)]) {
		for (const [, name] of text.matchAll(/(?<!\$)\$\{(\w+)\}/g)) names.add(name);
	}
	const isDefined = (/** @type {string} */ name) => name === 'HOME' || Object.hasOwn(env, name) || Object.hasOwn(secrets, name);
	return [...names].filter((name) => !isDefined(name)).map((name) => ({ name, added: true }));
}

/** isEntered reports whether a row has any text. @param {Variable} row */
const isEntered = (row) => !!(row.name?.trim() || row.value);

/** parseWithRows converts a line with the variables of the form. @param {string} line @param {Variable[]} rows */
function parseWithRows(line, rows) {
	const entered = rows.filter(isEntered);
	const variables = entered.map(({ name = '', value = '' }) => `${name.trim()}=${value}`);
	const formField = (/** @type {string} */ field) => field.replace(/^variables\[(\d+)\]$/, (_, i) => `variables.${rows.indexOf(entered[i])}.name`);
	return inFormFields(parseLine(line, variables), formField);
}

/** publicNames returns the names of the variables that the cluster would store unsealed. @param {API.Launch} launch */
const publicNames = (launch) => Object.keys(launch.env ?? {});

/** FromLine is the dialog that adds an npx or uvx line. It stores no public value that it has not shown as public. @param {{line: string, launch: API.Launch, name: string}} props */
export function FromLine({ line, launch: first, name: proposed }) {
	const [name, setName] = useState(proposed);
	const [rows, setRows] = useState(() => undefinedVariables(first));
	const [launch, setLaunch] = useState(first);
	const fields = { name };
	for (const [i, row] of rows.entries()) fields[`variables.${i}.name`] = row.name;
	const { busy, error, errors, submit } = useSubmit(fields);

	useEffect(() => {
		let isCurrent = true;
		const review = async () => {
			// A name can be incomplete while the user types. Submitting the form reports the error.
			const next = await parseWithRows(line, rows).catch(() => null);
			if (next && isCurrent) setLaunch(next);
		};
		const timer = setTimeout(review, typingPauseMs);
		return () => {
			isCurrent = false;
			clearTimeout(timer);
		};
	}, [rows]);

	const shownPublic = publicNames(launch);
	const add = async () => {
		const next = await parseWithRows(line, rows);
		setLaunch(next);
		if (publicNames(next).some((variable) => !shownPublic.includes(variable))) return;
		const formField = (/** @type {string} */ field) => field.replace(/^(?:secrets\.variables|env)\.(.*)$/s, (_, variable) => variableField(rows, variable));
		await inFormFields(addPackage(name, next), formField);
	};
	const onSubmit = (/** @type {Event} */ e) => {
		e.preventDefault();
		if (!busy) submit(add);
	};
	const noteOf = (/** @type {Variable} */ row) => shownPublic.includes(row.name?.trim()) && 'This value is public.';
	const env = [...Object.entries(launch.env ?? {}).map((pair) => pair.join('=')), ...Object.keys(launch.secrets ?? {})];
	return html`<${Dialog} title="Add package" style="medium"><form class="stack" onSubmit=${onSubmit}>
		${error && html`<${ErrorBanner} title="Cannot add the server." error=${error} />`}
		<${Field} label="Name" help=${server.nameHelp} error=${errors.name}>${(attributes) => html`<${Input} ...${attributes} required autofocus value=${name} onChange=${setName} />`}<//>
		<${LaunchFacts} launch=${first} />
		<${Variables} rows=${rows} errors=${errors} noteOf=${noteOf} onChange=${setRows}
			help="The cluster seals each value that this form does not mark as public. A node installs and starts the package before the server is saved." />
		${shownPublic.length > 0 && html`<${Banner} tone="warn" role="status" title="Public: ${plain(shownPublic.join(', '))}.">
			A value that refers to a variable is not sealed. It appears in the exported YAML and in the audit log, so put no secret in it.<//>`}
		<${Code} text=${cli(['upstreams', 'add', name || 'NAME'], flag('env', env), [`-- ${launchLine(first)}`])} />
		<${CloseButton} label="Cancel"><button class="btn primary" disabled=${busy}>${busy ? 'Adding…' : 'Add server'}</button><//>
	</form><//>`;
}

/** parseLine converts an npx or uvx line. @param {string} line @param {string[]} [variables] as NAME=VALUE @returns {Promise<API.Launch>} */
export const parseLine = async (line, variables) => (await call('POST', '/v1/search/plan', { body: { line, variables } })).launch;
