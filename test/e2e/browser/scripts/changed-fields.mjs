// Tests that each action is one request with only the changed fields, and that the node applies the rules.
import assert from 'node:assert/strict';
import { addServer, api, choose, click, finish, go, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { listen, mcp, oauthServer, tool } from './servers.mjs';

const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');
const trial = { timeout: 120_000 };
await signIn(page, token);

/** The distinct writes of the page. A write is repeated while its trial runs. @type {Set<string>} */
const writes = new Set();
page.on('request', (request) => {
	const { pathname } = new URL(request.url());
	if (['PUT', 'PATCH', 'DELETE'].includes(request.method())) writes.add(JSON.stringify([request.method(), pathname, request.postDataJSON()]));
});

/** takeWrites returns the method, path and body of each write since the previous call. @returns {[string, string, any][]} */
function takeWrites() {
	const list = [...writes].map((write) => JSON.parse(write));
	writes.clear();
	return list;
}

/** reports waits until the package's process has the given variables. @param {string} want */
async function reports(want) {
	const deadline = Date.now() + trial.timeout;
	for (;;) {
		const got = await mcpraft('tools', 'call', 'notes__report').catch((error) => error.message);
		if (got.includes(want)) return;
		assert.ok(Date.now() < deadline, `the server reports ${got}, want ${want}`);
		await page.waitForTimeout(100);
	}
}

/** save submits the open form, and waits until it closes. */
async function save() {
	await click(dialog, 'Save changes');
	await page.locator('#editor').waitFor({ state: 'detached', ...trial });
}

step('an invalid name marks the field of its variable');
await go(page, '#/servers');
await addServer(page, 'npx -y notes-mcp');
for (const [i, [name, value]] of [['REGION', 'eu'], ['API TOKEN', 'first'], ['NOTES', '${HOME}/notes']].entries()) {
	await click(dialog, 'Add variable');
	await dialog.getByLabel(`Name of variable ${i + 1}`).fill(name);
	await dialog.getByLabel(`Value of variable ${i + 1}`).fill(value);
}
await click(dialog, 'Add server');
await dialog.getByLabel('Name of variable 2').and(page.locator('[aria-invalid=true]')).waitFor();
assert.equal(await dialog.locator('[aria-invalid=true]').count(), 1);
await inspect(page, 'invalid-variable');

step('the form says which value is public');
await dialog.getByLabel('Name of variable 2').fill('API_KEY');
await dialog.getByText('Public: NOTES.').waitFor();
assert.equal(await dialog.getByText('This value is public.').count(), 1);
await inspect(page, 'public-variable');

step('the line runs on a dev cluster, and is saved with its secrets in one request');
await click(dialog, 'Add server');
await page.getByText('Server notes added.').waitFor(trial);
assert.deepEqual(takeWrites().map(([method, route, body]) => [method, route, body.secrets]), [['PUT', '/v1/upstreams/notes', { variables: { API_KEY: 'first', REGION: 'eu' } }]]);
await reports('first eu');

step('a server with files can be disabled and enabled');
while (!(await api('GET', '/v1/upstreams/notes')).file_nodes) await page.waitForTimeout(100);
for (const [verb, disabled] of [['Disable', true], ['Enable', false]]) {
	await choose(page, 'notes', verb);
	await click(dialog, `${verb} server`);
	await page.getByText(`Server notes ${verb.toLowerCase()}d.`).waitFor(trial);
	assert.deepEqual(takeWrites(), [['PATCH', '/v1/upstreams/notes', { disabled }]]);
}

step('a key that the package rejects is not saved');
await go(page, '#/credentials');
await choose(page, 'env-notes', 'Edit or rotate');
const key = dialog.getByLabel('API_KEY');
assert.equal(await key.getAttribute('type'), 'password');
await key.fill('wrong');
await click(dialog, 'Save changes');
await dialog.locator('[data-code=output]').getByText('the key is invalid').waitFor(trial);
await inspect(page, 'rejected-key');
await reports('first eu');

step('one masked field rotates one variable');
await key.fill('');
await dialog.getByLabel('REGION').fill('us');
await save();
await reports('first us');
assert.deepEqual((await api('GET', '/v1/credentials/env-notes')).variables.sort(), ['API_KEY', 'REGION']);
takeWrites();
await go(page, '#/servers/notes');
await click(page, 'Edit');
await key.fill('second');
await inspect(page, 'server-variables');
await save();
assert.deepEqual(takeWrites(), [['PATCH', '/v1/upstreams/notes', { secrets: { variables: { API_KEY: 'second' } } }]]);
await reports('second us');

step('a form sends one field, and does not overwrite a concurrent change');
const received = new Map();
const keyed = () => listen((request) => {
	received.set(request.origin, request.headers['x-key']);
	return mcp(request, { tools: [tool('get')] });
});
await mcpraft('upstreams', 'add', 'crm', await keyed(), '--header', 'X-Key: planted');
await go(page, '#/servers/crm');
await click(page, 'Edit');
await dialog.getByLabel('Request timeout').fill('9s');
await mcpraft('upstreams', 'set', 'crm', '--request-timeout', '7s');
await click(dialog, 'Save changes');
await click(dialog, 'Reload');
await dialog.locator('[data-code=YAML]').getByText(/request_timeout: "?7s/).waitFor();
assert.deepEqual(takeWrites(), [['PATCH', '/v1/upstreams/crm', { request_timeout: '9s' }]]);

step('a stored key goes to another origin only after a confirmation for that address');
const [mistyped, moved] = [await keyed(), await keyed()];
const move = dialog.getByLabel('Allow the new address');
for (const url of [mistyped, moved]) {
	await dialog.locator('[name=url]').fill(url);
	await move.waitFor({ state: 'detached' });
	await click(dialog, 'Save changes');
	await move.check();
}
await inspect(page, 'confirm-move');
assert.equal(received.has(mistyped) || received.has(moved), false);
await save();
await mcpraft('tools', 'call', 'crm__get');
assert.equal(received.get(moved), 'planted');

step('accounts are disconnected only after a confirmation');
await go(page, '#/servers/demo');
await click(page, 'Edit');
await dialog.getByText('API key, per user').click();
await save();
await dialog.getByLabel('API key').fill('own-key');
await click(dialog, 'Connect account');
await page.getByText('Account connected to demo.').waitFor();
await click(page, 'Edit');
await dialog.locator('[name=url]').fill(await oauthServer());
await dialog.getByText('OAuth, per user').click();
await click(dialog, 'Save changes');
await dialog.getByLabel('Allow disconnecting accounts').check();
assert.equal((await api('GET', '/v1/upstreams/demo')).login.connected, true);
await save();
assert.equal((await api('GET', '/v1/upstreams/demo')).login.mode, 'personal');

await finish();
