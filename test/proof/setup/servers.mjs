// Runs one scenario with published stdio servers, directly and after mcpraft setup, and compares what the clients
// of two projects observe. Both runs use the same paths.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { expectCalls, home, report, run, setUp, until, write } from './harness.mjs';
import { scripts } from './scripts.mjs';
import { Session } from './session.mjs';

/** @typedef {import('./harness.mjs').Json} Json */

const names = Object.keys(scripts);
const config = path.join(home, '.claude.json');
const projects = ['a', 'b'].map((name) => path.join(home, name));

/** pauseSeconds exceeds the lease of a node's stdio servers. */
const pauseSeconds = 8;

/** createHome replaces the home directory with a client's configuration and two Git repositories. */
async function createHome() {
	fs.rmSync(home, { recursive: true, force: true });
	write(config, { mcpServers: Object.fromEntries(names.map((name) => [name, scripts[name].entry])) });
	write(path.join(home, '.gitconfig'), '[user]\nname = Ada\nemail = ada@example.com\n');
	write(path.join(home, 'package.json'), {});
	fs.mkdirSync(path.join(home, 'node_modules')); // npx finds its command here
	fs.symlinkSync(path.join(import.meta.dirname, 'node_modules/.bin'), path.join(home, 'node_modules/.bin'));
	for (const cwd of projects) {
		write(path.join(cwd, 'README.md'), `This is project ${path.basename(cwd)}.\n`);
		await run(['sh', '-c', 'git init -q && git add . && git commit -qm first'], { cwd });
	}
}

/** readFiles returns the digests of the user's files, and the commits of each project. */
async function readFiles() {
	const ofPrograms = /^(\.claude\.json|\.npm\/|node_modules\/|\.(config|local\/state)\/mcpraft\/|[ab]\/\.git\/)/;
	const files = {};
	for (const name of fs.readdirSync(home, { recursive: true, encoding: 'utf8' })) {
		const file = path.join(home, name);
		if (!ofPrograms.test(name) && fs.statSync(file).isFile()) files[name] = createHash('sha256').update(fs.readFileSync(file)).digest('hex');
	}
	for (const cwd of projects) files[`commits of ${path.basename(cwd)}`] = await run(['git', 'log', '--format=%s'], { cwd });
	return files;
}

/** processesIn returns the IDs of the processes in the test's namespace that run in or below dir. @param {string} dir */
function processesIn(dir) {
	return fs.readdirSync('/proc').filter((pid) => {
		try {
			return /^\d+$/.test(pid) && `${fs.readlinkSync(`/proc/${pid}/cwd`)}/`.startsWith(`${dir}/`);
		} catch {
			return false; // the process has exited
		}
	});
}

/** pause stops the node, the servers and the clients in this process, as a sleeping laptop does. */
function pause() {
	const pids = [...processesIn(home), String(process.pid)];
	return run(['sh', '-c', `kill -STOP "$@"; sleep ${pauseSeconds}; kill -CONT "$@"`, 'sh', ...pids]);
}

/** each runs action for all sessions at once. @param {Session[]} sessions @param {(s: Session) => Promise<unknown>} action */
function each(sessions, action) {
	return Promise.all(sessions.map((s) => action(s).catch((cause) => {
		throw new Error(`${s.server} failed in project ${s.project}; its standard error ends with:\n${s.stderr.slice(-1500)}`, { cause });
	})));
}

/** A Scenario is one run, which is direct unless it has a node. */
class Scenario {
	/** @type {Awaited<ReturnType<typeof setUp>> | undefined} */
	node;
	/** @type {Session[]} */
	sessions = [];
	/** @type {Map<Session, number>} The open sessions, and how often each has been checked. */
	rounds = new Map();

