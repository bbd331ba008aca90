// Tests the Usage page and the usage command with real calls on all nodes.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { csv } from '../../../../server/admin/console/web/lib/csv.js';
import { callTool, click, finish, inspect, loaded, mcpraft, open, ready, signIn, step } from './harness.mjs';

const { token, nodes } = ready();
await mcpraft('audit', 'settings', '--usage', 'users');
const agent = (await mcpraft('token', 'create', 'agent')).trim();
await mcpraft('token', 'create', 'idle');
const page = await open(nodes[0]);

step('show the calls that have just ended');
for (const node of nodes) await callTool(`${node.mcp}/mcp`, `Bearer ${agent}`, 'demo__echo', { text: 'hi' });
await callTool(`${nodes[0].mcp}/mcp`, `Bearer ${agent}`, 'demo__add', { a: 'not a number' });
await page.evaluate(() => (location.hash = '#/usage'));
await signIn(page, token);
const errors = page.getByRole('row', { name: /^demo 4 1 1 0/ }).getByRole('link', { name: '1' });
assert.match(await errors.getAttribute('href'), /^#\/calls\?show=errors&only=calls&server=demo&since=/);
await page.getByRole('img', { name: /4 calls, 1 error/ }).waitFor();
await loaded(page);
await inspect(page, 'usage');

step('export the same CSV as the CLI');
await page.getByRole('radiogroup').getByText('User').click();
await page.getByRole('row', { name: /^token\/agent 4/ }).waitFor();
const [file] = await Promise.all([page.waitForEvent('download'), click(page, 'Export CSV')]);
assert.equal(fs.readFileSync(await file.path(), 'utf8'), `\ufeff${await mcpraft('usage', '--by', 'user', '-o', 'csv')}`);
assert.equal(csv([['=1+1', 'a;@b', 'c,"d"', '\t-', 0, undefined, '-', '007', '1234567890123456789']]), `'=1+1,a;'@b,"c,""d""",\\t-,0,,-,'007,'1234567890123456789\r\n`);

step('list the objects without a use');
await page.getByRole('link', { name: /API tokens/ }).click();
await page.getByRole('row', { name: /^idle.*New/ }).waitFor();
await page.getByText('Inconclusive.').waitFor();
assert.equal(await page.getByRole('row', { name: /^agent/ }).count(), 0);
await inspect(page, 'usage-unused');

await finish();
