// Tests that each kind of form marks the field at fault, and does not use the wording of the API.
import assert from 'node:assert/strict';
import { api, callTool, choose, click, enter, finish, go, inspect, mcpraft, open, portal, ready, signIn, step } from './harness.mjs';
import { listen, mcp, tool } from './servers.mjs';

const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');
const field = (/** @type {string} */ name) => dialog.locator(`[name="${name}"]`);
const long = '長'.repeat(96);
await signIn(page, token);
await mcpraft('auth', 'grant', 'user', 'issuer:corp');
await api('PUT', '/v1/guardrails/held', { on: ['tool/demo/echo'], action: 'approve' });
await callTool(`${node.mcp}/mcp`, `Bearer ${process.env.USER_TOKEN}`, 'demo__echo', { text: 'x' });

/** rejects submits a form, and checks the text at the field that gets the focus. @param {string} button @param {import('playwright-core').Locator} control @param {RegExp} want */
async function rejects(button, control, want) {
	await click((await dialog.count()) ? dialog : page, button);
	await control.and(page.locator('[aria-invalid=true]:focus')).waitFor();
	await page.locator(`[id="${await control.getAttribute('id')}-help"]`).getByText(want).waitFor();
	assert.doesNotMatch(await page.locator('body').innerText(), /If-Match|JSON body|column \d|\d bytes/);
}

step('a duration, a duplicate name and a conflict');
await mcpraft('limits', 'put', 'few', '--limit', '5', '--window', '1m');
await go(page, '#/limits');
await click(page, 'Create rate limit');
for (const [name, value] of Object.entries({ name: 'few', limit: '1', wait: '20' })) await field(name).fill(value);
await enter(field('resources'), 'demo');
await rejects('Create rate limit', field('wait'), /"20"/);
await inspect(page, 'invalid-duration');
await field('wait').fill('');
await rejects('Create rate limit', field('name'), /This name is in use/);
await page.keyboard.press('Escape');
await choose(page, 'few', 'Edit');
await field('limit').fill('6');
await mcpraft('limits', 'put', 'few', '--limit', '7');
await click(dialog, 'Save changes');
assert.match(await dialog.getByRole('alert').innerText(), /Someone else has changed this.*Reload/s);
await page.keyboard.press('Escape');

step('fields in a list and in a collapsed section');
await go(page, '#/access/firewall');
await click(page, 'Edit firewall');
await click(dialog, 'Add rule');
for (const [name, text] of [['protocol', 'TCP'], ['action', 'Allow']]) await field(`rules.0.${name}`).getByText(text).click();
await field('rules.0.source').fill('here');
await rejects('Save changes', field('rules.0.source'), /here/);
await page.keyboard.press('Escape');
await page.getByLabel('Source address').fill('there');
await rejects('Test connection', page.getByLabel('Source address'), /there/);
await go(page, '#/settings');
await click(page, 'Edit audit settings');
await field('keep_bytes').fill('1');
await rejects('Save changes', field('keep_bytes'), /at least 64 MiB/);
await page.keyboard.press('Escape');

step('a secret with two headers');
let headers = {};
await mcpraft('upstreams', 'add', 'crm', await listen((r) => ((headers = r.headers), mcp(r, { tools: [tool('get')] }))), '--header', 'X-Id: a', '--header', 'X-Key: b');
await go(page, '#/servers/crm');
await click(page, 'Edit');
await field('secret').fill('new-id');
await rejects('Save changes', field('secret'), /2 headers/);
await inspect(page, 'two-headers');
await field('secret').fill('new-id\nnew-key');
await dialog.getByText('Advanced').click();
await field('health_check.interval').fill('20');
await dialog.getByText('Advanced').click();
await rejects('Save changes', field('health_check.interval'), /"20"/);
await field('health_check.interval').fill('');
await click(dialog, 'Save changes');
await dialog.waitFor({ state: 'detached' });
await mcpraft('tools', 'call', 'crm__get');
assert.deepEqual([headers['x-id'], headers['x-key']], ['new-id', 'new-key']);

step('a known group that is typed and not selected');
await go(page, '#/access/grants');
await click(page, 'Create grant');
await enter(field('on'), 'crm');
await enter(field('subject'), 'nobody-here');
await rejects('Create grant', field('subject'), /does not identify one person or group/);
await field('subject').fill('finance');
await field('subject').press('Tab');
await dialog.getByText('Group at corp').waitFor();
await click(dialog, 'Create grant');
await page.getByRole('row', { name: /^finance/ }).waitFor();

step('a long reason in a dialog, on a page and in the portal');
await go(page, '#/users');
await choose(page, /^Actions for/, 'Block');
await dialog.getByLabel('Reason').fill(long);
await rejects('Block user', dialog.getByLabel('Reason'), /Remove at least 11 characters/);
await inspect(page, 'long-reason');
await page.keyboard.press('Escape');
await go(page, '#/approvals/a-1');
await page.getByLabel('Reason').fill(long);
await rejects('Deny', page.getByLabel('Reason'), /Remove at least 11 characters/);
const approver = await portal(node, (await mcpraft('token', 'create', 'approver', '--role', 'approver')).trim(), 'approvals/a-1');
await approver.getByLabel('Reason').fill(long);
await click(approver, 'Deny');
await approver.getByText('Remove at least 11 characters').waitFor();
assert.equal(await approver.getByLabel('Reason').inputValue(), long);
await inspect(approver, 'portal-long-reason');

await finish();
