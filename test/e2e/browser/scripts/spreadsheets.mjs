// Tests that an auditor's downloads are whole, and that Excel can read them.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { callTool, click, finish, go, inspect, loaded, mcpraft, open, ready, shell, signIn, step } from './harness.mjs';

const calls = 10_040;
const { token, nodes: [node] } = ready();
const [zoe, dan] = process.env.PEOPLE.split(' ');
await mcpraft('audit', 'settings', '--calls', '--usage', 'users');
await mcpraft('auth', 'grant', 'user', 'issuer:corp');
const page = await open(node);
await signIn(page, token);

async function exported() {
	const [file] = await Promise.all([page.waitForEvent('download', { timeout: 120_000 }), click(page, 'Export CSV')]);
	const text = fs.readFileSync(await file.path(), 'utf8');
	assert.equal(text[0], '\ufeff', 'the file has no byte order mark');
	return text.slice(1);
}

step('make calls, which the gateway rejects to keep the test short');
for (const user of [zoe, dan]) await callTool(`${node.mcp}/mcp`, `Bearer ${user}`, 'demo__count');
const headers = { Authorization: `Bearer ${zoe}`, 'Content-Type': 'application/json', Accept: 'application/json, text/event-stream' };
const post = (/** @type {unknown} */ body) => fetch(`${node.mcp}/mcp`, { method: 'POST', headers, body: JSON.stringify(body) });
const opened = await post({ jsonrpc: '2.0', id: 0, method: 'initialize', params: { protocolVersion: '2025-03-26', capabilities: {}, clientInfo: { name: 'test', version: '1' } } });
headers['Mcp-Session-Id'] = opened.headers.get('Mcp-Session-Id');
await post({ jsonrpc: '2.0', method: 'notifications/initialized' });
const batch = Array.from({ length: 20 }, (_, id) => ({ jsonrpc: '2.0', id, method: 'tools/call', params: { name: 'demo__other' } }));
for (let sent = 0; sent < calls; sent += batch.length) await (await post(batch)).text();

step('export all calls');
while (!(await shell('mcpraft users ls')).includes('Zoë')) await page.waitForTimeout(200); // a node records users every few seconds
await go(page, '#/calls');
await loaded(page);
const text = await exported();
assert.equal(text.match(/,demo__other,/g).length, calls);
assert.match(text, /,Zoë Diaz[^,]*,.*,127\.0\.0\.1,1\r\n/);
assert.equal(text.split('\n').length - 1, Number(await shell('mcpraft calls ls -o csv | wc -l')));

step('export the usage of one group');
await go(page, '#/usage?by=user');
await page.getByRole('row', { name: /^Dan Wu/ }).waitFor();
await page.getByLabel('Only this group').selectOption({ label: 'finance (group at corp)' });
await page.getByRole('row', { name: /^Dan Wu/ }).waitFor({ state: 'detached' });
await page.getByRole('row', { name: /^Zoë Diaz/ }).waitFor();
await loaded(page);
await inspect(page, 'usage-of-a-group');
const usage = await exported();
assert.deepEqual([usage.includes('Zoë'), usage.includes('Dan')], [true, false]);

await finish();
