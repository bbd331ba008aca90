// Tests the Tasks page and the tasks commands with real calls, which the cluster must promote quickly.
import assert from 'node:assert/strict';
import { callTool, choose, click, code, finish, go, inspect, mcpraft, open, ready, shell, signIn, step } from './harness.mjs';

const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');
const agent = (await mcpraft('token', 'create', 'agent')).trim();
const row = (/** @type {string} */ id) => page.getByRole('row', { name: new RegExp(id.slice(-8)) });

async function startTask() {
	const response = await callTool(`${node.mcp}/mcp`, `Bearer ${agent}`, 'demo__slow', { steps: 5, delay_ms: 60_000 }, { extensions: { 'io.modelcontextprotocol/tasks': {} } });
	return response.match(/t-[0-9a-f]{32}/)?.[0] ?? assert.fail(response);
}

step('list and filter tasks');
const [first, second] = [await startTask(), await startTask()];
await page.evaluate(() => (location.hash = '#/tasks'));
await signIn(page, token);
await row(second).filter({ hasText: new RegExp(`Working.*demo__slow.*agent.*${node.id}`) }).waitFor();
await inspect(page, 'tasks');
await page.getByLabel('Server', { exact: true }).fill('crm');
await page.getByText('No tasks match').waitFor();

step('cancel a task on its page');
await go(page, '#/tasks/server/demo');
await row(first).getByRole('link').first().click();
await page.getByText('Deadline').waitFor();
await inspect(page, 'task');
await click(page, 'Cancel task');
await click(dialog, 'Cancel task');
await page.getByText('An administrator canceled it.').waitFor();
assert.equal(await page.getByRole('main').getByRole('button', { name: 'Cancel task' }).count(), 0);

step("cancel a task with the dialog's command");
await go(page, '#/tasks');
await choose(page, `…${second.slice(-8)}`, 'Cancel task');
assert.match(await shell(await code(dialog)), new RegExp(`^canceled task ${second}`));
await page.keyboard.press('Escape');
await page.getByLabel('Status').selectOption('Canceled');
await row(first).getByText('Canceled').waitFor();
await row(second).getByText('Canceled').waitFor();

await finish();
