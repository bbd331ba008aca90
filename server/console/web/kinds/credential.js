// The form of a credential. The server form manages the credentials for users' accounts.
import { call, get, path } from '../lib/api.js';
import { cli, flag, secretVariable } from './cli.js';

const isOAuth = (/** @type {any} */ values) => values.kind === 'oauth';
const hasLines = (/** @type {any} */ values) => values.kind === 'certificate' || (values.kind === 'query' ? values.query?.filter(Boolean).length > 1 : !!values.header?.includes(','));

/** @type {import('./spec.js').Definition} */
export const credential = {
	initial: { kind: 'header' },
	fields: () => ({
		kind: {
			enum: ['header', 'query', 'basic', 'oauth', 'certificate'], locked: true, description: 'For OAuth logins and per-user API keys, edit the server instead.',
			labels: {
				query: ['Query key', 'A key in the URL, for a REST API.'], basic: ['Basic authentication', 'A user name and a password.'],
				header: ['API key or header', 'A static value that every request carries.'], oauth: ['OAuth client credentials', 'The gateway requests and renews access tokens.'], certificate: ['TLS client certificate', 'For mutual TLS.'],
			},
		},
		header: { when: (v) => v.kind === 'header' || isOAuth(v) },
		query: { when: (v) => v.kind === 'query', mandatory: true },
		user: { when: (v) => v.kind === 'basic' },
		token_url: { when: isOAuth, mandatory: true },
		client_id: { when: isOAuth, mandatory: true, description: '' },
		secret: { type: 'string', title: 'Secret', writeOnly: true, mandatory: true, when: (v) => !hasLines(v), description: 'The complete header value, the key, the password or the client secret. Every change requires it, and it cannot be read later.' },
		secret_lines: { type: 'string', title: 'Secret', widget: 'multiline', mandatory: true, when: hasLines, description: 'The certificate chain and its private key in PEM, or one line for each header or parameter.' },
		scopes: { when: isOAuth },
		resource: { when: isOAuth },
	}),
	omit: () => ['login', 'basic', 'value_file', 'value_env', 'keep_secret'],
	load: (name) => get(path`/v1/credentials/${name}`),
	save: ({ name, spec: { secret_lines, ...spec }, old }) => call('PUT', path`/v1/credentials/${name}`, { body: { secret: secret_lines, ...spec }, revision: old?.revision }),
	command: ({ name, spec, old }) => `printenv ${secretVariable} | ${cli(['credentials', 'add', name], flag({ oauth: 'client-secret-file', certificate: 'client-cert' }[spec.kind] ?? 'value-file', '-'),
		flag('query', spec.query), spec.kind === 'basic' && !spec.user ? ["--basic ''"] : flag('basic', spec.user),
		flag('header', spec.header?.split(/\s*,\s*/)), flag('token-url', spec.token_url), flag('client-id', spec.client_id), flag('scope', spec.scopes), flag('resource', spec.resource), flag('if-revision', old?.revision))}`,
	documents: ({ name, spec: { secret, secret_lines, ...spec } }) => [{ kind: 'credential', name, spec: { ...spec, value_env: secretVariable } }],
};
