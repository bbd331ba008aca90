// The documents that are equivalent to the form of a server. A file declares the credential separately.
import { secretVariable } from './cli.js';
import { allSettings, changesCredential, hasAccounts } from './server-save.js';
import { namesOf, variableChanges } from './variables.js';

/** @typedef {import('./spec.js').Draft} Draft */

/** loginSpec returns the spec of a credential with connected accounts, without its secret. @param {any} spec @param {Partial<API.Credential>} stored has the fields that the form does not show */
function loginSpec({ auth, header, client_id, authorize_url, token_url, scopes }, stored) {
	const { issuer, params, omit_resource } = stored.login ?? {};
	const { resource, query, basic } = stored;
	const login = { personal: auth !== 'shared', issuer, params, omit_resource };
	if (auth === 'key') return { kind: 'key', ...(header ? { header } : { query, basic }), login: { personal: true } };
	if (auth !== 'exchange') return { kind: 'login', token_url, client_id, scopes, resource, login: { ...login, authorize_url } };
	if (!client_id) return { kind: 'exchange', scopes };
	return { kind: 'exchange', scopes, client_id, resource, login };
}

/** secretSource returns the fields that tell apply where a secret comes from. @param {boolean} isNew */
const secretSource = (isNew) => (isNew ? { value_env: secretVariable } : { keep_secret: true });

/** credentialDocument returns the document of the server's headers or login, or undefined if it has neither. @param {Draft} draft */
function credentialDocument(draft) {
	const { name, spec, old } = draft;
	if (spec.auth === 'header') {
		const current = old?.spec.auth === 'header' && old.object.credential;
		const source = secretSource(changesCredential(draft));
		return { kind: 'credential', name: current || `header-${name}`, spec: { kind: 'header', header: spec.header, ...source } };
	}
	if (!hasAccounts(spec)) return undefined;
	const stored = (old && hasAccounts(old.spec) && old.object.stored) || {};
	const retainsSecret = spec.client_id && stored.login?.auth_method?.startsWith('client_secret');
	const source = spec.client_secret || retainsSecret ? secretSource(!!spec.client_secret) : {};
	return { kind: 'credential', name: stored.name ?? `login-${name}`, spec: { ...loginSpec(spec, stored), ...source } };
}

/** serverDocuments returns the documents, or a text if a file cannot declare the change. @param {Draft} draft @returns {any[] | string} */
export function serverDocuments(draft) {
	const { name, spec, old } = draft;
	const { entered, removed } = variableChanges(old?.spec.variables, spec.variables);
	if (entered.length || removed.length) {
		return `A file declares all variables in one credential, with a line for each of ${namesOf(spec.variables).join(', ') || 'them'}. Save the server, and then export it.`;
	}
	const upstream = { kind: 'upstream', name, spec: allSettings(draft) };
	const credential = credentialDocument(draft);
	if (!credential) return [upstream];
	upstream.spec.credential = credential.name;
	return [credential, upstream];
}
