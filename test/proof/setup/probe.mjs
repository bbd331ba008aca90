// Implements a stdio server whose only tool describes how the client has started and initialized it.
import { randomUUID } from 'node:crypto';
import { createInterface } from 'node:readline';

/** @typedef {Record<string, any>} Json */

const send = (/** @type {Json} */ message) => console.log(JSON.stringify({ jsonrpc: '2.0', ...message }));

/** @type {Map<string, (response: Json) => void>} */
const pending = new Map();
/** @type {Json} The parameters of initialize. */
let client = {};

/** listRoots returns the client's roots or its error. */
function listRoots() {
	return new Promise((resolve) => {
		const id = randomUUID();
		pending.set(id, ({ result, error }) => resolve(result ?? { error }));
		send({ id, method: 'roots/list' });
	});
}

const inputSchema = { type: 'object', properties: { text: { type: 'string' } }, required: ['text'] };

/** @type {Record<string, (params: Json) => Json>} */
const methods = {
	initialize(params) {
		client = params;
		return { protocolVersion: '2025-06-18', capabilities: { tools: {} }, serverInfo: { name: 'probe', version: '1' } };
	},
	ping: () => ({}),
	'tools/list': () => ({ tools: [{ name: 'probe', description: 'Describe this process.', inputSchema }] }),
	async 'tools/call'(params) {
		const probe = {
			cwd: process.cwd(),
			args: process.argv.slice(2),
			variables: Object.fromEntries(Object.keys(process.env).map((name) => [name, true])), // some values are process or session IDs
			setting: process.env.PROBE_SETTING,
			path: process.env.PATH,
			client: client.clientInfo,
			capabilities: client.capabilities,
			roots: client.capabilities?.roots ? await listRoots() : null,
		};
		return { content: [{ type: 'text', text: JSON.stringify({ text: params.arguments?.text, probe }) }] };
	},
};

createInterface({ input: process.stdin }).on('line', async (line) => {
	const message = JSON.parse(line);
	const { id, method, params } = message;
	if (!method) pending.get(id)?.(message);
	else if (id === undefined) return;
	else if (Object.hasOwn(methods, method)) send({ id, result: await methods[method](params) });
	else send({ id, error: { code: -32601, message: 'Method not found' } });
});
