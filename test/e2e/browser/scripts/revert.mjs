// Lists configuration changes apart from calls, and reverts one through a node that is not the leader.
import assert from 'node:assert/strict';
import { callTool, click, code, finish, go, inspect, mcpraft, open, ready, roles, shell, signIn, step } from './harness.mjs';

const { token } = ready();
const { others: [here] } = await roles();
const page = await open(here);
await signIn(page, token);
const dialog = page.getByRole('dialog');
const card = (action) => page.locator('section.card').filter({ has: page.getByRole('link', { name: action, exact: true }) }).first();

await mcpraft('token', 'create', 'leaked');
await mcpraft('token', 'revoke', 'leaked');
await mcpraft('limits', 'put', 'daily', '--limit', '100', '--window', '24h');
const before = await mcpraft('export');
await mcpraft('limits', 'put', 'daily', '--limit', '7', '--window', '24h');
const after = await mcpraft('export');
await callTool(`${here.mcp}/mcp`, `Bearer ${token}`, 'demo__add', { a: 1, b: 2 });

step('the list has the difference, and no calls');
await go(page, '#/audit');
await page.getByRole('link', { name: 'tools.call' }).first().waitFor();
await page.getByRole('link', { name: 'Configuration changes' }).click();
await card('limits.put').getByText('limit 100 → 7').waitFor();
assert.equal(await page.getByRole('link', { name: 'tools.call' }).count(), 0);
await inspect(page, 'audit-changes');

step('a change that cannot be reverted says what to do instead');
await click(card('tokens.revoke'), 'Revert');
await dialog.getByRole('alert').getByText(/never restored.*mcpraft token create/).waitFor();
await click(dialog, 'Close');

step('the plan comes first');
await click(card('limits.put'), 'Revert');
await dialog.getByText('limit 7 → 100').waitFor();
await inspect(page, 'audit-revert');
assert.equal(await mcpraft('export'), after);
await click(dialog, 'Revert change');
await dialog.waitFor({ state: 'detached' });
assert.equal(await mcpraft('export'), before);

step('the command in the dialog reverts the revert');
await click(card('audit.revert'), 'Revert');
await shell(await code(dialog));
assert.equal(await mcpraft('export'), after);

await finish();
