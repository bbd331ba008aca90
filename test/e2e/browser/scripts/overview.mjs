// Tests the Overview page, the sidebar and the names of clients.
import assert from 'node:assert/strict';
import { api, callTool, click, finish, go, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { listen, markup, mcp, tool } from './servers.mjs';

const { token, nodes } = ready();
const page = await open(nodes[0]);
const problems = page.getByRole('list', { name: 'Problems' });
const sidebar = page.getByRole('navigation', { name: 'Main' });
const tile = (/** @type {string} */ title) => page.locator('.tile', { hasText: title });
const agent = (await mcpraft('token', 'create', 'agent')).trim();
const call = (/** @type {string} */ name, i = 0, capabilities = {}) => callTool(`${nodes[i % nodes.length].mcp}/mcp`, `Bearer ${agent}`, name, {}, capabilities);

step('report no problems only for data that was read');
await signIn(page, token);
await problems.getByText('Checked the servers, approvals, and nodes').waitFor();
await page.getByText('No requests in the last 15 minutes.').waitFor();
assert.equal(await page.locator('.tile, .plot').count(), 0, 'a quiet installation shows zeros');
await inspect(page, 'overview-clear');
for (const [what, route] of Object.entries({ approvals: /\/v1\/approvals/, servers: /\/v1\/upstreams/, nodes: /\/v1\/cluster\/status/ })) {
	await page.route(route, (r) => r.fulfill({ status: 500, json: { error: { code: 'internal', message: 'internal error' } } }));
	await page.reload();
	await problems.getByText(`Cannot check ${what}.`).waitFor();
	assert.equal(await page.getByText('No open problems').count(), 0);
	await page.unroute(route);
}
await click(problems, 'Retry');
await problems.getByText('No open problems').waitFor();

step('name the pages and problems that a role hides');
await mcpraft('auth', 'roles', 'put', 'narrow', '--permissions', 'upstreams.list,limits.list', '--on', '*');
const narrow = await open(nodes[0]);
await signIn(narrow, (await mcpraft('token', 'create', 'narrow', '--role', 'narrow')).trim());
await narrow.getByText('Checked the servers that').waitFor();
await narrow.getByText('Not checked: approvals and nodes.').waitFor();
assert.deepEqual(await narrow.locator('.side > a.item').allInnerTexts(), ['Overview', 'Servers', 'Rate limits']);
await narrow.close();

step('keep every page reachable from at most 14 entries');
assert.ok((await sidebar.locator('a.item').count()) <= 14);
for (const [entry, tabs] of Object.entries({ Servers: { virtual: 'Virtual servers', listings: 'Listings', sources: 'Sources' }, Calls: { tasks: 'Tasks', sessions: 'Sessions' }, Guardrails: { limits: 'Rate limits' }, Cluster: { backups: 'Backups' } })) {
	for (const [name, title] of Object.entries(tabs)) {
		await sidebar.getByRole('link', { name: entry }).click();
		await page.getByRole('navigation', { name: 'Sections' }).getByRole('link', { name: title }).click();
		await page.getByRole('heading', { name: title, level: 1 }).waitFor();
		assert.equal(new URL(page.url()).hash, `#/${name}`);
		assert.equal(await sidebar.locator('[aria-current]').innerText(), entry);
		if (name === 'sources') await inspect(page, 'sources');
	}
}

step('show problems first on a phone');
let broken = false;
const origin = await listen((r) => (broken ? { status: 503 } : mcp(r, { tools: [tool('get')] })));
for (const name of ['billing', 'crm', 'wiki']) await mcpraft('upstreams', 'add', name, `${origin}/${name}`, '--health-interval', '1s');
broken = true;
await api('PUT', '/v1/guardrails/review', { on: ['demo__add'], action: 'approve' });
await call('demo__add', 0, { extensions: { 'io.modelcontextprotocol/tasks': {} } });
await page.setViewportSize({ width: 360, height: 640 });
await go(page, '#/overview');
for (const name of [/^1 call needs approval/, /^billing is failing/, /^crm is failing/, /^wiki is failing/]) await problems.getByRole('link', { name }).waitFor();
const box = await problems.boundingBox();
assert.ok(box.y + box.height <= 640, `the problems end at ${box.y + box.height}`);
await page.setViewportSize({ width: 1440, height: 900 });

step('show the same number in the tile, the plot and the list');
await mcpraft('upstreams', 'add', 'flaky', await listen((r) => (r.body.includes('tools/call') ? { status: 500 } : mcp(r, { tools: [tool('get')] }))));
await Promise.all(Array.from({ length: 11 }, (_, i) => call('flaky__get', i)));
for (const hash of ['#/overview?range=5m', '#/overview?range=1h', '#/servers/flaky']) {
	await go(page, hash);
	await tile('Upstream errors').getByRole('link', { name: '11' }).waitFor();
	await page.getByRole('img', { name: /Upstream errors: now 11, at most 11;/ }).waitFor();
	if (hash.endsWith('5m')) await inspect(page, 'overview-problems');
}
await page.getByRole('img', { name: /Requests: now 11, at most 11/ }).waitFor();
await tile('Upstream errors').getByRole('link', { name: '11' }).click();
await page.getByText(/^11 calls\. /).waitFor();
const { since, until } = Object.fromEntries(new URLSearchParams(page.url().split('?')[1]));
assert.equal(Math.round((Date.parse(until) - Date.parse(since)) / 60_000), 15, 'the list covers another period than the tile');

step('show the next step of the node on the page of a server');
await go(page, '#/servers/flaky');
await page.getByText('11 of the last 11 calls failed. flaky responded with HTTP 500.').waitFor();
await page.getByText('mcpraft calls ls --on server/flaky --failed').waitFor();
await inspect(page, 'server-problem');

step('show the name of a client, and its ID on request');
const id = 'dcr:f157a3b2c4d5e6f708192a3b';
await page.route(/\/v1\/(audit\?|approvals\/a-1)/, async (route) => { // a real name requires a sign-in through the gateway
	const json = await (await route.fetch()).json();
	for (const event of json.items ?? []) event.details.client = id;
	await route.fulfill({ json: { ...json, client_id: id, names: { [`client:${id}`]: `Editor ${markup} (${id})` } } });
});
await go(page, '#/calls');
await page.getByRole('table', { name: 'Calls' }).getByText(`Unverified: Editor ${markup}`, { exact: true }).first().waitFor();
assert.doesNotMatch(await page.getByRole('main').innerText(), /dcr:/);
await go(page, '#/approvals/a-1');
await page.getByText('unverified name').click();
await page.getByText(id).waitFor();
await inspect(page, 'client-name');
assert.equal(await page.evaluate(() => globalThis.broken), undefined, 'a page interpreted markup');
await page.unrouteAll({ behavior: 'ignoreErrors' });

await finish();
