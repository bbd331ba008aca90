// Tests that an integer above 2^53 keeps its digits on its way to a server and back.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { api, click, code, finish, go, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { listen, mcp, tool } from './servers.mjs';

const big = '1234567890123456789';
const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');
await signIn(page, token);

let received = '';
const schema = { type: 'object', required: ['id'], properties: { id: { type: 'integer', maximum: 'BIG' }, account: { type: 'integer' }, filter: {} } };
const result = { content: [{ type: 'text', text: `{"id":${big}}` }], structuredContent: { id: 'BIG' } };
await mcpraft('upstreams', 'add', 'bank', await listen((request) => {
	if (request.body.includes('tools/call')) received = request.body;
	const reply = mcp(request, { tools: [tool('get.order', 'get', schema)], result });
	return { ...reply, text: JSON.stringify(reply.json)?.replaceAll('"BIG"', big) };
}));
await api('PUT', '/v1/settings/audit', { calls: true, rules: [{ arguments: 'plain' }] });

step('run a tool');
await go(page, '#/servers/bank/get.order');
await page.getByLabel('id', { exact: true }).fill(big);
await page.getByLabel('filter').fill(`[${big}]`);
await page.getByText(`at most ${big}`).waitFor();
await click(page, 'Run');
const shown = page.getByRole('region', { name: 'Result' });
assert.equal(await shown.locator('pre').innerText(), `{\n  "id": ${big}\n}`);
assert.ok(received.includes(`{"id":${big},"filter":[${big}]}`), received);
assert.match(await code(page), new RegExp(`id:?=${big} 'filter:=\\[${big}\\]'`));
const [file] = await Promise.all([page.waitForEvent('download'), click(shown, 'Download JSON')]);
assert.ok(fs.readFileSync(await file.path(), 'utf8').includes(`"id": ${big}`));
await inspect(page, 'tool-large-integer');

step('read the arguments in the audit log');
await go(page, `#/audit/${(await api('GET', `/v1/audit?calls=true&text=${big}`)).items[0].id}`);
assert.ok((await code(page, 'arguments')).includes(`"id": ${big}`));

step('fix an argument of a tool that is named as at its server');
await go(page, '#/servers/bank?tab=tools');
await click(page, 'Add override');
await dialog.getByLabel('Tools', { exact: true }).fill('get.order');
await dialog.getByLabel('Fixed arguments').fill(`{"account": ${big}}`);
await click(dialog, 'Save override');
await page.getByRole('table', { name: 'Overrides' }).getByText(`{"account":${big}}`).waitFor();
await click(page, 'Edit');
assert.ok((await code(dialog, 'YAML')).includes(`account: ${big}`));
await page.keyboard.press('Escape');
await go(page, '#/audit/show/changes');
await page.locator('ins').getByText(big).waitFor();

await finish();
