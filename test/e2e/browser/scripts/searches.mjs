// Tests that each search finds the text that its page shows.
import assert from 'node:assert/strict';
import { api, callTool, finish, go, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { listen, mcp, tool } from './servers.mjs';

const { token, nodes } = ready();
const page = await open(nodes[0]);
await signIn(page, token);
const zoe = (name) => callTool(`${nodes.at(-1).mcp}/mcp`, `Bearer ${process.env.USER_TOKEN}`, name); // another node has the events
const agent = (await mcpraft('token', 'create', 'nightly-report', '--role', 'user')).trim();
for (const name of ['crm', 'shop']) await mcpraft('upstreams', 'add', name, await listen((r) => mcp(r, { tools: [tool('refund'), tool('export')] })));
await mcpraft('auth', 'grant', 'user', 'issuer:corp');
await mcpraft('upstreams', 'set', 'crm', '--request-timeout', '3m');
await mcpraft('limits', 'put', 'closed', '--limit', '0', '--window', '1m', '--on', 'crm__export');
await zoe('crm__refund');
await zoe('shop__refund');
const [, requestID] = /request_id":"([^"]+)/.exec(await zoe('crm__export'));
await callTool(`${nodes[0].mcp}/mcp`, `Bearer ${agent}`, 'crm__refund');
while (!(await api('GET', '/v1/users?q=zoe')).items.length) await new Promise(setImmediate); // a node stores new users in batches

step('search the calls');
for (const [query, count] of [['q=refund', 3], ['q=crm', 3], ['q=zoe@', 3], ['q=MÜLL shop', 1], ['q=nightly', 1], ['q=rate limit closed', 1], ['q=refund&server=shop', 1], ['q=crm__refund&server=shop', 0], [`q=${requestID}`, 1]]) {
	await go(page, '#/servers');
	await go(page, `#/calls?${query}`);
	assert.equal(parseInt(await page.getByText(/^\d+ calls?\. /).innerText()), count, query);
}

step('match names only for a caller who is allowed to read them');
await mcpraft('auth', 'roles', 'put', 'reader', '--permissions', 'audit.read', '--on', '*');
const reader = (await mcpraft('token', 'create', 'reader', '--role', 'reader')).trim();
const found = async (text) => JSON.parse(await mcpraft('calls', 'ls', '--text', text, '--token', reader, '-o', 'json')).items.length;
assert.deepEqual([await found('müller'), await found('corp#00u1')], [0, 3]);

step('search the audit log');
const now = new Date();
for (const filter of ['text/request_timeout', 'text/3m0s', 'text/Zoë Müller', 'since/today', `since/${now.toLocaleDateString('sv')} 0:00`, `until/${now.toLocaleDateString('sv')}`]) {
	await go(page, '#/servers');
	await go(page, `#/audit/${filter}`);
	assert.ok(parseInt(await page.getByText(/^\d+ events?/).innerText()) > 0, filter);
}
await page.getByLabel('Since').fill('soon');
await page.locator('[name=since][aria-invalid=true]').waitFor();
await inspect(page, 'audit-invalid-time');

step('filter a list by any column');
await go(page, '#/limits?q=export');
await page.getByRole('row', { name: /^closed/ }).waitFor();

step('find tokens and IDs from any page');
const [event] = (await api('GET', '/v1/audit?changes=true&limit=1')).items;
for (const [text, kind, shown] of [['nightly', 'API token', 'nightly-report'], [requestID, 'Request', 'crm/export'], [event.id, 'Event', `Event ${event.id}`]]) {
	await page.keyboard.press('/');
	await page.getByRole('combobox', { name: 'Search' }).fill(text);
	const option = page.getByRole('option', { name: new RegExp(`${kind}$`) }).first();
	if (kind === 'Request') await option.waitFor().then(() => inspect(page, 'search-request'));
	await option.click();
	await page.getByRole('main').getByText(shown).first().waitFor();
}

await finish();
