// Runs commands and the node for the scripts in this directory. setup_test.go starts a script in its own
// namespaces, with the path of mcpraft and an empty directory as arguments.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import fs from 'node:fs';
import { networkInterfaces } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** @typedef {Record<string, any>} Json */
/** @typedef {{cwd?: string, env?: Record<string, string>}} Options */

// Real clients contact their vendors, and only the end of the PID namespace stops all processes.
const isolated = process.ppid === 1 && Object.keys(networkInterfaces()).join() === 'lo';
assert(isolated, 'cannot run outside the namespaces of the test: use make setup-proof or make setup-agents');

const [binary, root] = process.argv.slice(2);
export const home = path.join(root, 'home');

/** timeout limits each command, request and wait, in milliseconds. */
export const timeout = 120_000;

/** environment holds the variables of the user's shell. */
export const environment = {
	HOME: home,
	LANG: 'C.UTF-8',
	PATH: [path.join(import.meta.dirname, 'node_modules/.bin'), process.env.PATH].join(':'),
};

/** write creates a file and its directory. @param {string} file @param {string | Json} content */
export function write(file, content) {
	fs.mkdirSync(path.dirname(file), { recursive: true });
	fs.writeFileSync(file, typeof content === 'string' ? content : `${JSON.stringify(content, null, 2)}\n`);
}

/** until waits for a condition. @param {string} what @param {() => unknown} condition */
export async function until(what, condition) {
	for (const end = Date.now() + timeout; !(await condition()); await sleep(200)) assert(Date.now() < end, `timed out waiting for ${what}`);
}

/** start starts a command, whose output grows until it exits. @param {string[]} command @param {Options} options */
function start([file, ...args], { cwd = home, env = {} }) {
	const child = spawn(file, args, { cwd, env: { ...environment, PWD: cwd, ...env }, stdio: ['ignore', 'pipe', 'pipe'] });
	const started = { child, stdout: '', stderr: '', exited: false };
	for (const name of ['stdout', 'stderr']) child[name].setEncoding('utf8').on('data', (/** @type {string} */ text) => (started[name] += text));
	child.on('error', (error) => (started.stderr += error.message)).on('close', () => (started.exited = true));
	return started;
}

/** run returns the standard output of a command that must succeed. @param {string[]} command @param {Options} options */
export async function run(command, options = {}) {
	const p = start(command, options);
	const describe = () => `${command.join(' ')}:\n${(p.stdout + p.stderr).slice(-2000)}`;
	await until('the exit', () => p.exited).catch((error) => assert.fail(`${error.message} of ${describe()}`));
	assert(p.child.exitCode === 0, `exit code ${p.child.exitCode ?? p.child.signalCode} of ${describe()}`);
	return p.stdout;
}

/** mcpraft runs the CLI. @param {string[]} args */
export const mcpraft = (...args) => run([binary, ...args]);

/**
 * setUp runs setup in the foreground. It fails unless setup reports count servers, all with this result.
 * @param {number} count @param {'moved' | 'already moved'} result
 */
export async function setUp(count, result) {
	const p = start([binary, 'setup', '--foreground', '--yes', '-o', 'json'], {});
	await until('setup', () => p.exited || (p.stderr.includes('press Ctrl-C') && p.stdout.endsWith('}\n')));
	assert(!p.exited, `setup exited:\n${p.stdout}${p.stderr}`);
	/** @type {Json[]} */
	const servers = JSON.parse(p.stdout).servers;
	assert(servers.length === count && servers.every((s) => s.result === result), `setup must report ${count} servers as ${result}:\n${p.stdout}`);
	return {
		servers,
		/** stop ends the node. @param {NodeJS.Signals} signal */
		async stop(signal) {
			p.child.kill(signal);
			await until('the node to exit', () => p.exited);
		},
	};
}

/**
 * expectCalls waits until mcpraft calls ls lists exactly the wanted tool calls. The node records them asynchronously.
 * @param {string[]} want @param {(event: Json) => string} describe
 */
export async function expectCalls(want, describe) {
	let got = [];
	await until('the audit events', async () => {
		got = JSON.parse(await mcpraft('calls', 'ls', '--action', 'tools.call', '--limit', '1000', '-o', 'json')).items.map(describe);
		return got.length >= want.length;
	}).catch((error) => console.log(error.message));
	assert.deepEqual(got.toSorted(), want.toSorted());
}

/** differences describes where two JSON values differ. @param {any} before @param {any} after @returns {string[]} */
export function differences(before, after, where = '') {
	if (before instanceof Object && after instanceof Object && Array.isArray(before) === Array.isArray(after)) {
		return Object.keys({ ...before, ...after }).flatMap((key) => differences(before[key], after[key], `${where}/${key}`));
	}
	return before === after ? [] : [`${where}\n    direct: ${JSON.stringify(before)}\n    moved:  ${JSON.stringify(after)}`];
}

/** report prints the comparison for each name, and exits. @param {Json} direct @param {Json} moved */
export function report(direct, moved) {
	for (const name of Object.keys({ ...direct, ...moved })) {
		const found = differences(direct[name], moved[name]);
		console.log([`${name}: ${found.length ? 'DIFFERENT' : 'same'}`, ...found].join('\n  '));
		if (found.length) process.exitCode = 1;
	}
	process.exit();
}
