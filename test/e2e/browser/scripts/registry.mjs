// Adds a server from a registry, edits it, and follows its update notices.
import assert from 'node:assert/strict';
import { addServer, click, code, finish, go, inspect, mcpraft, open, ready, shell, signIn, step } from './harness.mjs';
import { listen, markup, mcp, tool } from './servers.mjs';

const remote = await listen((r) => (r.path === '/eu' && r.headers['x-key'] === 'planted' ? mcp(r, { tools: [tool('find')] }) : { status: 401 }));
let latest = '1.0.0';
const entry = (/** @type {string} */ version) => ({ server: {
	name: 'com.example/tracker', version, description: markup,
	remotes: [{
		type: 'streamable-http', url: `${remote}/{region}`, variables: { region: { choices: ['eu', 'us'] } },
		headers: [{ name: 'X-Key', description: markup, isRequired: true, isSecret: true }],
	}],
	packages: [{ registryType: 'npm', identifier: 'tracker-mcp', version }, { registryType: 'npm', identifier: markup, version }],
} });
const registry = await listen(({ path }) => ({ json: path === '/v0.1/servers' ? { servers: [entry(latest), {}] } : entry(path.split('/').pop().replace('latest', latest)) }));
await mcpraft('sources', 'put', 'official', '--url', registry);

const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');
const originOf = async (/** @type {string} */ name) => JSON.parse(await mcpraft('upstreams', 'show', name, '-o', 'json')).origin;

step('search');
await page.evaluate(() => (location.hash = '#/servers'));
await signIn(page, token);
await addServer(page, 'tracker');
await dialog.getByText('malformed entries').waitFor();
await inspect(page, 'registry-search');

step('a package shows its line, and a remote gets its inputs');
await click(dialog, /^Select com.example/);
await dialog.getByLabel('Variant').selectOption('2');
await dialog.getByText('npm:tracker-mcp@1.0.0').waitFor();
await dialog.getByLabel('Variant').selectOption('1');
await dialog.getByLabel('region').selectOption('eu');
await dialog.getByLabel('X-Key').fill('planted');
await click(dialog, 'Review');
await dialog.getByText(`${remote}/eu`).waitFor();
await inspect(page, 'registry-entry');
await shell(`${(await code(dialog)).replace('add tracker', 'add twin')} --input X-Key=planted --yes`);
await click(dialog, 'Add server');
await page.getByText('Healthy', { exact: true }).first().waitFor();

step('an edit retains the origin');
await click(page, 'Edit');
await dialog.getByLabel('Request timeout').fill('9s');
await click(dialog, 'Save changes');
await page.getByText('Server tracker saved.').waitFor();
assert.deepEqual(await originOf('tracker'), { ...(await originOf('twin')), inputs: { region: 'eu' } });

step('notices');
latest = '1.1.0';
await mcpraft('upstreams', 'outdated');
await go(page, '#/servers');
await page.getByText('Update available').first().waitFor();
await go(page, '#/servers/tracker');
await page.getByText('To review version 1.1.0').waitFor();
assert.equal(await page.evaluate(() => 'broken' in globalThis), false);
await finish();
