// The actions that create, edit, export and remove objects, and the marks of objects that a file manages.
import { html, useEffect } from '../lib/html.js';
import { objectName } from '../lib/access.js';
import { can } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { issuers, plain, plural, principal, relative, sentence } from '../lib/format.js';
import { store } from '../lib/store.js';
import { toYAML } from '../lib/yaml.js';
import { Badge, Banner, Code, download, Tag } from '../ui/basics.js';
import { sendChange } from '../ui/consequences.js';
import { CloseButton, confirm, Dialog, openDialog } from '../ui/dialog.js';
import { ErrorBanner, Loaded } from '../ui/page.js';

/** @typedef {import('../ui/actions.js').Action} Action */

/** The noun of each kind, and the operations that write and remove it. @type {Record<string, {noun: string, put: string, remove?: string, verb?: string}>} */
const kinds = {
	upstream: { noun: 'server', put: 'upstreams.put', remove: 'upstreams.remove', verb: 'Add' },
	virtual: { noun: 'virtual server', put: 'virtuals.put', remove: 'virtuals.remove' },
	credential: { noun: 'credential', put: 'credentials.put', remove: 'credentials.remove' },
	token: { noun: 'API token', put: 'tokens.create' },
	role: { noun: 'role', put: 'access.change', remove: 'access.change' },
	grant: { noun: 'grant', put: 'access.change', remove: 'access.change' },
	block: { noun: 'block', put: 'access.change', remove: 'access.change' },
	limit: { noun: 'rate limit', put: 'limits.put', remove: 'limits.remove' },
	guardrail: { noun: 'guardrail', put: 'guardrails.put', remove: 'guardrails.remove' },
	access: { noun: 'access mode', put: 'access.change' },
	firewall: { noun: 'firewall', put: 'firewall.put' },
	audit: { noun: 'audit settings', put: 'audit.put_settings' },
	sessions: { noun: 'session settings', put: 'sessions.put_settings' },
};

/** declareKind enables the actions for a declared kind. @param {string} kind @param {string} plural */
export const declareKind = (kind, plural) => void (kinds[kind] ??= { noun: kind, put: `${plural}.put`, remove: `${plural}.remove` });

/** The managed objects, by kind and name. @type {import('../lib/store.js').Store<Map<string, API.OwnedObject>>} */
export const owners = store(new Map());

/** useOwnersUpdate keeps owners current while the caller is mounted. */
export function useOwnersUpdate() {
	const { data } = useData(can('config.owners') && '/v1/owners', undefined, 60_000);
	useEffect(() => {
		const entries = (data?.objects ?? []).map((o) => [`${o.kind}/${o.name ?? ''}`, o]);
		if (JSON.stringify(entries) !== JSON.stringify([...owners.get()])) owners.set(new Map(entries));
	}, [data]);
}

/** ownerOf returns the ownership of an object that a file manages. @param {string} kind @param {string} [name] */
export const ownerOf = (kind, name = '') => owners.get().get(`${kind}/${name}`);

