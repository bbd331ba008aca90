// Checks that real clients get the same tool result before and after mcpraft setup, and that they can use the
// entry of mcpraft connect. Also checks Claude Code's entries for one project, and its rules.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { expectCalls, home, mcpraft, report, run, setUp, write } from './harness.mjs';
import { startModel } from './model.mjs';

/** @typedef {import('./harness.mjs').Json} Json */

/** @type {import('./model.mjs').Call} */
const call = { text: '' };
const url = await startModel(call);
const prompt = 'Call the probe tool.';
const project = path.join(home, 'project');

const command = process.execPath;
const args = [path.join(import.meta.dirname, 'probe.mjs'), 'two words'];
const env = { PROBE_SETTING: 'from the entry' };

/** @type {Record<string, {command: string[], env?: Json, file: string, config: Json | string}>} */
const clients = {
	'claude-code': {
		command: ['claude', '-p', prompt, '--allowedTools', 'mcp__probe__probe'],
		env: { ANTHROPIC_BASE_URL: url, ANTHROPIC_API_KEY: 'none' },
		file: '.claude.json',
		config: { mcpServers: { probe: { type: 'stdio', command, args, env } } },
	},
	codex: {
		command: ['codex', 'exec', '--skip-git-repo-check', prompt],
		file: '.codex/config.toml',
		config: `model = "mock"
model_provider = "mock"

[model_providers.mock]
name = "mock"
base_url = "${url}/v1"

[mcp_servers.probe]
command = ${JSON.stringify(command)}
args = ${JSON.stringify(args)}
env = { PROBE_SETTING = "${env.PROBE_SETTING}" }
default_tools_approval_mode = "approve"
`,
	},
	gemini: {
		command: ['gemini', '-m', 'gemini-2.5-flash', '--allowed-tools', 'mcp_mcpraft_*', '-p', prompt],
		env: { GOOGLE_GEMINI_BASE_URL: url, GEMINI_API_KEY: 'none', GEMINI_CLI_TRUST_WORKSPACE: 'true' },
		file: '.gemini/settings.json',
		config: { security: { auth: { selectedType: 'gemini-api-key' } }, mcpServers: { probe: { command, args, env, trust: true } } },
	},
	opencode: {
		command: ['opencode', 'run', prompt],
		// opencode sets this variable in only some runs, also without mcpraft. With a value here, every server must have it.
		env: { npm_config_user_agent: 'none' },
		file: '.config/opencode/opencode.json',
		config: {
			model: 'mock/mock',
			provider: { mock: { npm: '@ai-sdk/anthropic', options: { baseURL: `${url}/v1`, apiKey: 'none' }, models: { mock: {} } } },
			mcp: { probe: { type: 'local', command: [command, ...args], environment: env } },
		},
	},
};
const names = Object.keys(clients);

/** @param {string} program */
const binaryOf = (program) => path.join(import.meta.dirname, 'agents/node_modules/.bin', program);

/** converse runs one conversation, and returns the client's output. @param {string} name @param {string} step */
function converse(name, step) {
	console.log(`${step}: ${name}`);
	const [program, ...flags] = clients[name].command;
	Object.assign(call, { text: randomUUID(), result: undefined });
	return run([binaryOf(program), ...flags], { cwd: project, env: { FROM_THE_SHELL: '1', ...clients[name].env } });
}

/** probe returns the tool result that the model has received in one conversation. @param {string} name @param {string} step */
async function probe(name, step) {
	const output = await converse(name, step);
	const result = call.result?.match(new RegExp(`\\{"text":"${call.text}".*\\}`)); // some clients wrap the result in other text
	assert(result, `${name} did not pass the tool's result to the model: ${call.result ?? output}`);
	return JSON.parse(result[0]).probe;
}

/** probeAll returns the tool results by client. @param {string} step */
async function probeAll(step) {
	const results = {};
	for (const name of names) results[name] = await probe(name, step);
	return results;
}

/** readEntry returns a client's probe entry. Clients also change other parts of their files. @param {string} name */
function readEntry(name) {
	const text = fs.readFileSync(path.join(home, clients[name].file), 'utf8');
	if (name === 'codex') return text.split(/^(?=\[)/m).filter((table) => /^\[mcp_servers\.probe[.\]]/.test(table)).map((table) => table.trim());
	const config = JSON.parse(text);
	return (config.mcpServers ?? config.mcp).probe;
}

fs.mkdirSync(project, { recursive: true });
for (const { file, config } of Object.values(clients)) write(path.join(home, file), config);
const originals = names.map(readEntry);

const direct = await probeAll('direct');

const node = await setUp(names.length, 'moved');
const moved = await probeAll('moved');
const clientOf = (/** @type {Json} */ event) => names.find((name) => event.user.includes(name)) ?? event.user;
await expectCalls(names, clientOf);

await mcpraft('setup', '--undo', ...names); // with names, the node and its context stay
assert.deepEqual(names.map(readEntry), originals);

// The entry of connect replaces the probe entry. It offers only the servers that the node runs.
await mcpraft('upstreams', 'add', 'shared', '--', command, ...args);
const connected = ['gemini', 'opencode'];
for (const name of connected) {
	const { file, config } = clients[name];
	write(path.join(home, file), JSON.stringify(config, (key, value) => (key === 'probe' ? undefined : value)));
	await mcpraft('connect', name);
	await probe(name, 'connect');
}
await expectCalls([...names, ...connected], clientOf);

/** claude runs a command of Claude Code in the project. @param {string[]} words */
const claude = (...words) => run([binaryOf('claude'), ...words], { cwd: project });

/** setUpClaude returns the outcome of the probe entry. @param {string[]} flags */
const setUpClaude = async (...flags) => JSON.parse(await mcpraft('setup', 'claude-code', '--yes', '-o', 'json', ...flags)).servers[0];

// A merge leaves a server whose tool the client denies.
const settings = path.join(home, '.claude/settings.json');
write(settings, { permissions: { deny: ['mcp__probe__probe'] } });
assert.match((await setUpClaude('--merge', '--share', 'probe')).detail, /mcp__probe__probe in permissions.deny/);
await converse('claude-code', 'denied');
assert(!call.result?.includes(call.text), 'the denied tool has run');
fs.rmSync(settings);

// By default, claude mcp add writes an entry for the current project.
await claude('mcp', 'remove', '--scope', 'user', 'probe');
await claude('mcp', 'add', 'probe', '--env', `PROBE_SETTING=${env.PROBE_SETTING}`, '--', command, ...args);
const added = await setUpClaude();
assert.deepEqual([added.project, added.result], [project, 'moved']);
assert.deepEqual(await probe('claude-code', 'moved in a project'), moved['claude-code']);
await expectCalls([...names, ...connected, 'claude-code'], clientOf);
await mcpraft('setup', '--undo', 'claude-code');
assert.doesNotMatch(await claude('mcp', 'get', 'probe'), /laptop-claude-code/);

await node.stop('SIGINT');
report(direct, moved);
