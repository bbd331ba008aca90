// Tests the settings that Add server proposes, and the Access tab of the new server.
import assert from 'node:assert/strict';
import { addServer, api, choose, click, code, enter, finish, go, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { listen, mcp, oauthServer, tool } from './servers.mjs';

const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');
const field = (/** @type {string} */ name, p = page) => p.locator(`dialog [name="${name}"]`);
const proposed = () => Promise.all(['name', 'url', 'auth'].map((name) => field(name).inputValue()));
const close = async () => (await page.keyboard.press('Escape'), await dialog.waitFor({ state: 'detached' }));
const origin = await listen((r) => {
	if (r.path === '/keyed' && r.headers.authorization !== 'Bearer planted') return { status: 401 };
	return r.path === '/' ? { status: 404 } : mcp(r, { name: 'CRM MCP Server', tools: [tool('find'), tool('erase')] });
});
await mcpraft('sources', 'put', 'official', '--url', await listen(() => assert.fail('the input reached a registry')));
await signIn(page, token);
await go(page, '#/servers');

step('find the path and the name');
await addServer(page, origin.replace('http://', ''));
await dialog.getByText('lists 2 tools').waitFor();
assert.deepEqual(await proposed(), ['crm', `${origin}/mcp`, 'none']);
assert.ok(await field('transport').isHidden());
await inspect(page, 'add-server-proposal');
await click(dialog, 'Add server');
await page.getByRole('heading', { name: 'crm', level: 1 }).waitFor();

step('avoid a name that is taken, and drop a result when the URL changes');
await go(page, '#/servers');
await addServer(page, `${origin}/mcp`);
await dialog.getByText('Server reachable.').waitFor();
assert.equal(await field('name').inputValue(), 'crm-2');
await field('url').fill(origin);
await dialog.getByText('Server reachable.').waitFor({ state: 'detached' });
await dialog.getByText('Advanced').click();
await field('transport').getByText('WebSocket').waitFor();
await close();

step('propose the authentication');
await addServer(page, `${origin}/keyed`);
await dialog.getByText('requires a valid credential').waitFor();
await inspect(page, 'add-server-key');
await field('secret').fill('Bearer planted');
await click(dialog, 'Test connection');
await dialog.getByText('lists 2 tools').waitFor();
await close();
await addServer(page, await oauthServer());
assert.equal(await field('auth').inputValue(), 'personal');
await close();

step('accept a configured command, but no program');
await addServer(page, 'local_files');
await field('command').waitFor();
assert.match(await code(dialog), /^mcpraft upstreams add local-files .*--command local_files/s);
await close();
await addServer(page, 'ftp://127.0.0.1/mcp');
await dialog.getByText('Must have a host and no spaces').waitFor();
await close();
await click(page, 'Add server');
await dialog.getByLabel('URL, command or name').fill('node /srv/server-memory.js --key planted');
await page.keyboard.press('Enter');
assert.equal(await code(dialog), 'mcpraft upstreams add memory -- node /srv/server-memory.js --key planted');
await inspect(page, 'add-server-program');
await close();

step('test only under a name that the role covers');
await mcpraft('auth', 'roles', 'put', 'team', '--permissions', 'upstreams.*', '--on', 'upstream/team-*');
const delegate = await open(node);
await signIn(delegate, (await mcpraft('token', 'create', 'team', '--role', 'team')).trim());
await addServer(delegate, `${origin}/mcp`);
await delegate.getByText('Cannot test the connection.').waitFor();
await field('name', delegate).fill('team-crm');
await delegate.getByText('Cannot test the connection.').waitFor({ state: 'detached' });
await delegate.close();

step('list the grants and tokens of one server');
const group = (/** @type {string} */ name) => `group:https://id.example#${name}`;
await api('PUT', '/v1/virtuals/support', { items: [{ of: 'tool/crm/find' }] });
await mcpraft('auth', 'roles', 'put', 'careful', '--permissions', 'tools.call', '--on', '*', '--except', 'crm__erase');
for (const [role, name, on] of [['user', 'sales', 'server/demo'], ['user', 'interns', 'crm__find'], ['user', 'support', 'server/support'], ['careful', 'staff', '*']]) await mcpraft('auth', 'grant', role, group(name), '--on', on);
await mcpraft('token', 'create', 'nightly');
await go(page, '#/servers/crm?tab=access');
const rows = page.getByRole('table', { name: 'Access' }).locator('tbody tr');
for (const hasText of [/interns.*Tools find/s, /support.*virtual server support/s, /staff.*Tools find(?!.*erase)/s, /nightly.*All tools; all prompts; all resources/s]) await rows.filter({ hasText }).waitFor();
assert.equal(await rows.count(), 4);
await page.getByText('Access mode: Enforce.').waitFor();
await inspect(page, 'server-access');

step('grant and revoke one server, and retain the rest of the grant');
const resources = async () => (await api('GET', '/v1/access')).grants.find((g) => g.subject === group('sales')).on.sort();
await click(page, 'Grant access');
await click(dialog, 'Create a grant instead'); // the cluster has no identity provider
await enter(dialog.getByLabel('Person or group', { exact: true }), group('sales'));
await dialog.getByText('This adds to an existing grant on demo').waitFor();
await click(dialog, 'Create grant');
await click(page.getByRole('dialog', { name: 'Grant created.' }), 'Close'); // the issuer is unknown
await rows.filter({ hasText: 'sales' }).waitFor();
assert.deepEqual(await resources(), ['server/crm', 'server/demo']);
await choose(page, 'sales as user', 'Revoke');
await click(dialog, 'Revoke grant');
await rows.filter({ hasText: 'sales' }).waitFor({ state: 'detached' });
assert.deepEqual(await resources(), ['server/demo']);
await go(page, '#/access');
await page.getByRole('table', { name: 'Grants' }).waitFor();

await finish();