/** Owner shows the owner of a managed object, and its drift. @param {{of: API.OwnedObject | undefined}} props */
export const Owner = ({ of }) => (!of ? html`<span class="muted">–</span>` : html`<${Tag} icon="file">${plain(of.owner)}<//>
	${of.drift_at && html` <${Badge} tone="warn" title="Changed by ${principal(of.drift_by)} ${relative(of.drift_at)}">Drifted<//>`}`);

/** ownerColumn returns a table column with the owner, or false if no object of the kind has an owner. @param {string} kind @param {(item: any) => string} nameOf @returns {import('../ui/table.js').Column | false} */
export const ownerColumn = (kind, nameOf) => [...owners.get().values()].some((o) => o.kind === kind) && { title: 'Managed by', style: 'wide', cell: (item) => html`<${Owner} of=${ownerOf(kind, nameOf(item))} />` };

/** ManagedBanner explains how to change a managed object. @param {{kind: string, name?: string, children?: any}} props */
export function ManagedBanner({ kind, name, children }) {
	const owned = ownerOf(kind, name);
	return owned && html`<${Banner} icon="file" title="Managed by a file.">The owner is <code>${plain(owned.owner)}</code>. To change the ${kinds[kind].noun}, edit the file${owned.owner !== 'file:state' && html` and run <code>mcpraft apply</code>`}. ${children}
		${owned.drift_at && html` <${Badge} tone="warn">Drifted<//> ${principal(owned.drift_by)} forced a change ${relative(owned.drift_at)}, which the next apply reverts.`}<//>`;
}

/** @param {Error} error */
const cannotOpen = (error) => openDialog(() => html`<${Dialog} title="Cannot open the form"><${ErrorBanner} error=${error} /><${CloseButton} /><//>`);

/** openEditor opens the form of an object. @param {string} kind @param {string} [name] is undefined for a new object @param {string} [focus] a property @param {import('./spec.js').Proposal} [proposal] */
export async function openEditor(kind, name, focus, proposal) {
	const { noun, verb = 'Create' } = kinds[kind];
	try {
		const { Editor, loadForm } = await import('./editor.js');
		openDialog(Editor, { kind, noun, verb, name, focus, proposal, form: await loadForm(kind, name, proposal?.collapsed), reload: () => openEditor(kind, name, focus) });
	} catch (error) {
		cannotOpen(error);
	}
}

const addServer = () => import('./server-add.js').then(({ AddServer }) => openDialog(AddServer, { openForm: (proposal) => openEditor('upstream', undefined, undefined, proposal) }), cannotOpen);

/** addGrant opens the form of a new grant. Without an identity provider, it first offers API tokens. @param {{subject?: string, on?: string[]}} [values] */
function addGrant(values) {
	const openGrant = (subject = values?.subject) => openEditor('grant', undefined, undefined, { values: { role: 'user', ...values, subject } });
	if (issuers.size || values?.subject || !can(kinds.token.put)) return openGrant();
	const openToken = (/** @type {string | undefined} */ name, /** @type {import('./spec.js').Proposal} */ proposal) => openEditor('token', name, undefined, proposal);
	return import('./grant-token.js').then(({ GrantByToken }) => openDialog(GrantByToken, { on: values?.on, isManaged: (name) => !!ownerOf('token', name), openToken, openGrant }), cannotOpen);
}

/** @param {string} kind @returns {Action} */
export const createAction = (kind) => ({ label: `${kinds[kind].verb ?? 'Create'} ${kinds[kind].noun}`, icon: 'plus', needs: kinds[kind].put, run: { upstream: addServer, grant: addGrant }[kind] ?? (() => openEditor(kind)) });

/** grantAction opens the form of a new grant. @param {{subject?: string, on?: string[]}} values @returns {Action} */
export const grantAction = (values) => ({ label: 'Grant access', icon: 'plus', needs: kinds.grant.put, run: () => addGrant(values) });

/** approvalAction opens the form of a guardrail that holds every call of a tool. @param {API.Tool} tool @returns {Action} */
export const approvalAction = ({ server, own }) => ({ label: 'Require approval', icon: 'approval', needs: kinds.guardrail.put, run: () => openEditor('guardrail', undefined, undefined, {
	name: `approve-${server}-${own}`.toLowerCase().replace(/[^a-z0-9]+/g, '-').slice(0, 63).replace(/-$/, ''),
	values: { on: [`tool/${server}/${own}`], check: 'none', action: 'approve' },
}) });

/** editAction opens an object's form, or its YAML if a file manages it. @param {string} kind @param {string} name is '' for a singleton @param {string} [label] @param {string} [focus] @returns {Action} */
export const editAction = (kind, name, label = 'Edit', focus) => (ownerOf(kind, name) ? yamlAction(kind, name) : { label, icon: 'edit', needs: kinds[kind].put, run: () => openEditor(kind, name, focus) });

/** @param {string} kind @param {string} name @returns {Action} */
export const yamlAction = (kind, name) => ({ label: 'View YAML', icon: 'file', needs: 'config.export', readOnly: true, run: () => openDialog(Export, { kind, name }) });

/** exportAction shows the documents of one kind, or of all kinds. @param {string} [kind] @returns {Action} */
export const exportAction = (kind) => ({ label: 'Export YAML', icon: 'file', needs: 'config.export', readOnly: true, run: () => openDialog(Export, { kind }) });

/**
 * removeAction removes an object after the user has typed its name. A managed object has no such action.
 * @param {string} kind @param {string} name @param {{command: string, request: import('../ui/consequences.js').ChangeRequest, leave?: () => void}} change leave runs after the removal
 * @returns {Action | false}
 */
export function removeAction(kind, name, { command, request, leave }) {
	const { noun, remove } = kinds[kind];
	const run = () => confirm({
		title: `Remove ${noun} ${name}?`, button: `Remove ${noun}`, danger: true, typeName: name, command, request, done: `${sentence(noun)} ${name} removed.`,
		async run() {
			const result = await sendChange(request);
			leave?.();
			return result;
		},
	});
	return !ownerOf(kind, name) && { label: 'Remove', icon: 'trash', danger: true, needs: remove, run };
}

/** @param {{kind?: string, name?: string}} props */
function Export({ kind, name }) {
	const exported = useData('/v1/export', { kind });
	return html`<${Dialog} style="large" title=${name === undefined ? 'Export YAML' : `${sentence(kinds[kind].noun)} ${name}`.trim()}>
		${name !== undefined && html`<${ManagedBanner} kind=${kind} name=${name} />`}
		<${Loaded} of=${exported} what="the configuration" inCard>${({ documents, omitted }) => {
			const shown = documents.filter((d) => name === undefined || objectName(d.kind, { ...d.spec, name: d.name }) === name);
			const text = shown.length ? toYAML(...shown) : '[]';
			return html`<${Code} label="YAML" text=${text} />
				<small>${plural(shown.length, 'document')}, without secrets. ${name === undefined && omitted?.length > 0 && `You are not allowed to see all objects of these kinds: ${omitted.join(', ')}.`}</small>
				<${CloseButton}><button type="button" class="btn primary" onClick=${() => download(`${name || kind || 'cluster'}.yaml`, `${text}\n`)}>Download</button><//>`;
		}}<//>
		${!exported.data && html`<${CloseButton} />`}
	<//>`;
}
