// Tests a new user's path from an empty cluster to a working client, and then the console during failures.
import assert from 'node:assert/strict';
import { addServer, api, callTool, choose, click, code, finish, go, inspect, loaded, mcpraft, open, ready, roles, shell, signIn, step } from './harness.mjs';
import { hostileServer, listen, markup, mcp, oauthServer, tool } from './servers.mjs';

const { token, nodes } = ready();
const demoURL = (await api('GET', '/v1/upstreams/demo')).url;
await api('DELETE', '/v1/upstreams/demo');

step('sign in');
let page = await open(nodes[0]);
const dialog = page.getByRole('dialog');
const healthy = (p = page) => p.getByRole('banner').getByText('Cluster healthy');
const tile = (title) => page.locator('.tile').filter({ has: page.getByRole('heading', { name: title }) });
await page.getByLabel('API token').fill('mcpraft_nobody_AAAAAAAAAAAAAAAAAAAAAAAAAA');
await click(page, 'Sign in');
await page.getByRole('alert').waitFor();
await inspect(page, 'sign-in');
await signIn(page, token);
await healthy().waitFor();
await (await page.context().newCDPSession(page)).send('Network.clearBrowserCache');
await page.reload();
await page.getByText('No requests in the last 15 minutes.').waitFor();
const first = await page.evaluate(() => ({ ms: performance.now(), bytes: performance.getEntries().reduce((sum, e) => sum + (e.transferSize ?? 0), 0) }));
step(`the first page has ${Math.round(first.bytes / 1000)} KB, and its data after ${Math.round(first.ms)} ms`);
assert.ok(first.bytes > 30_000 && first.bytes <= 150_000);

step('add a server after a connection test');
await page.getByText('No servers yet').waitFor();
await addServer(page, `${await listen(() => ({ status: 404 }))}/mcp`);
await dialog.getByText('Connection failed.').waitFor();
await dialog.getByLabel('Name', { exact: true }).fill('demo');
await dialog.getByLabel('URL', { exact: true }).fill(demoURL);
await click(dialog, 'Test connection');
await dialog.getByText('lists 7 tools').waitFor();
await inspect(page, 'add-server');
await click(dialog, 'Add server');
await page.locator('.head').getByText('Healthy').waitFor();

step('run a tool that reports progress');
await page.getByRole('link', { name: 'slow', exact: true }).click();
await page.getByLabel('steps').fill('4');
await page.getByLabel('delay_ms').fill('400');
await click(page, 'Run');
await page.getByRole('progressbar', { name: 'Progress' }).waitFor();
await page.getByRole('region', { name: 'Result' }).waitFor();
step(`trace ${await page.getByText('Trace ID').locator('code').innerText()}`);
await inspect(page, 'tool');

step('add a server that requires OAuth');
await go(page, '#/servers');
await addServer(page, await oauthServer());
await dialog.getByText('It requires OAuth.').waitFor();
await dialog.getByLabel('Name', { exact: true }).fill('notes');
await dialog.getByLabel('Authentication').selectOption('OAuth, shared account');
await click(dialog, 'Add server');
const [providerTab] = await Promise.all([page.context().waitForEvent('page'), dialog.getByRole('link', { name: /^Sign in at/ }).click()]);
await page.getByText('Account connected to notes.').waitFor();
await providerTab.close();
await page.getByRole('link', { name: 'read_note' }).waitFor();

step('create a token, and connect a client with the copied configuration');
await go(page, '#/overview');
await click(page, 'Create API token');
await dialog.getByLabel('Name', { exact: true }).fill('laptop');
await dialog.getByRole('combobox', { name: 'Servers and tools' }).click();
await dialog.getByRole('option', { name: /^All servers/ }).click();
await click(dialog, 'Create API token');
await dialog.getByText('Cursor', { exact: true }).click();
await click(dialog, 'Copy configuration');
const client = JSON.parse(await page.evaluate(() => navigator.clipboard.readText())).mcpServers.mcpraft;
await inspect(page, 'new-token');
await click(dialog, 'Done');
const call = (name, args) => callTool(client.url, client.headers.Authorization, name, args);
assert.match(await call('notes__read_note'), /"text":"ok"/);
for (let i = 0; i < 7; i++) assert.match(await call('demo__add', { a: 1, b: 2 }), /"sum":3/);

