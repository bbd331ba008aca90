// Extends the form of a new server with REST APIs, whose tools come from an OpenAPI description.
import { APIError, call, get, path } from '../lib/api.js';
import { OperationPicker } from './server-operations.js';
import { serverCommand } from './server-command.js';

/** @typedef {import('./spec.js').Definition} Definition */
/** @typedef {import('./server-operations.js').Upload} Upload */

const maxNamesLength = 12_000; // the cluster stores up to 16 KiB of a selection
const isREST = (/** @type {any} */ values) => values.transport === 'rest';
const isImport = (/** @type {import('./spec.js').Draft} */ draft) => !draft.old && isREST(draft.spec);

/** selectionOf returns the selectors that repeat the user's choice. @param {Upload} upload @returns {{all?: boolean, only?: string[], except?: string[]}} */
function selectionOf({ preview, selected }) {
	const except = preview.tools.map((tool) => String(tool.operation.name)).filter((name) => !selected.includes(name));
	if (!except.length) return { all: true };
	return JSON.stringify(selected).length > maxNamesLength ? { except } : { only: selected };
}

/** convert converts the selection, without the parameters that the gateway supplies. @param {any} spec @returns {Promise<any>} the spec to save */
async function convert({ upload, ...spec }) {
	const stored = spec.credential && (await get(path`/v1/credentials/${spec.credential}`).catch(() => null)); // needs another permission
	const headers = [spec.header, stored?.header, spec.identity_header, spec.forward_headers].join().split(/\s*,\s*/).filter(Boolean);
	/** @type {API.Conversion} */
	const result = await call('POST', '/v1/openapi', { body: { document: upload.document, url: spec.url, only: upload.selected, headers, query: stored?.query } });
	const scopes = spec.scopes ?? (spec.authorize_url && result.schemes.find((scheme) => scheme.kind === 'authorizationCode')?.scopes);
	return { ...spec, scopes, operations: result.tools.map((tool) => tool.operation), openapi: { version: result.version, ...selectionOf(upload) } };
}

/** @param {import('./spec.js').Draft} draft */
function importCommand({ name, spec: { upload, ...spec } }) {
	const flags = { openapi: upload?.file ?? 'FILE', ...(upload && selectionOf(upload)) };
	return serverCommand({ name, spec: { ...flags, ...spec }, old: null }, !['none', 'credential'].includes(spec.auth));
}

/** withOpenAPI returns the form with the transport "REST API". @param {Definition} server @returns {Definition} */
export const withOpenAPI = (server) => ({
	...server,
	async fields(old) {
		const fields = await server.fields(old);
		if (old) return fields;
		const { transport, url, ...others } = fields;
		return {
			transport: { ...transport, enum: [...transport.enum, 'rest'] },
			upload: { title: 'OpenAPI description', control: OperationPicker, when: isREST, mandatory: true },
			url: { ...url, vary: (values) => (isREST(values) ? { title: 'Base URL', placeholder: 'https://api.example.com/v1' } : {}) },
			...others,
		};
	},
	async save(draft) {
		if (!isImport(draft)) return server.save(draft);
		if (!draft.spec.upload.selected.length) throw new APIError('no operation is selected', { hint: 'Select at least one operation.' });
		return server.save({ ...draft, spec: await convert(draft.spec) });
	},
	command: (draft) => (isImport(draft) ? importCommand(draft) : server.command(draft)),
	documents: (draft) => (isImport(draft) ? 'To write the documents, add --print to the command.' : server.documents(draft)),
	test: (draft) => !isImport(draft) && server.test(draft),
});
