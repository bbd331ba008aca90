// The form of a credential. The server form manages the credentials for users' accounts.
import { call, get, path } from '../lib/api.js';
import { cli, flag, secretVariable } from './cli.js';

const isOAuth = (/** @type {any} */ values) => values.kind === 'oauth';
const hasKey = (/** @type {any} */ values) => isOAuth(values) && !!values.auth_method;
const hasAssertion = (/** @type {any} */ values) => isOAuth(values) && !hasKey(values) && !!values.client_assertion;
const hasLines = (/** @type {any} */ values) => values.kind === 'certificate' || hasKey(values) || (['query', 'variables'].includes(values.kind) ? values[values.kind]?.filter(Boolean).length > 1 : !!values.header?.includes(','));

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
		variables: { when: (v) => v.kind === 'variables', mandatory: true },
		user: { when: (v) => v.kind === 'basic' },
		token_url: { when: isOAuth, mandatory: true },
		client_id: { when: isOAuth, mandatory: true, description: '' },
		auth_method: { when: isOAuth, widget: 'select', labels: { private_key_jwt: 'Private key' }, description: 'The default is a client secret, or a client assertion if you name one.' },
		issuer: { when: hasKey },
		client_assertion: { when: (v) => isOAuth(v) && !hasKey(v) },
		secret: {
			type: 'string', title: 'Secret', writeOnly: true, mandatory: true, when: (v) => !hasAssertion(v), description: 'The complete header value, the key, the password or the client secret. Every change requires it, and it cannot be read later.',
			vary: (v) => hasLines(v) && { widget: 'multiline', description: hasKey(v) ? 'The private key in PEM or JWK format. It cannot be read later.' : 'The certificate chain and its private key in PEM, or one line for each header, parameter or variable.' },
		},
		scopes: { when: isOAuth },
		resource: { when: isOAuth },
	}),
	omit: () => ['login', 'basic', 'value_file', 'value_env', 'keep_secret'],
	load: (name) => get(path`/v1/credentials/${name}`),
	save: ({ name, spec, old }) => call('PUT', path`/v1/credentials/${name}`, { body: spec, revision: old?.revision }),
	command: ({ name, spec, old }) => `${hasAssertion(spec) ? '' : `printenv ${secretVariable} | `}${cli(['credentials', 'add', name],
		hasAssertion(spec) ? flag('client-assertion', spec.client_assertion) : flag({ oauth: hasKey(spec) ? 'private-key-file' : 'client-secret-file', certificate: 'client-cert' }[spec.kind] ?? 'value-file', '-'),
		flag('query', spec.query), flag('variable', spec.variables), spec.kind === 'basic' && !spec.user ? ["--basic ''"] : flag('basic', spec.user),
		flag('header', spec.header?.split(/\s*,\s*/)), flag('token-url', spec.token_url), flag('client-id', spec.client_id), flag('issuer', spec.issuer), flag('scope', spec.scopes), flag('resource', spec.resource), flag('if-revision', old?.revision))}`,
	documents: ({ name, spec: { secret, ...spec } }) => [{ kind: 'credential', name, spec: hasAssertion(spec) ? spec : { ...spec, value_env: secretVariable } }],
};
