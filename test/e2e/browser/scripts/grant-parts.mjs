// Tests that each part of a person's access ends at its own time, and that the person can select tools in the portal.
import assert from 'node:assert/strict';
import { api, callTool, choose, click, code, enter, finish, go, inspect, mcpraft, open, ready, shell, signIn, step } from './harness.mjs';

const { token, nodes: [node] } = ready();
const [zoe] = process.env.PEOPLE.split(' ');
await callTool(`${node.mcp}/mcp`, `Bearer ${zoe}`, 'demo__count');
await mcpraft('auth', 'grant', 'user', 'corp#00u1', '--on', 'demo__count');
const page = await open(node);
await signIn(page, token);
const dialog = page.getByRole('dialog');

/** parts returns the hours that are left of each tool. */
async function parts() {
	const [grant] = (await api('GET', '/v1/access')).grants;
	return [grant, ...(grant.also ?? [])].map(({ on, expires }) => `${on} ${expires ? Math.round((Date.parse(expires) - Date.now()) / 3_600_000) : 'never'}`);
}

step('add two tools for different times');
await go(page, '#/access');
for (const [tool, duration] of [['echo', '1 hour'], ['add', '7 days']]) {
	await click(page, 'Create grant');
	await enter(dialog.getByLabel('Person or group', { exact: true }), 'user:corp#00u1');
	await enter(dialog.getByLabel('Servers and tools', { exact: true }), `demo__${tool}`);
	await dialog.getByText(duration, { exact: true }).click();
	await dialog.getByText(/This adds to an existing grant on .*count.* with no time limit/).waitFor();
	if (tool === 'add') await inspect(page, 'grant-part');
	await click(dialog, 'Create grant');
	await dialog.waitFor({ state: 'detached' });
}
assert.deepEqual(await parts(), ['tool/demo/count never', 'tool/demo/echo 1', 'tool/demo/add 168']);
await page.getByText('3 grants', { exact: true }).waitFor();
await inspect(page, 'grant-parts');

step('extend one part, in the form and with its command');
await choose(page, 'Zoë Diaz as user on echo of demo', 'Edit');
await dialog.getByText('8 hours', { exact: true }).click();
await dialog.getByText(/can use .*echo.* for 8 hours/).waitFor();
const command = await code(dialog);
await click(dialog, 'Save changes');
await dialog.waitFor({ state: 'detached' });
const extended = ['tool/demo/count never', 'tool/demo/echo 8', 'tool/demo/add 168'];
assert.deepEqual(await parts(), extended);
await shell(command);
assert.deepEqual(await parts(), extended);

step('revoke the first part');
await choose(page, 'Zoë Diaz as user on count of demo', 'Revoke');
await click(dialog, 'Revoke grant');
await page.getByText('2 grants', { exact: true }).waitFor();
assert.deepEqual(await parts(), extended.slice(1));

step('select tools in the portal');
const portal = await open(node);
await portal.goto(`${node.mcp}/connections/-/connect`);
await portal.locator('input[type=password]').fill((await mcpraft('token', 'create', 'laptop', '--role', 'user')).trim());
await portal.keyboard.press('Enter');
await portal.getByText('Choose tools').click();
await portal.getByText(/^Select from/).click();
await portal.getByLabel('demo__echo').check();
await portal.getByLabel('Other names and patterns').fill('demo__a*, crn');
await click(portal, 'Update the address');
await portal.getByText('The address below has only 2 tools.').waitFor();
await portal.getByText('Nothing that you can use matches crn.').waitFor();
assert.match(await portal.locator('li', { hasText: 'Other clients' }).locator('pre').innerText(), /\/mcp\/only\/demo__echo,demo__a\*,crn$/);
await inspect(portal, 'portal-selection');
await portal.getByLabel('Other names and patterns').fill('server/demo');
await click(portal, 'Update the address');
await portal.getByRole('alert').getByText('"server/demo" is neither').waitFor();
assert.equal(await portal.locator('pre').count(), 0);

await finish();
