// Tests each confirmation dialog twice: with its button, and with the command that it shows.
import assert from 'node:assert/strict';
import { api, choose, click, code, finish, go, mcpraft, open, ready, roles, shell, signIn, step } from './harness.mjs';

const { token } = ready();
const { others: [here, there] } = await roles();
const page = await open(here);
await signIn(page, token);
const dialog = page.getByRole('dialog');
const read = (route) => api('GET', `${route}?consistency=linearizable`, undefined, [here]);
const lacks = (route, text) => async () => !JSON.stringify(await read(route)).includes(text);

/**
 * check makes a change in both ways. done must be false after before, and true after the change.
 * @param {string} hash @param {string | RegExp | (() => string) | null} object names the menu, or is null for a button @param {string} action
 * @param {() => unknown} before @param {() => unknown} done @param {() => Promise<unknown>} [fill]
 */
async function check(hash, object, action, before, done, fill) {
	step(`${hash}: ${action}`);
	for (const byCommand of [false, true]) {
		await before();
		assert.ok(!(await done()), `${action}: nothing to change`);
		await go(page, hash);
		await page.reload();
		const name = typeof object === 'function' ? object() : object;
		await (name ? choose(page, name, action) : click(page, action));
		const command = await (fill?.() ?? Promise.resolve()).then(() => code(dialog));
		if (await dialog.getByLabel('to confirm').count()) await dialog.getByLabel('to confirm').fill(String(name));
		if (byCommand) await shell(command).then(() => page.keyboard.press('Escape'));
		else await dialog.locator('.btn:is(.primary, .danger)').click();
		await dialog.waitFor({ state: 'detached' });
		assert.ok(await done(), `${action}, by ${byCommand ? command : 'its button'}`);
	}
}

const demo = () => read('/v1/upstreams/demo');
const { url } = await demo();
await check('#/servers', 'demo', 'Disable', () => mcpraft('upstreams', 'enable', 'demo'), async () => (await demo()).disabled);
await check('#/servers', 'demo', 'Enable', () => mcpraft('upstreams', 'disable', 'demo'), async () => !(await demo()).disabled);
await check('#/servers', 'spare', 'Remove', () => mcpraft('upstreams', 'add', 'spare', url), lacks('/v1/upstreams', 'spare'));
await check('#/tools', 'demo__add', 'Hide from clients', () => mcpraft('tools', 'unhide', 'demo__add'), async () => !(await lacks('/v1/tools', '"hidden"')()));
await check('#/virtual', 'desk', 'Remove', () => mcpraft('virtual', 'put', 'desk', '--tools', 'demo__echo'), lacks('/v1/virtuals', 'desk'));

let session;
async function connect() {
	const known = (await read('/v1/sessions')).items.map((s) => s.id);
	const post = (headers, message) => fetch(`${here.mcp}/mcp`, {
		method: 'POST', body: JSON.stringify({ jsonrpc: '2.0', ...message }),
		headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json', Accept: 'application/json, text/event-stream', ...headers },
	});
	const opened = await post({}, { id: 1, method: 'initialize', params: { protocolVersion: '2025-11-25', capabilities: {}, clientInfo: { name: 'test', version: '1' } } });
	await post({ 'Mcp-Session-Id': opened.headers.get('Mcp-Session-Id') }, { method: 'notifications/initialized' });
	session = (await read('/v1/sessions')).items.find((s) => !known.includes(s.id)).id;
}
const id = () => session.slice(0, 8);
const is = (...states) => async () => states.includes((await read(`/v1/sessions/${session}`)).state);
await check('#/sessions', id, 'Suspend', connect, is('suspended'));
await check('#/sessions', id, 'Resume', async () => (await connect(), mcpraft('sessions', 'suspend', session)), is('active'));
await check('#/sessions', id, 'End session', connect, is('terminating', 'dead'));

const subject = "user:https://id.example#O'Neil";
await check('#/access/tokens', 'old', 'Revoke', () => mcpraft('token', 'create', 'old'), lacks('/v1/tokens', '"old"'));
await check('#/limits', 'few', 'Remove', () => mcpraft('limits', 'put', 'few', '--limit', '5', '--window', '1m'), lacks('/v1/limits', 'few'));
await check('#/credentials', 'key', 'Remove', () => shell('echo secret | mcpraft credentials add key --value-file -'), lacks('/v1/credentials', '"key"'));
await check('#/access/roles', 'sales', 'Remove', () => mcpraft('auth', 'roles', 'put', 'sales', '--on', '*'), lacks('/v1/access', 'sales'));
await check('#/access/grants', "O'Neil as user", 'Revoke', () => mcpraft('auth', 'grant', 'user', subject), lacks('/v1/access', 'Neil'));
await check('#/access/blocks', "O'Neil", 'Unblock', () => mcpraft('auth', 'block', subject), lacks('/v1/access', 'Neil'));

await check('#/backups', 'noon', 'Remove', () => mcpraft('pitr', 'label', 'noon'), async () => !(await mcpraft('pitr', 'labels')).includes('noon'));
let reason = '';
const backup = async () => JSON.parse(await mcpraft('backup', 'ls', '-o', 'json')).items.find((b) => b.reason === reason);
await check('#/backups', null, 'Create backup', () => (reason += 'very $late'), backup, () => dialog.getByLabel('Reason').fill(reason));
await check('#/backups', /^Actions for/, 'Verify', () => mcpraft('backup', 'run', '--reason', (reason += '!')), async () => (await backup()).checked?.level === 'drill');

const member = async (node) => (await read('/v1/cluster/members')).items.find((m) => m.node === node.id);
const leads = async (node) => (await member(node)).leader;
const lead = async () => (await leads(here)) || mcpraft('cluster', 'leader', 'transfer', '--to', here.id);
const votes = async () => (await member(there)).voter;
await check('#/cluster', there.id, 'Transfer leadership here', lead, () => leads(there));
await check('#/cluster', null, 'Transfer leadership', lead, async () => !(await leads(here)));
await lead();
await check('#/cluster', there.id, 'Demote to non-voter', async () => (await votes()) || mcpraft('cluster', 'promote', there.id), async () => !(await votes()));
await check('#/cluster', there.id, 'Promote to voter', async () => (await votes()) && mcpraft('cluster', 'demote', there.id), votes);
const leaving = ready().nodes.filter((n) => n.id !== here.id);
let node;
await check('#/cluster', () => node.id, 'Remove', () => (node = leaving.pop()), async () => !(await member(node)));

await finish();
