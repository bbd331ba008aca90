// Tests the overrides of a server's tools with real calls.
import assert from 'node:assert/strict';
import { callTool, choose, click, code, finish, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';

const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');

step('reject bad input, and confirm the withheld tools');
await page.evaluate(() => (location.hash = '#/servers/demo?tab=tools'));
await signIn(page, token);
await click(page, 'Add override');
await dialog.getByLabel('Tools', { exact: true }).fill('*');
await dialog.getByLabel('Except').fill('echo');
for (const [set, error] of [['b=1', 'must be a JSON object'], ['{"b": "1"}', 'no selected tool accepts'], ['{"b": 40}', 'override withholds']]) {
	await dialog.getByLabel('Fixed arguments').fill(set);
	await click(dialog, 'Save override');
	await dialog.getByText(error).waitFor();
}
assert.equal(await code(dialog), "mcpraft tools override 'tool/demo/*' --except tool/demo/echo --set b:=40");
assert.match(await mcpraft('tools', 'override'), /no overrides/);
await inspect(page, 'override-form');
await click(dialog, 'Save override');
await page.getByRole('row', { name: /except echo \{"b":40\}/ }).waitFor();
await page.getByRole('row', { name: /^count Withheld/ }).waitFor();
assert.match(JSON.stringify(await callTool(`${node.mcp}/mcp`, `Bearer ${token}`, 'demo__add', { a: 2 })), /42/);
await inspect(page, 'overrides');

step('retain the override in an edit, and remove it');
await click(page, 'Edit');
await dialog.getByLabel('Request timeout').fill('1m');
await dialog.getByRole('button', { name: /^Save/ }).click();
await dialog.waitFor({ state: 'hidden' });
assert.match(await mcpraft('tools', 'override'), /b=40/);
await choose(page, 'override *', 'Remove override');
await click(dialog, 'Remove override');
await page.getByText('An override fixes an argument').waitFor();
assert.match(await mcpraft('tools', 'override'), /no overrides/);

await finish();
