// Tests that the console displays the node's verdicts, impacts and states, and decides nothing again.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { api, callTool, choose, click, enter, finish, go, inspect, loaded, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { listen, mcp, tool } from './servers.mjs';

const { token, nodes: [node] } = ready();
const tools = [tool('search', 'search', { type: 'object', properties: { owner: { type: 'string' } } }), tool('refund'), tool('erase')];
const prompt = { name: 'brief', description: 'first' };
const url = await listen((request) => {
	const { id, method } = JSON.parse(request.body || '{}');
	const result = { initialize: { protocolVersion: '2025-11-25', capabilities: { tools: {}, prompts: {} }, serverInfo: { name: 'crm', version: '1' } }, 'prompts/list': { prompts: [prompt] } }[method];
	return result ? { json: { jsonrpc: '2.0', id, result } } : mcp(request, { tools });
});
const asCarol = (/** @type {string} */ name) => callTool(`${node.mcp}/mcp`, `Bearer ${process.env.CAROL}`, name);
await mcpraft('upstreams', 'add', 'crm', url, '--pin', 'changes');
await mcpraft('auth', 'grant', 'user', 'group:corp#finance', '--on', 'server/crm');
await api('PUT', '/v1/virtuals/desk', { items: [{ of: 'tool/crm/search' }] });
await api('PUT', '/v1/listings/sales', { server: 'crm', description: 'Deals' });
await api('PUT', '/v1/guardrails/no-refunds', { on: ['tool/crm/refund'], who: ['group:corp#finance'], action: 'block' });
assert.match(await asCarol('crm__refund'), /no-refunds/);

const page = await open(node);
const dialog = page.getByRole('dialog');
const says = (/** @type {string | RegExp} */ text) => page.getByText(text).first().waitFor();
await page.evaluate(() => (location.hash = '#/access/check'));
await signIn(page, token);

step('check the access of a group, and of a hidden tool');
const picker = (/** @type {string} */ label) => page.getByRole('combobox', { name: label });
await enter(picker('As a member of the group'), 'group:corp#interns');
await enter(picker('Server or tool'), 'crm__erase');
await click(page, 'Check access');
await says(/Denied:.*interns/);
await mcpraft('tools', 'hide', 'crm__erase');
await enter(picker('As a member of the group'), 'group:corp#finance');
await click(page, 'Check access');
await says(/Unavailable:.*hidden from all clients/);
await inspect(page, 'check-unavailable');

step('test guardrails for a group and for an unknown caller');
await go(page, '#/guardrails');
await page.getByLabel('Tool', { exact: true }).fill('crm__refund');
await page.getByLabel('Group of the caller').fill('finance');
await click(page, 'Run test');
await says('Blocked.');
await page.getByLabel('Group of the caller').fill('');
await page.getByText('Blocked.', { exact: true }).waitFor({ state: 'detached' });
await page.getByLabel(/^Caller/).fill('corp#nobody');
await click(page, 'Run test');
await says('No known user has the ID');
await says('A real call fails:');
await inspect(page, 'guardrail-test-denied');

step("list a user's tools");
await mcpraft('users', 'show', 'carol@example.org');
await go(page, '#/users/corp%2300u1');
for (const name of [/crm__search Available/, /crm__erase.*Hidden/, /crm__refund.*no-refunds.*Blocked/, /demo__echo.*Denied/]) await page.getByRole('row', { name }).waitFor();
await loaded(page);
await inspect(page, 'user-tools');

step('count the matches of a pattern');
await go(page, '#/tools');
await click(page, 'Hide tools');
await dialog.getByLabel('Pattern').fill('demo__ecko*');
await click(dialog, 'Hide tools');
await page.getByRole('dialog', { name: '0 tools hidden.' }).getByText('No listed tool matches').waitFor();
await inspect(page, 'hide-no-match');
await click(dialog, 'Close');

step('show each problem of a server, and one state');
await mcpraft('tools', 'override', 'crm__*', '--set', 'owner=acme', '--yes');
prompt.description = 'second';
await mcpraft('upstreams', 'refresh', 'crm');
await go(page, '#/servers');
await page.getByRole('row', { name: /^crm.*Degraded.*override withholds/ }).waitFor();
assert.match(await mcpraft('upstreams', 'ls'), /crm .*degraded/);
await inspect(page, 'servers-degraded');
await go(page, '#/overview');
for (const text of ['override withholds', 'needs review']) await page.getByRole('list', { name: 'Problems' }).getByText(text).waitFor();
await go(page, '#/tools');
await says('1 definition to review.');
await inspect(page, 'tools-review');
await go(page, '#/servers/crm?tab=prompts');
await page.getByRole('group').getByText('brief').first().waitFor();
await says('1 definition of this server is held');
await inspect(page, 'prompts-review');

step('name what depends on a server');
await go(page, '#/servers/crm?tab=access');
await page.getByRole('row', { name: /finance.*All tools; all prompts/ }).waitFor();
for (const action of ['Disable', 'Remove']) {
	await choose(page, 'crm', action);
	for (const text of ['Virtual server desk', 'Listing sales']) await dialog.getByText(text).waitFor();
	await inspect(page, `server-${action.toLowerCase()}`);
	await click(dialog, 'Cancel');
}

step('name both administrators of a server');
const second = (await mcpraft('token', 'create', 'second', '--role', 'admin')).trim();
await mcpraft('upstreams', 'set', 'crm', '--request-timeout', '1m');
await mcpraft('upstreams', 'set', 'crm', '--request-timeout', '2m', '--token', second);
await go(page, '#/servers/crm?tab=events');
for (const name of [/By .*second/, /By .*(admin|dev)/]) await says(name);

step('import two servers with similar names');
await go(page, '#/servers');
await click(page, 'Import');
await dialog.getByLabel('Client configuration').fill(JSON.stringify({ mcpServers: { 'customer-database-eu': { url }, 'customer-database-us': { url } } }));
await click(dialog, 'Import 2 servers');
await says('2 servers imported.');

step('follow a count of denials');
await callTool(`${node.mcp}/mcp`, 'Bearer mcpraft_forged', 'crm__search');
await go(page, '#/usage');
await page.getByRole('link', { name: '1 call', exact: true }).click();
await says(/^1 call\. /);

step('report what a backup proves, and a destination that is gone');
await go(page, '#/backups');
await click(page, 'Create backup');
await click(dialog, 'Create backup');
await says('Backup created.');
fs.renameSync(process.env.BACKUPS, `${process.env.BACKUPS}-moved`);
await page.reload();
await says('The restore points cannot be read');
await inspect(page, 'backups-unreadable');

await finish();