step('show the same counts on the page and in top');
await page.getByRole('table', { name: 'Top tools' }).getByRole('row', { name: /^demo__add 7 0% 0 / }).waitFor();
assert.equal(JSON.parse(await mcpraft('top', '--once', '-o', 'json')).tools.find((t) => t.name === 'demo__add').calls, 7);
await page.getByRole('table', { name: 'Top users' }).getByRole('link', { name: 'laptop' }).click();
await page.getByRole('table', { name: 'Calls' }).getByRole('row', { name: /demo__add/ }).first().waitFor();

step('separate cluster health, upstream errors and denials');
let broken = false;
await mcpraft('upstreams', 'add', 'billing', await listen((r) => (broken ? { status: 500 } : mcp(r, { tools: [tool('refund')] }))), '--health-interval', '1s');
await mcpraft('limits', 'put', 'closed', '--limit', '0', '--window', '1m', '--on', 'demo__echo');
broken = true;
for (let i = 0; i < 3; i++) await assert.rejects(mcpraft('tools', 'call', 'demo__echo', 'text=x'));
for (let i = 0; i < 2; i++) await assert.rejects(mcpraft('tools', 'call', 'billing__refund'));
await go(page, '#/overview');
await page.getByRole('row', { name: 'Rate limit exceeded 3' }).waitFor();
await tile('Upstream errors').getByText('2 from billing').waitFor();
await page.getByRole('link', { name: /^billing (has errors|is failing)/ }).waitFor();
await tile('Denied by policy').getByRole('link', { name: '3', exact: true }).waitFor();
await healthy().waitFor();
await inspect(page, 'overview');
await page.getByRole('main').getByRole('link', { name: 'Audit log' }).click();
await page.getByRole('row', { name: /demo.echo.*Denied: rate limit exceeded/ }).first().waitFor();

step('respond to an elicitation');
await go(page, '#/servers/demo/confirm');
await page.locator('form.schema :is(input, textarea)').first().fill('the last cake');
await click(page, 'Run');
const request = page.getByRole('region', { name: 'Request from demo' });
await request.waitFor();
await inspect(page, 'elicitation');
for (const box of await request.getByRole('checkbox').all()) await box.check();
await click(request, 'Submit');
await page.getByRole('region', { name: 'Result' }).waitFor();

step('select a restore point');
await mcpraft('pitr', 'label', 'before-noon');
await go(page, '#/backups');
await page.getByRole('combobox', { name: 'Label' }).selectOption('before-noon');
await page.getByText(/mcpraft pitr restore --to-label before-noon .* --dry-run/).waitFor();
await page.getByRole('table', { name: 'Changes' }).getByRole('button').last().click();
await page.getByText(/mcpraft pitr restore --to-index \d+ .* --dry-run/).waitFor();
await inspect(page, 'backups');

step('sign in at an identity provider');
const { others } = await roles();
const ann = await open(others[1]);
await ann.getByRole('link', { name: 'Sign in with corp' }).click();
await ann.getByText('none of your roles').waitFor();
await shell(await code(ann));
await ann.reload();
await healthy(ann).waitFor();
assert.equal(await ann.getByRole('link', { name: 'Audit log' }).count(), 0);
await ann.close();

step('show a delegated administrator only their own objects');
await mcpraft('auth', 'roles', 'put', 'notes-admin', '--permissions', 'upstreams.*,tools.list', '--on', 'upstream/notes,server/notes');
const delegate = await open(others[0]);
await signIn(delegate, (await mcpraft('token', 'create', 'notes-team', '--role', 'notes-admin')).trim());
await go(delegate, '#/servers');
await delegate.getByRole('row', { name: /notes/ }).waitFor();
assert.deepEqual(await delegate.locator('tbody b').allInnerTexts(), ['notes']);
await go(delegate, '#/tools');
await delegate.getByRole('row', { name: /notes__read_note/ }).waitFor();
assert.equal(await delegate.locator('tbody tr').count(), 1);
await go(delegate, '#/servers/demo');
await delegate.getByRole('main').getByRole('alert').waitFor();
await go(delegate, '#/audit');
await delegate.getByText('Permission required').waitFor();
assert.equal(await delegate.getByRole('navigation', { name: 'Main' }).getByRole('link', { name: /Audit log|Cluster|Rate limits|Settings/ }).count(), 0);
await delegate.close();

