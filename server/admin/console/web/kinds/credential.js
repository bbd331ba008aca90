// The form of a credential. The server form manages the credentials for users' accounts.
import { call, get, path } from '../lib/api.js';
import { cli, flag, secretVariable } from './cli.js';
import { inFormFields } from './field-errors.js';
import { namesOf, rowsOf, variableChanges, variableField, variablesProperty } from './variables.js';

const isOAuth = (/** @type {any} */ values) => values.kind === 'oauth';
const hasKey = (/** @type {any} */ values) => isOAuth(values) && !!values.auth_method;
const hasAssertion = (/** @type {any} */ values) => isOAuth(values) && !hasKey(values) && !!values.client_assertion;
const hasLines = (/** @type {any} */ values) => values.kind === 'certificate' || hasKey(values) || (values.kind === 'query' ? values.query?.filter(Boolean).length > 1 : !!values.header?.includes(','));

/** withNames replaces the rows of the variables with their names. @param {any} spec */
const withNames = (spec) => (spec.variables ? { ...spec, variables: namesOf(spec.variables) } : spec);

/** saveVariables sends the values that were entered. The node retains the others. @param {import('./spec.js').Draft} draft */
function saveVariables({ name, spec, old }) {
	const { entered, retained } = variableChanges(old?.spec.variables, spec.variables);
	const variables = [...namesOf(entered), ...retained];
	const body = {
		kind: 'variables',
		variables,
		secret: entered.map((row) => JSON.stringify(row.value ?? '')).join('\n'),
		keep_from: retained.length ? [name] : undefined,
	};
	const request = call('PUT', path`/v1/credentials/${name}`, { body, revision: old?.revision });
	return inFormFields(request, (field) => field.replace(/^variables\[(\d+)\]$/, (_, i) => variableField(spec.variables, variables[i])));
}

/** save replaces a credential, because its secret belongs to all of its fields. @param {import('./spec.js').Draft} draft */
function save(draft) {
	const { name, spec, old } = draft;
	if (spec.kind === 'variables') return saveVariables(draft);
	return call('PUT', path`/v1/credentials/${name}`, { body: spec, revision: old?.revision });
}

/** load returns a credential with a row for each variable. @param {string} name */
async function load(name) {
	const stored = await get(path`/v1/credentials/${name}`);
	return { ...stored, variables: rowsOf(stored.variables) };
}

/** secretFlag returns the flag that supplies the secret of a credential. @param {any} spec */
function secretFlag(spec) {
	if (hasAssertion(spec)) return flag('client-assertion', spec.client_assertion);
	if (hasKey(spec)) return flag('private-key-file', '-');
	if (isOAuth(spec)) return flag('client-secret-file', '-');
	return flag(spec.kind === 'certificate' ? 'client-cert' : 'value-file', '-');
}

/** command returns the command that stores a credential. @param {import('./spec.js').Draft} draft */
function command({ name, spec, old }) {
	const add = cli(['credentials', 'add', name],
		secretFlag(spec),
		flag('query', spec.query),
		flag('variable', namesOf(spec.variables)),
		spec.kind === 'basic' && !spec.user ? ["--basic ''"] : flag('basic', spec.user),
		flag('header', spec.header?.split(/\s*,\s*/)),
		flag('token-url', spec.token_url),
		flag('client-id', spec.client_id),
		flag('issuer', spec.issuer),
		flag('scope', spec.scopes),
		flag('resource', spec.resource),
		flag('if-revision', old?.revision));
	if (hasAssertion(spec)) return add;
	const comment = spec.variables?.length > 1 ? `# ${secretVariable} has one line for each variable.\n` : '';
	return `${comment}printenv ${secretVariable} | ${add}`;
}

/** @type {import('./spec.js').Definition} */
export const credential = {
	initial: { kind: 'header' },
	fields: () => ({
		kind: {
			enum: ['header', 'query', 'basic', 'oauth', 'certificate', 'variables'], locked: true, description: 'For OAuth logins and per-user API keys, edit the server instead.',
			labels: {
				query: ['Query key', 'A key in the URL, for a REST API.'], basic: ['Basic authentication', 'A user name and a password.'], variables: ['Variables', 'The secret environment variables of a package.'],
				header: ['API key or header', 'A static value that every request carries.'], oauth: ['OAuth client credentials', 'The gateway requests and renews access tokens.'], certificate: ['TLS client certificate', 'For mutual TLS.'],
			},
		},
		header: { when: (v) => v.kind === 'header' || isOAuth(v) },
		query: { when: (v) => v.kind === 'query', mandatory: true },
		variables: { ...variablesProperty, when: (v) => v.kind === 'variables', mandatory: true },
		user: { when: (v) => v.kind === 'basic' },
		token_url: { when: isOAuth, mandatory: true },
		client_id: { when: isOAuth, mandatory: true, description: '' },
		auth_method: { when: isOAuth, widget: 'select', labels: { private_key_jwt: 'Private key' }, description: 'The default is a client secret, or a client assertion if you name one.' },
		issuer: { when: hasKey },
		client_assertion: { when: (v) => isOAuth(v) && !hasKey(v) },
		secret: {
			type: 'string', title: 'Secret', writeOnly: true, mandatory: true, when: (v) => !hasAssertion(v) && v.kind !== 'variables', description: 'The complete header value, the key, the password or the client secret. Every change requires it, and it cannot be read later.',
			vary: (v) => hasLines(v) && { widget: 'multiline', description: hasKey(v) ? 'The private key in PEM or JWK format. It cannot be read later.' : 'The certificate chain and its private key in PEM, or one line for each header or parameter.' },
		},
		scopes: { when: isOAuth },
		resource: { when: isOAuth },
	}),
	omit: () => ['login', 'basic', 'value_file', 'value_env', 'keep_secret'],
	load,
	save,
	command,
	documents: ({ name, spec: { secret, ...spec } }) => [{ kind: 'credential', name, spec: hasAssertion(spec) ? spec : { ...withNames(spec), value_env: secretVariable } }],
};
