// Converts the form of a server to one request. The node stores the server with its own secrets, and applies every rule.
import { call, path } from '../lib/api.js';
import { changes, merged } from '../lib/patch.js';
import { inFormFields, invalidField } from './field-errors.js';
import { same } from './spec.js';
import { variableChanges, variableField } from './variables.js';

/** @typedef {import('./spec.js').Draft} Draft */

/** The fields of the form that describe a login. */
const loginFields = ['header', 'client_id', 'client_secret', 'authorize_url', 'token_url', 'scopes'];

/** The fields that say where a server is. The node decides whether a login is valid for their new values. */
const addressFields = ['transport', 'url', 'fallback_urls', 'host_header', 'command', 'package'];

/** The fields of the form that are not settings of the server. */
const secretFields = ['auth', 'secret', 'variables', ...loginFields];

/** hasAccounts reports whether a server is called with connected accounts. @param {{auth?: string}} values */
export const hasAccounts = (values) => ['personal', 'shared', 'key', 'exchange'].includes(values.auth);

/** withoutSecrets returns the settings of the server in a form. @param {Record<string, any>} spec */
export const withoutSecrets = (spec) => Object.fromEntries(Object.entries(spec).filter(([key]) => !secretFields.includes(key)));

/** headerNames returns the names of the headers in a form. @param {{auth?: string, header?: string}} [values] */
export function headerNames(values) {
	if (values?.auth !== 'header') return [];
	return (values.header?.trim() || 'Authorization').split(/\s*,\s*/);
}

/** missingFrom returns the names of headers that others lacks. @param {string[]} names @param {string[]} others */
export function missingFrom(names, others) {
	const known = others.map((name) => name.toLowerCase());
	return names.filter((name) => !known.includes(name.toLowerCase()));
}

/** enteredHeaders pairs the names of the headers with the lines of the secret. @param {any} spec */
function enteredHeaders(spec) {
	const names = headerNames(spec);
	const values = spec.secret.split('\n');
	if (values.length !== names.length) {
		const expected = names.length === 1 ? 'one line' : `one line for each of the ${names.length} headers`;
		throw invalidField('secret', `must have ${expected}`);
	}
	return names.map((name, i) => ({ name, value: values[i] }));
}

/** changesLogin reports whether the form changes the login of the server, or the address that the login is for. @param {Draft} draft */
function changesLogin({ spec, old }) {
	if (!hasAccounts(spec)) return false;
	return ['auth', ...loginFields, ...addressFields].some((key) => !same(old?.spec[key], spec[key]));
}

/** loginOf returns the whole login that the form shows, because the node starts a new login for another server. @param {Draft} draft */
function loginOf({ spec, old }) {
	const login = { mode: spec.auth };
	for (const key of loginFields) login[key] = spec[key];
	if (spec.auth !== 'key') {
		login.scopes ??= [];
	} else if (!spec.header && old?.spec.auth === 'key') {
		login.query = old.object.stored.query?.[0];
		login.basic = old.object.stored.basic;
	}
	return login;
}

/** secretsOf returns the changes of the server's own secrets, or undefined if there are none. @param {Draft} draft */
function secretsOf(draft) {
	const { spec, old, confirmed } = draft;
	const secrets = {};
	if (spec.auth === 'header') {
		const removedHeaders = missingFrom(headerNames(old?.spec), headerNames(spec));
		if (removedHeaders.length) secrets.remove_headers = removedHeaders;
		if (spec.secret) secrets.headers = enteredHeaders(spec);
	}
	const { entered, removed } = variableChanges(old?.spec.variables, spec.variables);
	if (entered.length) secrets.variables = Object.fromEntries(entered.map(({ name, value = '' }) => [name, value]));
	if (removed.length) secrets.remove_variables = removed;
	if (changesLogin(draft)) secrets.login = loginOf(draft);
	if (confirmed?.includes('disconnects')) secrets.disconnect = true;
	return Object.keys(secrets).length ? secrets : undefined;
}

/** changedSettings returns the settings of a new server, or the merge patch of a stored server. @param {Draft} draft */
function changedSettings({ spec, old }) {
	if (!old) return withoutSecrets(spec);
	const patch = changes(withoutSecrets(old.spec), withoutSecrets(spec));
	const dropsCredential = spec.auth !== old.spec.auth && ['none', 'header'].includes(spec.auth);
	// A login retains the settings that a request omits, so only a new login can lack them.
	const dropsClient = hasAccounts(spec) && ['client_id', 'authorize_url'].some((key) => old.spec[key] && !spec[key]);
	if (old.object.credential && (dropsCredential || dropsClient)) patch.credential = null;
	return patch;
}

/** allSettings returns every setting of the server after the form's changes, including those that the form does not show. @param {Draft} draft */
export const allSettings = (draft) => merged(draft.old?.object.settings ?? {}, changedSettings(draft));

/** formField converts the path of a field in the request to its path in the form. @param {Draft} draft @param {string} field */
function formField({ spec }, field) {
	const [, member, rest] = /^secrets\.(\w+)\.?(.*)$/s.exec(field) ?? [];
	switch (member) {
		case 'headers':
			return spec.secret && !rest.endsWith('.name') ? 'secret' : 'header';
		case 'remove_headers':
			return 'header';
		case 'variables':
		case 'remove_variables':
			return variableField(spec.variables ?? [], rest);
		case 'login':
			return rest === '' || rest === 'mode' ? 'auth' : rest;
	}
	return field;
}

/** saveServer creates or changes a server. The notes of its result say which stored headers stay. @param {Draft} draft */
export async function saveServer(draft) {
	const { name, old, confirmed } = draft;
	const request = call(old ? 'PATCH' : 'PUT', path`/v1/upstreams/${name}`, {
		body: { ...changedSettings(draft), secrets: secretsOf(draft) },
		revision: old?.revision,
		moveCredentials: confirmed?.includes('moves'),
	});
	const receipt = await inFormFields(request, (field) => formField(draft, field));
	const notes = [...(receipt.trial?.warnings ?? []), ...(receipt.secrets?.notes ?? [])];
	return { notes, disconnected: receipt.secrets?.disconnected };
}

/** changesCredential reports whether the form changes the headers or the login of the server. @param {Draft} draft */
export function changesCredential(draft) {
	const { spec, old } = draft;
	if (spec.auth !== 'header') return changesLogin(draft);
	return !!spec.secret || !same(headerNames(spec), headerNames(old?.spec));
}