step('withhold a tool that model providers reject');
const risky = [tool('get'), tool('either', 'either', { type: 'object', anyOf: [{ required: ['id'] }] })];
await mcpraft('upstreams', 'add', 'risky', `${await listen((request) => mcp(request, { tools: risky }))}/mcp`);
await go(page, '#/servers/risky?tab=tools');
await page.getByText('A top-level anyOf is rejected by Anthropic').waitFor();
await inspect(page, 'incompatible-tools');
await click(page, 'Withhold these tools');
await click(page.getByRole('dialog'), 'Withhold tools');
await page.getByTitle('Model providers reject its schema').waitFor();
await go(page, '#/servers');
await api('DELETE', '/v1/upstreams/risky');

step('show markup as text on every page');
await mcpraft('upstreams', 'add', 'hostile', await hostileServer(), '--meta', `note=${markup}`);
await api('PUT', '/v1/virtuals/support', { title: markup, instructions: markup, items: [{ of: 'tool/hostile/markup', description: markup }] });
await api('PUT', '/v1/limits/marked', { limit: 1, window: '1m', subjects: [`user:corp#${markup}`] });
await api('PUT', '/v1/credentials/marked', { kind: 'oauth', token_url: `https://id.example/${encodeURI(markup)}`, client_id: markup, secret: markup });
await api('PUT', '/v1/firewall', { default: 'allow', rules: [{ protocol: 'tcp', source: '192.0.2.1', action: 'deny', comment: markup }] });
await api('POST', '/v1/tokens', { name: 'marked', user: { issuer: 'mcpraft', subject: markup }, literal_user: true });
await api('POST', '/v1/access', {
	roles: [{ name: 'marked', permissions: ['tools.call'], resources: ['server/demo'], description: markup }],
	grants: [{ subject: `user:corp#${markup}`, role: 'marked' }], blocks: [{ subject: 'user:corp#eve', reason: markup }],
});
await fetch(client.url, { method: 'POST', headers: { ...client.headers, 'Content-Type': 'application/json', Accept: 'application/json, text/event-stream' },
	body: JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'initialize', params: { protocolVersion: '2025-11-25', capabilities: {}, clientInfo: { name: markup, version: '1' } } }) });
const withMarkup = ['tools', 'servers/hostile', 'servers/hostile?tab=settings', 'virtual', 'virtual/support', 'limits', 'limits/marked', 'access/roles', 'access/grants', 'access/tokens', 'access/blocks', 'access/firewall', 'sessions'];
const withoutMarkup = ['servers', 'servers/demo?tab=cache', 'servers/billing?tab=events', 'servers/notes?tab=connections', 'credentials', 'audit', 'cluster', `cluster/${others[0].id}`, 'settings'];
for (const name of [...withMarkup, ...withoutMarkup]) {
	await go(page, `#/${name}`);
	if (withMarkup.includes(name)) await page.getByRole('main').getByText(markup).first().waitFor();
	await loaded(page);
	await inspect(page, name.replace(/\W+/g, '-'));
}
for (const name of ['markup', 'loop', 'many']) {
	await go(page, `#/servers/hostile/${name}`);
	await click(page, 'Run');
	await page.getByRole('region', { name: 'Result' }).waitFor();
	if (name === 'markup') await inspect(page, 'hostile-tool');
}
assert.equal(await page.evaluate(() => globalThis.broken), undefined, 'a page interpreted markup');

