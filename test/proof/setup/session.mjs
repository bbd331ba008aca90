// Connects the TypeScript SDK to a stdio server, and records what the client observes.
import assert from 'node:assert/strict';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { Client } from '@modelcontextprotocol/sdk/client/index.js';
import { StdioClientTransport } from '@modelcontextprotocol/sdk/client/stdio.js';
import { CreateMessageRequestSchema, ElicitRequestSchema, ListRootsRequestSchema, ResultSchema } from '@modelcontextprotocol/sdk/types.js';
import { environment, timeout, until } from './harness.mjs';
import { comparableNotifications, comparableResult } from './known_differences.mjs';

/** @typedef {import('./harness.mjs').Json} Json */

/** A Session is the connection of one project's client to one server. */
export class Session {
	/** @type {Json[]} All messages of the server, before the SDK parses them. */
	received = [];
	/** @type {Json} The results to compare. */
	observed = {};
	/** @type {string[]} The names of the called tools. */
	calls = [];
	/** The number of received messages before the first restart of the node. */
	restart = Infinity;
	/** @type {Promise<unknown>} The user responds to an elicitation when this promise resolves. */
	userReady = Promise.resolve();
	stderr = '';

	/** @param {string} server @param {string} dir The project's directory. */
	constructor(server, dir) {
		this.server = server;
		this.dir = dir;
		this.root = dir;
		this.project = path.basename(dir);
		const capabilities = { roots: { listChanged: true }, sampling: {}, elicitation: { form: {} } };
		this.client = new Client({ name: 'editor', version: '1' }, { capabilities });
		this.client.setRequestHandler(ListRootsRequestSchema, () => ({ roots: [{ uri: pathToFileURL(this.root).href }] }));
		this.client.setRequestHandler(CreateMessageRequestSchema, ({ params }) => {
			this.observe('sampling', params);
			return { role: 'assistant', model: 'mock', content: { type: 'text', text: `sampled in ${this.project}` } };
		});
		this.client.setRequestHandler(ElicitRequestSchema, async ({ params }) => {
			this.observe('elicitation', params);
			await this.userReady;
			return { action: 'accept', content: { name: `user of ${this.project}` } };
		});
	}

	/** open starts the server of an entry, and records its lists. @param {Json} entry */
	async open({ command, args, env }) {
		const transport = new StdioClientTransport({ command, args, cwd: this.dir, env: { ...environment, PROJECT: this.project, ...env }, stderr: 'pipe' });
		transport.stderr.on('data', (text) => (this.stderr += text));
		transport.onmessage = (message) => this.received.push(message);
		await this.client.connect(transport, { timeout });
		const { result } = this.received.find((m) => m.result);
		this.observe('initialize', comparableResult('initialize', result));
		const lists = { tools: ['tools/list'], prompts: ['prompts/list'], resources: ['resources/list', 'resources/templates/list'] };
		for (const method of Object.keys(result.capabilities).flatMap((name) => lists[name] ?? [])) await this.request(method);
	}

	/** close ends the connection, and records the types of the server's notifications. */
	async close() {
		await this.client.close();
		const notifications = comparableNotifications(this.received, this.restart);
		this.observed.notifications = Object.fromEntries(notifications.map((m) => [m.method, true]));
	}

	/** observe records a value under the next number, and returns it. @template T @param {string} label @param {T} value */
	observe(label, value) {
		return (this.observed[`${Object.keys(this.observed).length + 1} ${label}`] = value);
	}

	/** send returns the result of a request without recording it. @param {string} method @param {Json} [params] @returns {Promise<Json>} */
	async send(method, params) {
		if (method === 'tools/call') this.calls.push(params.name);
		return comparableResult(method, await this.client.request({ method, params }, ResultSchema, { timeout, onprogress: () => {} }));
	}

	/** request records the result of a request. @param {string} method @param {Json} [params] */
	async request(method, params) {
		return this.observe(method, await this.send(method, params));
	}

	/**
	 * call records a tool's result. The result must contain want, so that two failures do not count as the same behavior.
	 * @param {string} name @param {Json} args @param {string} want
	 */
	async call(name, args, want) {
		const text = JSON.stringify(this.observe(name, await this.send('tools/call', { name, arguments: args })));
		assert(text.includes(want), `the result of ${name} lacks ${JSON.stringify(want)}: ${text}`);
	}

	/**
	 * notified runs action, and records the next notification that has this method and contains text.
	 * @param {string} method @param {string} text @param {() => unknown} action
	 */
	async notified(method, text, action = () => {}) {
		const from = this.received.length;
		const find = () => this.received.slice(from).find((m) => m.method === method && JSON.stringify(m).includes(text));
		await action();
		await until(`${method} with ${text}`, find);
		this.observe(method, find());
	}
}
