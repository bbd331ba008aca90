// Makes calls at three nodes and then a mistake, and prints the steps that the Backups page shows to undo it.
import assert from 'node:assert/strict';
import { callTool, click, finish, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';

const { token, nodes } = ready();

step('call a tool at each node, and make a mistake');
const agent = (await mcpraft('token', 'create', 'agent')).trim();
for (const node of nodes) assert.match(await callTool(`${node.mcp}/mcp`, `Bearer ${agent}`, 'shop__ping'), /pong/);
await mcpraft('pitr', 'label', 'before');
await mcpraft('auth', 'roles', 'put', 'mistake', '--on', 'server/shop');
await mcpraft('token', 'revoke', 'agent');
await mcpraft('pitr', 'flush');

step('select a point that cannot be restored');
const page = await open(nodes[0]);
await page.evaluate(() => (location.hash = '#/backups'));
await signIn(page, token);
await page.getByLabel('Restore to time').fill('2020-01-01T00:00');
await page.getByText('This point cannot be restored.').waitFor();
await inspect(page, 'restore-unavailable');
await click(page, 'Select the latest point');
await page.getByText(/--to-index \d+ .* --dry-run/).waitFor();

step('select the label');
await page.getByRole('combobox', { name: 'Label' }).selectOption('before');
await page.getByText(/--to-label before .* --dry-run/).waitFor();
await inspect(page, 'restore');
const stated = page.getByText('The cluster returns to its state');
console.log(`point: index ${(await stated.textContent()).match(/index (\d+)/)[1]}, written ${await stated.locator('time').getAttribute('datetime')}`);
for (const item of await page.locator('ol.steps li').all()) {
	console.log(`${/^On every node/.test(await item.textContent()) ? 'all' : 'one'}: ${await item.locator('pre').textContent()}`);
}
await finish();
