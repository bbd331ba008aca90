// Adding a server from a registry. The node converts the entry, so the console and the CLI apply the same rules.
import { html, useEffect, useState } from '../lib/html.js';
import { call, can, path } from '../lib/api.js';
import { invalidate } from '../lib/data.js';
import { plain, sentence } from '../lib/format.js';
import { authMethods } from '../lib/servers.js';
import { Badge, Banner, Code, Facts } from '../ui/basics.js';
import { CloseButton, closeDialog, Dialog, toast, useSubmit } from '../ui/dialog.js';
import { Field, Input, Select } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';
import { cli, flag } from './cli.js';
import { addPackage, LaunchFacts } from './server-package.js';
import { server } from './server.js';

/** @typedef {{variant?: number, auth: string, inputs: Record<string, string>}} Choice */

/** FromRegistry is the dialog that searches the sources and adds an entry. @param {{initial: string}} props initial is the first query */
export function FromRegistry({ initial }) {
	const [entry, setEntry] = useState(null);
	const [query, setQuery] = useState(initial);
	const [found, setFound] = useState(null);
	const { busy, error, submit } = useSubmit();
	const search = (/** @type {Event} */ e = undefined) => {
		e?.preventDefault();
		setFound(null);
		submit(async () => setFound(await call('POST', '/v1/search', { body: { query } })));
	};
	useEffect(search, []);
	return html`<${Dialog} title="Add server from a registry" style="large">
		${entry ? html`<${Entry} entry=${entry} back=${() => setEntry(null)} />` : html`<form class="stack" onSubmit=${search}>
			<${Field} label="Search" help="Registries match names. Anyone can publish to a public registry, so check the namespace before the slash.">
				${(attributes) => html`<div class="row"><${Input} ...${attributes} autofocus value=${query} onChange=${setQuery} /><button class="btn primary" disabled=${busy}>Search</button></div>`}<//>
			${error && html`<${ErrorBanner} title="Cannot search." error=${error} />`}
			${found && html`<${Warnings} of=${found.warnings} /><${Results} items=${found.items} select=${setEntry} />`}
			<${CloseButton} />
		</form>`}
	<//>`;
}

/** @param {{of?: string[]}} props */
const Warnings = ({ of = [] }) => of.map((text) => html`<${Banner} tone="warn">${sentence(plain(text))}<//>`);

/** @param {{items: API.SearchResult[], select: (entry: API.SearchResult) => void}} props */
function Results({ items, select }) {
	if (!items.length) return html`<p role="status">No entries match.</p>`;
	return html`<ul class="card list" aria-label="Entries">${items.map((e) => html`<li><div class="row">
		<div class="grow"><b>${e.name}</b><small>${plain([e.source, e.version, ...(e.types ?? [])].join(' · '))}</small><small>${plain(e.description)}</small></div>
		${e.deprecated && html`<${Badge} tone="warn">Deprecated<//>`}
		<button type="button" class="btn" aria-label="Select ${e.name} from ${e.source}" onClick=${() => select(e)}>Select</button></div></li>`)}</ul>`;
}