step('follow the link of a server to a virtual server');
await go(page, '#/servers/support');
await page.getByRole('main').locator('h1, h2, [aria-current]').getByText('Preview', { exact: true }).first().waitFor();

step('close a dialog on Back');
await click(page, 'Edit');
await dialog.waitFor();
await page.goBack();
await dialog.waitFor({ state: 'detached' });

step('open a dialog before the previous one reports that it has closed');
await page.keyboard.press('?');
await dialog.waitFor();
await dialog.evaluate((closing) => new Promise((resolve) => {
	closing.addEventListener('close', () => requestAnimationFrame(resolve));
	closing.close();
	document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '/', bubbles: true }));
}));
assert.ok(await page.getByRole('combobox', { name: 'Search' }).isVisible(), 'the previous dialog closed the search');
await page.keyboard.press('Escape');
await dialog.waitFor({ state: 'detached' });

step('use only the keyboard');
await page.keyboard.press('g');
await page.keyboard.press('s');
await page.getByRole('button', { name: 'Actions for demo' }).focus();
await page.keyboard.press('Enter');
await page.getByRole('button', { name: 'Edit' }).waitFor();
await page.keyboard.press('ArrowDown');
await page.keyboard.press('Enter');
await dialog.getByText('Edit server demo').waitFor();
await page.keyboard.press('Escape');
await page.waitForFunction(() => document.activeElement.getAttribute('aria-label') === 'Actions for demo');
await page.keyboard.press('/');
await page.keyboard.type('demo__add');
await page.getByRole('option', { name: /demo__add/ }).waitFor();
await page.keyboard.press('Enter');
await page.locator('form.schema input').first().waitFor();
for (let tabs = 0; !(await page.evaluate(() => document.activeElement.matches('form.schema input'))); tabs++) {
	assert.ok(tabs < 8, 'the form is far from the focus');
	await page.keyboard.press('Tab');
}
for (const key of ['4', 'Tab', '5', 'Control+Enter']) await page.keyboard.press(key);
await page.getByRole('region', { name: 'Result' }).getByText('9').first().waitFor();

step('navigate on a phone');
await page.setViewportSize({ width: 390, height: 700 });
await click(page, 'Open navigation');
await page.getByRole('link', { name: 'Servers', exact: true }).click();
await choose(page, 'demo', 'Test connection');
await dialog.getByText('Server reachable.').waitFor();
await page.close();

step('kill the leader');
page = await open(others[0]);
await signIn(page, token);
await healthy().waitFor();
const { leader } = await roles();
process.kill(leader.pid, 'SIGKILL');
await page.getByText(`${leader.id} is unreachable`).first().waitFor();
await page.getByRole('banner').getByText('Cluster degraded').waitFor();
await page.getByRole('img', { name: /^Messages per minute.* became leader/ }).waitFor();
await healthy().waitFor(); // dev restarts the node

step('read without a leader');
for (const node of ready().nodes.filter((n) => n.id !== others[0].id)) process.kill(node.pid, 'SIGKILL');
await page.getByText('No leader for').waitFor();
await go(page, '#/servers');
assert.ok(await page.getByRole('button', { name: 'Add server' }).isDisabled(), 'changes are enabled without a leader');
await page.getByRole('link', { name: 'demo', exact: true }).waitFor();
await page.getByText('No leader for').waitFor({ state: 'detached' });

step('continue on another node');
process.kill(ready().nodes.find((n) => n.id === others[0].id).pid, 'SIGKILL');
const banner = page.getByRole('alert').filter({ hasText: `Cannot reach ${others[0].id}` });
await banner.waitFor();
await page.getByRole('link', { name: 'demo', exact: true }).waitFor(); // the data stays
await banner.getByRole('link').first().click();
await signIn(page, token);
await page.getByRole('heading', { name: 'Servers', level: 1 }).waitFor();

step('sign out a revoked token');
const guest = await open({ admin: new URL(page.url()).origin });
await signIn(guest, (await api('POST', '/v1/tokens', { name: 'guest', admin: true })).token);
await api('DELETE', '/v1/tokens/guest');
await guest.getByText('You were signed out.').waitFor();

await finish();
