// Defines the published servers of servers.mjs, and the requests that exercise them.
import assert from 'node:assert/strict';
import path from 'node:path';
import { until } from './harness.mjs';

/**
 * @typedef {import('./session.mjs').Session} Session
 * @typedef {object} Script
 * @property {import('./harness.mjs').Json} entry The entry in the client's configuration.
 * @property {(s: Session) => Promise<unknown>} [start] Creates state in a new process.
 * @property {(s: Session, step: string, round: number) => Promise<unknown>} check Runs after each step. A process starts at round 1.
 */

const subscribed = 'demo://resource/dynamic/text/1';

/** setRoot changes the client's root, and waits until the filesystem server logs that it has. @param {Session} s @param {string} root */
async function setRoot(s, root) {
	const updates = () => s.stderr.split('Updated allowed directories').length - 1;
	const before = updates();
	s.root = root;
	await s.client.sendRootsListChanged();
	await until('the new root', () => updates() > before);
}

/** @type {Record<string, Script>} */
export const scripts = {
	filesystem: {
		entry: { command: 'mcp-server-filesystem', args: ['.'] },
		start: (s) => until('the first root', () => s.stderr.includes('Updated allowed directories')),
		async check(s, step) {
			await s.call('read_text_file', { path: 'README.md' }, `project ${s.project}`);
			await s.call('read_text_file', { path: `../${s.project === 'a' ? 'b' : 'a'}/README.md` }, 'Access denied');
			await s.call('create_directory', { path: step }, 'Successfully');
			await setRoot(s, path.join(s.dir, step));
			await s.call('write_file', { path: 'note.txt', content: `${s.project} ü\n`.repeat(50_000) }, 'Successfully');
			await setRoot(s, s.dir);
		},
	},
	everything: {
		entry: { command: 'mcp-server-everything', env: { SETTING: 'from the entry' } },
		async start(s) {
			await until('the first root', () => JSON.stringify(s.received).includes('Roots updated'));
			await s.request('logging/setLevel', { level: 'info' });
			await s.request('resources/subscribe', { uri: subscribed });
			await s.call('toggle-subscriber-updates', {}, 'Started');
			await s.request('resources/read', { uri: 'demo://resource/static/document/features.md' });
			await s.request('prompts/get', { name: 'args-prompt', arguments: { city: 'Oslo' } });
			await s.request('completion/complete', { ref: { type: 'ref/prompt', name: 'completable-prompt' }, argument: { name: 'department', value: 'S' } });
			await s.call('get-tiny-image', {}, 'image/png');
			await s.call('get-structured-content', { location: 'Chicago' }, 'structuredContent');
			await s.call('get-sum', { a: 'one' }, 'isError');
			const { content } = await s.send('tools/call', { name: 'get-env', arguments: {} });
			assert.equal(s.observe('environment', JSON.parse(content[0].text)).PROJECT, s.project);
			// An elicitation must outlast an earlier call, although stdio does not show which call has caused it.
			await s.notified('notifications/progress', '"progress":1', () => {
				s.userReady = s.send('tools/call', { name: 'trigger-long-running-operation', arguments: { duration: 4, steps: 8 } });
			});
			await s.call('trigger-elicitation-request', {}, `user of ${s.project}`);
			const { task } = await s.send('tools/call', { name: 'simulate-research-query', arguments: { topic: s.project }, task: {} });
			s.observe('tasks/result', (await s.send('tasks/result', { taskId: task.taskId })).content);
		},
		async check(s, step) {
			// The update must arrive while the client is idle, because a request could restore a lost session.
			await s.notified('notifications/resources/updated', subscribed);
			await s.call('get-roots-list', {}, s.dir);
			await s.call('trigger-sampling-request', { prompt: step }, `sampled in ${s.project}`);
			await s.call('trigger-elicitation-request', {}, `user of ${s.project}`);
			const uri = 'demo://resource/dynamic/text/2'; // the server logs both requests
			await s.notified('notifications/message', 'Received Subscribe', () => s.request('resources/subscribe', { uri }));
			await s.notified('notifications/message', 'Received Unsubscribe', () => s.request('resources/unsubscribe', { uri }));
			await s.notified('notifications/progress', '"progress":1', () => s.call('trigger-long-running-operation', { duration: 0.2, steps: 2 }, 'completed'));
			// The first update after a restart can be the gateway's own, so only this one shows that the subscription works.
			await s.notified('notifications/resources/updated', subscribed);
		},
	},
	thinking: {
		// npx stays between the client and the server, as in most real entries.
		entry: { command: 'npx', args: ['--offline', '--no', 'mcp-server-sequential-thinking'] },
		check: (s, step, round) =>
			s.call('sequentialthinking', { thought: step, thoughtNumber: round, totalThoughts: 9, nextThoughtNeeded: true }, `"thoughtHistoryLength":${round}`),
	},
	git: {
		entry: { command: 'git-mcp-server', env: { MCP_TRANSPORT_TYPE: 'stdio', MCP_LOG_LEVEL: 'error', GIT_SIGN_COMMITS: 'false' } },
		// The server remembers the repository. Results contain times and commit IDs, so servers.mjs compares the Git log instead.
		start: (s) => succeed(s, 'git_set_working_dir', { path: s.dir }),
		check: (s, step) => succeed(s, 'git_commit', { message: `${step} in ${s.project}`, allowEmpty: true }),
	},
	commands: {
		entry: { command: 'mcp-server-commands' },
		check: (s, step) => s.call('run_command', { command: `id -u; umask; echo ${step} >> ~/$PROJECT.log; pwd` }, s.dir),
	},
};

/** succeed calls a tool without recording its result. @param {Session} s @param {string} name @param {object} args */
async function succeed(s, name, args) {
	const result = await s.send('tools/call', { name, arguments: args });
	assert(!result.isError, `${name} failed: ${JSON.stringify(result)}`);
}
