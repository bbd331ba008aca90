// Implements as much of the model APIs of Anthropic, OpenAI and Google as a client needs to call the probe tool.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

/** @typedef {Record<string, any>} Json */
/** @typedef {{text: string, result?: string}} Call The tool's argument, and the result that the client has sent. */

const quote = JSON.stringify;

/** @type {(value: any) => string} textOf joins all strings in a JSON value. */
const textOf = (value) => typeof value === 'string' ? value : Object.values(value instanceof Object ? value : {}).map(textOf).join('\n');

/** @type {(tool: Json) => boolean} isProbe matches the tool under each client's prefix. */
const isProbe = (tool) => /probe$/.test(tool.name);

/**
 * models maps the last segment of a model API's path to a handler, which returns stream events. A
 * handler calls the probe tool if the request offers the tool and has no tool result. Otherwise,
 * the handler records the result and ends the turn.
 * @type {Record<string, (body: Json, call: Call) => Json[]>}
 */
const models = {
	messages(body, call) {
		const result = body.messages.flatMap((m) => m.content).find((c) => c.tool_use_id === 'toolu_probe');
		if (result) call.result = textOf(result.content);
		// Claude Code offers an MCP tool only after a search. The mock searches once.
		const probe = body.tools?.find(isProbe), searched = quote(body.messages).includes('toolu_search');
		const tool = !result && (probe ?? (!searched && body.tools?.find((t) => t.name === 'ToolSearch')));
		const [id, input] = probe ? ['toolu_probe', { text: call.text }] : ['toolu_search', { query: 'select:mcp__probe__probe' }];
		const usage = { input_tokens: 1, output_tokens: 1 };
		const [block, delta] = tool
			? [{ type: 'tool_use', id, name: tool.name, input: {} }, { type: 'input_json_delta', partial_json: quote(input) }]
			: [{ type: 'text', text: '' }, { type: 'text_delta', text: 'Done.' }];
		return [
			{ type: 'message_start', message: { id: `msg_${randomUUID()}`, type: 'message', role: 'assistant', model: body.model, content: [], usage } },
			{ type: 'content_block_start', index: 0, content_block: block },
			{ type: 'content_block_delta', index: 0, delta },
			{ type: 'content_block_stop', index: 0 },
			{ type: 'message_delta', delta: { stop_reason: tool ? 'tool_use' : 'end_turn' }, usage },
			{ type: 'message_stop' },
		];
	},
	responses(body, call) {
		const result = body.input.find((item) => item.type === 'function_call_output');
		if (result) call.result = textOf(result.output);
		const tools = body.tools?.flatMap((t) => t.tools?.map((inner) => ({ ...inner, namespace: t.name })) ?? t);
		const tool = !result && tools?.find(isProbe);
		const item = tool
			? { type: 'function_call', call_id: 'call_1', name: tool.name, namespace: tool.namespace, arguments: quote({ text: call.text }) }
			: { type: 'message', role: 'assistant', content: [{ type: 'output_text', text: 'Done.' }] };
		return [{ type: 'response.output_item.done', item }, { type: 'response.completed', response: { id: randomUUID() } }];
	},
	streamGenerateContent(body, call) {
		const result = body.contents.flatMap((c) => c.parts).find((part) => part.functionResponse);
		if (result) call.result = textOf(result.functionResponse.response);
		const tool = !result && body.tools?.flatMap((t) => t.functionDeclarations ?? []).find(isProbe);
		const part = tool ? { functionCall: { name: tool.name, args: { text: call.text } } } : { text: 'Done.' };
		return [{ candidates: [{ content: { role: 'model', parts: [part] }, finishReason: 'STOP' }] }];
	},
};

/** startModel starts the mock API, and returns its URL. @param {Call} call */
export async function startModel(call) {
	const server = createServer(async (request, response) => {
		try {
			const model = models[request.url.split('?')[0].split(/[/:]/).at(-1)];
			if (!model || request.method !== 'POST') return void response.writeHead(404).end();
			const events = model(await json(request), call);
			response.writeHead(200, { 'Content-Type': 'text/event-stream' });
			response.end(events.map((e) => `${e.type ? `event: ${e.type}\n` : ''}data: ${quote(e)}\n\n`).join(''));
		} catch (error) {
			response.writeHead(400).end(String(error));
		}
	});
	await once(server.listen(0, '127.0.0.1'), 'listening');
	return `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`;
}