/** Entry asks for the inputs of an entry. It saves only a plan that the user has seen. @param {{entry: API.SearchResult, back: () => void}} props */
function Entry({ entry, back }) {
	const [name, setName] = useState(entry.name.split('/')[1].toLowerCase().replace(/[^a-z0-9]+/g, '-').slice(0, 16).replace(/^-|-$/g, ''));
	const [choice, setChoice] = useState(/** @type {Choice} */ ({ auth: 'none', inputs: {} }));
	const [{ variants = [], plan, planned }, setResult] = useState({});
	const { busy, error, errors, submit } = useSubmit((plan?.url || plan?.launch) && { ...choice.inputs, name });
	const review = (/** @type {Choice} */ next) => submit(async () => {
		setChoice(next);
		const inputs = Object.fromEntries(Object.entries(next.inputs).filter(([, value]) => value));
		const body = { source: entry.source, name: entry.name, version: entry.version, variant: next.variant, inputs, login: next.auth !== 'none' };
		setResult({ ...(await call('POST', '/v1/search/plan', { body })), planned: next });
	});
	useEffect(() => void review(choice), []);

	const usable = plan?.url || plan?.launch;
	const ready = planned === choice && usable && !plan.inputs?.some((i) => i.missing);
	const next = (/** @type {Event} */ e) => {
		e.preventDefault();
		if (!busy) void (ready ? submit(() => save(name, choice, plan)) : review(choice));
	};
	return html`<form class="stack" onSubmit=${next}>
		<div><h3>${entry.name} ${entry.version}</h3><small>From ${entry.source}. ${plain(entry.description)}</small></div>
		${error && html`<${ErrorBanner} title="Cannot add the server." error=${error} />`}
		<${Field} label="Name" help=${server.nameHelp} error=${errors.name}>${(attributes) => html`<${Input} ...${attributes} required value=${name} onChange=${setName} />`}<//>
		${planned && html`<${Variants} variants=${variants} current=${plan?.variant.number} select=${(variant) => review({ variant, auth: 'none', inputs: {} })} />`}
		${usable && html`<${Inputs} plan=${plan} choice=${choice} errors=${errors} edit=${setChoice} review=${review} />`}
		${ready && plan.launch && html`<${LaunchFacts} launch=${plan.launch} />`}
		${plan?.launch && plan.runtime_arguments && html`<${Banner} tone="warn" title="The entry passes its own arguments to ${plan.program[0]}.">They can run other code: <code>${plain(plan.runtime_arguments.join(' '))}</code><//>`}
		${ready && plan.url && html`<${Facts} of=${[['URL', plan.url], ...(plan.settings ?? []).map((h) => [h.name, h.secret ? 'Secret' : plain(h.value)])]} />`}
		${plan?.cannot_launch && html`<${Banner} title="Add this variant with the CLI.">${sentence(plain(plan.cannot_launch))}. The command below asks for the inputs, and sets up <code>${plain(plan.program.join(' '))}</code>.<//>`}
		${plan && html`<${Warnings} of=${plan.warnings} /><${Code} text=${commandOf(name, choice, plan)} />`}
		<${CloseButton}><button type="button" class="btn" onClick=${back}>Back</button>
			${usable && html`<button class="btn primary" disabled=${busy}>${ready ? 'Add server' : 'Review'}</button>`}<//>
	</form>`;
}

/** @param {{variants: API.EntryVariant[], current?: number, select: (variant: number) => void}} props */
function Variants({ variants, current, select }) {
	const usable = variants.filter((v) => !v.problem).map((v) => ({ value: String(v.number), label: `${v.number}: ${v.type} ${v.target}` }));
	const problems = variants.filter((v) => v.problem).map((v) => `cannot use ${v.type} ${v.target}: ${v.problem}`);
	const options = current ? usable : [{ value: '', label: 'Select a variant' }, ...usable];
	return html`<${Warnings} of=${variants.length ? problems : ['the entry has no remotes or packages']} />
		${usable.length > 1 && html`<${Field} label="Variant">
			${(attributes) => html`<${Select} ...${attributes} options=${options} value=${String(current ?? '')} onChange=${(value) => select(Number(value))} />`}<//>`}`;
}

const logins = [{ value: 'none', label: 'The headers of the entry, if any' }, ...['personal', 'shared'].map((value) => ({ value, label: authMethods[value][0] }))];

/** @param {{plan: API.EntryPlan, choice: Choice, errors: Record<string, string>, edit: (choice: Choice) => void, review: (choice: Choice) => void}} props */
function Inputs({ plan, choice, errors, edit, review }) {
	const control = (/** @type {API.EntryInput} */ input, /** @type {object} */ attributes) => {
		const onChange = (/** @type {string} */ value) => edit({ ...choice, inputs: { ...choice.inputs, [input.name]: value } });
		const common = { ...attributes, onChange, required: input.missing, value: Object.hasOwn(choice.inputs, input.name) ? choice.inputs[input.name] : '' };
		if (!input.choices) return html`<${Input} ...${common} type=${input.secret ? 'password' : 'text'} placeholder=${plain(input.default)} />`;
		const empty = { value: '', label: input.default ? `Default (${plain(input.default)})` : '' };
		return html`<${Select} ...${common} options=${[empty, ...input.choices.map((value) => ({ value, label: plain(value) }))]} />`;
	};
	return html`${plan.url && can('credentials.put') && html`<${Field} label="Authentication">
			${(attributes) => html`<${Select} ...${attributes} options=${logins} value=${choice.auth} onChange=${(auth) => review({ ...choice, auth, inputs: {} })} />`}<//>`}
		${plan.inputs?.map((input) => html`<${Field} key=${input.name} label=${plain(input.name)} help=${plain(input.description)} error=${Object.hasOwn(errors, input.name) && errors[input.name]}>${(attributes) => control(input, attributes)}<//>`)}`;
}

/** @param {string} name @param {Choice} choice @param {API.EntryPlan} plan */
async function save(name, { auth }, { variant, url, origin, settings, launch }) {
	if (launch) return addPackage(name, launch, { origin, pin: 'changes' });
	const secrets = {};
	if (settings) secrets.headers = settings.map((header) => ({ name: header.name, value: header.value }));
	if (auth !== 'none') secrets.login = { mode: auth };
	const body = { transport: variant.type, url, origin };
	if (Object.keys(secrets).length) body.secrets = secrets;
	await call('PUT', path`/v1/upstreams/${name}`, { body });
	invalidate();
	closeDialog();
	toast(`Server ${name} added.`);
	server.saved({ name, spec: { auth }, old: null }, {});
}

/** commandOf returns the equivalent command, which prompts for required secrets. @param {string} name @param {Choice} choice @param {API.EntryPlan} plan */
function commandOf(name, { auth, variant, inputs: entered }, { origin, program, runtime_arguments, launch, inputs = [] }) {
	const sealed = (/** @type {string} */ value) => Object.values(launch?.secrets ?? {}).some((secret) => secret.includes(value));
	const shown = inputs.filter((i) => !i.secret && !sealed(entered[i.name]) && Object.hasOwn(entered, i.name) && entered[i.name]);
	return cli(['upstreams', 'add', name || 'NAME'], flag('from', `${origin.name}@${origin.version}`), flag('source', origin.source), flag('variant', variant),
		flag('input', shown.map((i) => `${i.name}=${entered[i.name]}`)), flag('login', auth === 'none' ? undefined : auth),
		flag('allow-runtime-arguments', runtime_arguments && true), flag('sandbox', program?.[0] === 'docker' ? 'off' : undefined));
}