	/** run returns the observations by server, and the files. @param {boolean} moved @returns {Promise<Json>} */
	async run(moved) {
		await createHome();
		if (moved) this.node = await setUp(names.length, 'moved');
		await this.step('start', () => Promise.all(projects.map((dir) => this.openClient(dir))));
		await this.step('client-restart', () => this.closeClient(projects[0]).then(() => this.openClient(projects[0])));
		await this.step('pause', () => this.duringCall('pause', false, pause));
		await this.step('node-restart', () => this.duringCall('node-restart', moved, () => this.restartNode('SIGINT')));
		await this.checkAuditLog(); // a kill can lose the latest events
		await this.step('node-kill', () => this.duringCall('node-kill', moved, () => this.restartNode('SIGKILL')));
		await Promise.all(projects.map((dir) => this.closeClient(dir)));
		await this.node?.stop('SIGINT');
		const observed = names.map((name) => [name, this.sessions.filter((s) => s.server === name).map((s) => s.observed)]);
		return { ...Object.fromEntries(observed), files: await readFiles() };
	}

	/** step runs an event, and then checks every open session. @param {string} name @param {() => Promise<unknown>} event */
	async step(name, event) {
		console.log(`${this.node ? 'moved' : 'direct'}: ${name}`);
		await event();
		for (const [s, round] of this.rounds) this.rounds.set(s, round + 1);
		await each([...this.rounds.keys()], (s) => scripts[s.server].check(s, name, this.rounds.get(s)));
	}

	/** openClient starts every entry of the configuration in a project. @param {string} dir */
	async openClient(dir) {
		const entries = JSON.parse(fs.readFileSync(config, 'utf8')).mcpServers;
		const sessions = names.map((name) => new Session(name, dir));
		this.sessions.push(...sessions);
		await each(sessions, async (s) => {
			this.rounds.set(s, 0);
			await s.open(entries[s.server]);
			await scripts[s.server].start?.(s);
		});
	}

	/** closeClient closes the sessions of a project. No process may outlive them. @param {string} dir */
	async closeClient(dir) {
		const sessions = [...this.rounds.keys()].filter((s) => s.dir === dir);
		for (const s of sessions) this.rounds.delete(s);
		await each(sessions, (s) => s.close());
		await until(`the processes in ${dir} to exit`, () => processesIn(dir).length === 0);
	}

	/** restartNode stops the node of a moved run, and runs setup again. @param {NodeJS.Signals} signal */
	async restartNode(signal) {
		for (const s of this.rounds.keys()) s.restart = Math.min(s.restart, s.received.length);
		if (!this.node) return;
		await this.node.stop(signal);
		this.node = await setUp(names.length, 'already moved');
	}

	/**
	 * duringCall runs an event while a call is in flight. Each execution of the call adds a line to a file, so the
	 * comparison of the files detects a repeat.
	 * @param {string} name @param {boolean} fails The client must receive an error while the tool still runs.
	 * @param {() => Promise<unknown>} event
	 */
	async duringCall(name, fails, event) {
		const s = [...this.rounds.keys()].find((s) => s.server === 'commands');
		const [started, released, ended] = ['started', 'released', 'ended'].map((suffix) => path.join(s.dir, `${name}.${suffix}`));
		const command = `echo >> ${name}.started; until test -e ${name}.released; do sleep 0.5; done; echo >> ${name}.ended; echo finished`;
		const response = s.send('tools/call', { name: 'run_command', arguments: { command } }).catch((error) => ({ error }));
		await until('the call to start', () => fs.existsSync(started));
		await event();
		if (fails) {
			const result = await response;
			const error = result._meta?.['io.github.mcpraft/error'];
			assert(['outcome_unknown', 'node_lost'].includes(error?.data?.gateway?.reason), `the call must end with an unknown outcome: ${result.error ?? JSON.stringify(result)}`);
		}
		write(released, '');
		if (!fails) assert.match(JSON.stringify(await response), /finished\\n/);
		await until('the call to end', () => fs.existsSync(ended));
	}

	/** checkAuditLog checks that the node has recorded each tool call once. */
	async checkAuditLog() {
		if (!this.node) return;
		const upstreams = Object.fromEntries(this.node.servers.map((s) => [s.server, s.upstream]));
		await expectCalls(this.sessions.flatMap((s) => s.calls.map((tool) => `${upstreams[s.server]}__${tool}`)), (event) => event.call.name);
	}
}

report(await new Scenario().run(false), await new Scenario().run(true));
