// Adds a package from a registry entry and from a pasted line, and upgrades it.
import assert from 'node:assert/strict';
import path from 'node:path';
import { addServer, click, code, finish, go, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { listen } from './servers.mjs';

const entry = { server: { name: 'com.example/notes', version: '1.0.0', description: 'Takes notes.', packages: [{
	registryType: 'npm', identifier: 'notes-mcp', version: '1.0.0',
	environmentVariables: [{ name: 'API_KEY', isRequired: true, isSecret: true, description: 'The key of the notebook.' }], packageArguments: [{ name: '--token', isRequired: true }],
}] } };
await mcpraft('sources', 'put', 'official', '--url', await listen((r) => ({ json: r.path === '/v0.1/servers' ? { servers: [entry] } : entry })));

const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');
const trial = { timeout: 120_000 };

step('an entry gets its inputs, and shows the progress of its trial');
await page.evaluate(() => (location.hash = '#/servers'));
await signIn(page, token);
await addServer(page, 'notes');
await click(dialog, /^Select com.example/);
await dialog.getByLabel('API_KEY').fill('planted-1');
await dialog.getByLabel('token').fill('planted-2');
await click(dialog, 'Review');
await dialog.getByText('npm:notes-mcp@1.0.0').waitFor();
assert.doesNotMatch(await dialog.textContent(), /planted/);
await inspect(page, 'package-entry');
await click(dialog, 'Add server');
await dialog.getByText('A node is trying the server.').waitFor();
if (process.env.CONSOLE_PICTURES) await page.screenshot({ path: path.join(process.env.CONSOLE_PICTURES, 'package-progress.png') });
await page.getByText('Server notes added.').waitFor(trial);
await page.getByText('Healthy', { exact: true }).first().waitFor(trial);
assert.match(await mcpraft('tools', 'call', 'notes__report'), /--token planted-2 planted-1/);
await inspect(page, 'package-server');

step('a bad version shows its output, and a good version retains the secrets');
await click(page, 'Edit');
await dialog.getByLabel('Package').fill('npm:notes-mcp@2.0.0');
await click(dialog, 'Save changes');
await dialog.locator('[data-code=output]').waitFor(trial);
assert.match(await code(dialog, 'output'), /cannot find module zod/);
await inspect(page, 'package-failed');
await dialog.getByLabel('Package').fill('npm:notes-mcp@1.1.0');
await click(dialog, 'Save changes');
await page.getByText('Server notes saved.').waitFor(trial);
assert.match(await mcpraft('tools', 'call', 'notes__report'), /--token planted-2 planted-1/);

step('a line that no runner allows is rejected before its form, and stores nothing');
await go(page, '#/servers');
await addServer(page, 'API_KEY=planted-3 uvx other-mcp');
await dialog.getByText('runner allows pypi:other-mcp').waitFor();
assert.equal(await dialog.getByLabel('URL, command or name').count(), 1);
assert.doesNotMatch(await mcpraft('credentials', 'ls'), /env-other/);
await click(dialog, 'Cancel');

step('a damaged line is rejected, and another line asks for the variables that it refers to');
await addServer(page, 'npx -y notes-mcp --token “planted”');
await dialog.getByText('curly quotes around its value').waitFor();
await inspect(page, 'package-damaged');
await click(dialog, 'Cancel');
await addServer(page, '$ pnpm dlx notes-mcp "$DB_URL"');
await dialog.getByLabel('Value of variable 1').fill('planted-4');
await inspect(page, 'package-line');
await click(dialog, 'Add server');
await page.getByText('Server notes-2 added.').waitFor(trial);
await page.getByText('Healthy', { exact: true }).first().waitFor(trial);
assert.match(await mcpraft('tools', 'call', 'notes-2__report'), /planted-4/);
assert.doesNotMatch(await mcpraft('export'), /planted/);
assert.equal(await page.evaluate(() => 'broken' in globalThis), false);
await finish();
