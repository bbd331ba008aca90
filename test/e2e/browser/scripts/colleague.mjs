// An administrator shares a few tools with a colleague, without an identity provider and without typing a pattern.
import assert from 'node:assert/strict';
import { callTool, choose, click, code, finish, go, inspect, loaded, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { listen, mcp, tool } from './servers.mjs';

const { token, front, nodes } = ready();
const tools = ['search', 'refund', 'export', 'update_customer_record', 'erase'].map((name) => tool(name));
const address = await listen((r) => (r.body.includes('"update_customer_record"') ? { status: 500 } : mcp(r, { tools })));
await mcpraft('upstreams', 'add', 'customerrecords', address);
const full = (/** @type {string} */ name) => `customerrecords__${name}`;
const page = await open(nodes[1]);
const dialog = page.getByRole('dialog');
await signIn(page, token);

step('give a colleague three tools');
await go(page, '#/tools');
await click(page, `Actions for ${full('search')}`);
await inspect(page, 'tool-menu');
await page.keyboard.press('Escape');
await choose(page, full('search'), 'Grant access');
await dialog.getByText('This cluster has no identity provider').waitFor();
await inspect(page, 'grant-by-token');
await click(dialog, 'Continue');
await dialog.getByLabel('Name', { exact: true }).fill('bob');
for (const name of ['refund', 'update_customer_record']) {
	await dialog.getByLabel('Servers and tools', { exact: true }).fill(name);
	await dialog.getByRole('option', { name: `${name} customerrecords Tool` }).click();
}
assert.equal(await dialog.getByText('can use every tool').count(), 0, 'the roles of a token apply in open mode');
await inspect(page, 'colleague-token');
await click(dialog, 'Create API token');
const [secret, endpoint, portal] = [await code(dialog, 'token'), await code(dialog, 'endpoint'), await code(dialog, '"portal address"')];
assert.deepEqual([endpoint, portal], [`${front}/mcp`, `${front}/portal`]);
await inspect(page, 'colleague-connect');
await click(dialog, 'Done');
const call = (/** @type {string} */ name) => callTool(endpoint, `Bearer ${secret}`, full(name));

/** eventually calls a tool until the node has the latest rules. @param {string} name @param {RegExp} want */
async function eventually(name, want) {
	for (const deadline = Date.now() + 30_000; ;) {
		const response = await call(name);
		if (want.test(response)) return;
		assert.ok(Date.now() < deadline, `${name}: ${response}`);
	}
}
await eventually('search', /"text":"ok"/);
assert.match(await call('export'), /"error"/);

step('add a tool to the same token');
await choose(page, full('export'), 'Grant access');
await dialog.getByLabel('Give access to').selectOption('bob');
await click(dialog, 'Continue');
await click(dialog, 'Save changes');
await eventually('export', /"text":"ok"/);
assert.match(await call('search'), /"text":"ok"/);
assert.match(await call('erase'), /"error"/);

step('require approval for one tool');
await choose(page, full('refund'), 'Require approval');
await dialog.getByLabel('Name', { exact: true }).waitFor();
await inspect(page, 'require-approval');
await click(dialog, 'Create guardrail');
await page.getByText('Guardrail approve-customerrecords-refund created.').waitFor();
await go(page, '#/approvals');
const held = call('refund');
await page.getByRole('link', { name: /customerrecords__refund a-1/ }).click();
assert.match(await call('search'), /"text":"ok"/);
await click(page, 'Allow');
await page.getByText('You allowed request a-1.').waitFor();
assert.match(/is pending/.test(await held) ? await call('refund') : await held, /"text":"ok"/); // a slow approver outlasts the first call

step('see why a call failed');
assert.match(await call('update_customer_record'), /HTTP 500/);
await go(page, '#/calls');
await page.getByRole('link', { name: full('update_customer_record') }).click();
await page.getByRole('region', { name: 'Call', exact: true }).getByText('HTTP 500').first().waitFor();

step('count a new tool as a definition to review');
tools.push(tool('merge'));
await mcpraft('upstreams', 'refresh', 'customerrecords');
await go(page, '#/tools?show=review');
await page.getByRole('row', { name: /customerrecords__merge.*Needs review/ }).waitFor();
await loaded(page);
await inspect(page, 'tools-review');

step('use the portal, also after a node has failed');
const bob = await open(nodes[1]);
await bob.goto(portal);
await signIn(bob, secret);
await bob.getByText('4 tools').click();
assert.equal(await bob.locator('.hero pre').innerText(), endpoint);

/** inspectPortal also checks that no word of a name spans two lines on a phone. @param {string} name */
async function inspectPortal(name) {
	await inspect(bob, name);
	await bob.setViewportSize({ width: 320, height: 700 });
	const broken = await bob.locator('main :is(h3 bdi, code)').evaluateAll((names) => names.flatMap((e) => [...e.childNodes]).filter((word) => {
		const range = document.createRange();
		range.selectNodeContents(word);
		return range.getClientRects().length > 1;
	}).map((word) => word.textContent));
	assert.deepEqual(broken, [], name);
	await bob.setViewportSize({ width: 1440, height: 900 });
}
await inspectPortal('colleague-servers');
await bob.getByRole('link', { name: 'Approvals' }).click();
await bob.getByText(full('refund')).waitFor();
await inspectPortal('colleague-approvals');
await bob.getByRole('link', { name: 'My activity' }).click();
await bob.getByRole('listitem').filter({ hasText: full('update_customer_record') }).getByText('responded with HTTP 500').waitFor();
await inspectPortal('colleague-activity');
process.kill(nodes[0].pid, 'SIGKILL');
await bob.goto(`${front}/connections/-/connect`);
assert.deepEqual([...new Set((await bob.locator('main').innerText()).match(/http:[^\s"]+\/mcp/g))], [endpoint]);
await eventually('search', /"text":"ok"/);

await finish();
