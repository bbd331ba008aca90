// Checks that a dialog says what its change destroys, and shows a foreseeable rejection, before the confirmation.
import assert from 'node:assert/strict';
import { api, callTool, choose, click, finish, go, inspect, mcpraft, open, ready, shell, signIn, step } from './harness.mjs';
import { listen, mcp, tool } from './servers.mjs';

const { token, nodes: [node] } = ready();
const page = await open(node);
await signIn(page, token);
const dialog = page.getByRole('dialog');

/** says waits for a consequence in the dialog. @param {string | RegExp} text */
const says = (text) => dialog.getByRole('group', { name: 'Consequences' }).getByText(text).waitFor();

/** openRevert opens the plan that reverts the latest change with an action. @param {string} action */
async function openRevert(action) {
	await go(page, '#/audit');
	await page.reload();
	await page.getByRole('link', { name: 'Configuration changes' }).click();
	await click(page.locator('section.card').filter({ has: page.getByRole('link', { name: action, exact: true }) }).first(), 'Revert');
}

step('revert the startup events that enforce roles and audit calls');
await openRevert('access.change');
await says('The access mode becomes open');
await click(dialog, 'Cancel');
await openRevert('audit.put_settings');
await says('The audit log no longer records calls.');
await click(dialog, 'Cancel');

step('revert the creation of a token');
const bob = (await mcpraft('token', 'create', 'bob', '--for', 'bob', '--role', 'user')).trim();
await openRevert('tokens.create');
await says('Token bob is revoked: its clients lose access, and it cannot be restored.');
await inspect(page, 'consequences-revert');
await click(dialog, 'Cancel');

step('revert the creation of a server, which says the same as its removal');
const url = await listen((request) => mcp(request, { tools: [tool('read'), tool('write')] }));
await mcpraft('upstreams', 'add', 'wiki', url);
const lostTools = 'Clients lose access to server wiki and its 2 tools: wiki__read, wiki__write.';
await openRevert('upstreams.put');
await says(lostTools);
await click(dialog, 'Cancel');
await go(page, '#/servers');
await choose(page, 'wiki', 'Remove');
await says(lostTools);
await click(dialog, 'Cancel');

step("remove a server with users' files");
await mcpraft('upstreams', 'add', 'notes', '--command', 'notes', '--session-mode', 'per_principal');
assert.match(await callTool(`${node.mcp}/servers/notes/mcp`, `Bearer ${bob}`, 'save'), /saved/);
await page.reload();
await choose(page, 'notes', 'Remove');
await says(/has files that would be lost: token\/bob \(2\.0 KiB\)/);
await dialog.getByRole('alert').getByText('The cluster would reject this change.').waitFor();
assert.ok(await dialog.getByRole('button', { name: 'Remove server' }).isDisabled());
assert.equal(await dialog.getByLabel('to confirm').count(), 0);
await inspect(page, 'consequences-files');
await click(dialog, 'Cancel');
await assert.rejects(mcpraft('upstreams', 'rm', 'notes'), /token\/bob \(2\.0 KiB\)/);

step("rotate a person's API token");
await mcpraft('upstreams', 'add', 'desk', url, '--personal-key', 'X-Api-Key');
const headers = { Authorization: `Bearer ${bob}`, 'Content-Type': 'application/json' };
const connected = await fetch(`${node.admin}/v1/upstreams/desk/connection`, { method: 'POST', headers, body: JSON.stringify({ key: 'k3Jx9QpL2mZ8vB4n' }) });
assert.ok(connected.ok, await connected.text());
const accounts = async () => (await api('GET', '/v1/connections')).items.length;
await assert.rejects(mcpraft('upstreams', 'rm', 'desk'), /disconnects 1 account at desk[^]*--yes/);
await go(page, '#/access/tokens');
await choose(page, 'bob', 'Rotate');
await says('The user of token bob loses 1 connected account, which only a new sign-in restores: desk.');
await inspect(page, 'consequences-rotate');
assert.equal(await accounts(), 1);
await dialog.getByText('whoever gets the new secret can read them').waitFor();
await dialog.getByLabel('to confirm').fill('bob');
await click(dialog, 'Rotate and hand over');
await click(dialog, 'Done');
assert.equal(await accounts(), 0);

step('remove the source official');
await mcpraft('sources', 'put', 'official', '--url', url);
await go(page, '#/sources');
await choose(page, 'official', 'Remove');
await says('Searches and update checks go to the public registry');
await click(dialog, 'Cancel');

step('print the same in the CLI, which needs no confirmation in a script');
assert.match(await shell('mcpraft token revoke bob 2>&1'), /^warning: token bob is revoked/);

await finish();
