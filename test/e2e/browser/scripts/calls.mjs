// Tests the Calls page and the calls commands with real failures, and the counts that link to them.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { api, callTool, click, code, finish, go, inspect, mcpraft, open, ready, shell, signIn, step } from './harness.mjs';
import { listen, markup, mcp, tool } from './servers.mjs';

const { token, nodes } = ready();
const page = await open(nodes[0]);
const dialog = page.getByRole('dialog');
const details = page.getByRole('region', { name: 'Call', exact: true });
const rows = page.getByRole('table', { name: 'Calls' }).locator('tbody tr');
const agent = (await mcpraft('token', 'create', 'nightly-report')).trim();
const call = (name, args, capabilities) => callTool(`${nodes.at(-1).mcp}/mcp`, `Bearer ${agent}`, name, args, capabilities);
const listed = (/** @type {number} */ n) => page.getByText(new RegExp(`^${n} calls?\\. `)).waitFor();

step('create a guardrail from a preset');
await page.evaluate(() => (location.hash = '#/guardrails'));
await signIn(page, token);
await click(page, 'Create guardrail');
await click(dialog, 'Block card numbers');
await inspect(page, 'guardrail-preset');
await click(dialog, 'Create guardrail');
await page.getByRole('row', { name: /^block-cards/ }).waitFor();

step('make calls fail');
const crm = { tools: ['search', 'update_deal', 'export', 'refund'].map((name) => tool(name)), result: { isError: true, content: [{ type: 'text', text: markup }] } };
await api('PUT', '/v1/settings/audit', { calls: true, rules: [{ errors: 'text' }] });
await api('PUT', '/v1/guardrails/refunds', { on: ['tool/crm/refund'], action: 'approve' });
await mcpraft('limits', 'put', 'reports', '--limit', '0', '--window', '1m', '--on', 'tool/crm/export');
await mcpraft('upstreams', 'add', 'crm', await listen((r) => (r.body.includes('update_deal') ? { status: 500, json: { message: 'database pool exhausted' } } : mcp(r, crm))));
await call('demo__slow', { steps: 1, delay_ms: 1600 });
await call('demo__echo', { text: '4111 1111 1111 1111' });
await call('=1+1');
await call('crm__export');
await call('crm__refund', {}, { extensions: { 'io.modelcontextprotocol/tasks': {} } });
await call('crm__update_deal', { deal_id: 7, stage: 'won' });
const [, requestID] = /request_id":"([^"]+)/.exec(await call('crm__search'));
for (let i = 0; i < 9; i++) await callTool(`${nodes[0].mcp}/mcp`, '', 'crm__search');

step('see the same status everywhere');
await go(page, '#/servers');
await page.getByRole('row', { name: /crm.*Has errors/ }).getByRole('link', { name: '100%' }).waitFor();
assert.match(await mcpraft('upstreams', 'ls'), /crm .*has errors/);
await go(page, '#/overview');
await page.reload();
await page.getByRole('link', { name: /^crm has errors/ }).waitFor();
await page.getByRole('link', { name: /^1 call needs approval/ }).waitFor();
await page.getByRole('link', { name: 'Approvals 1 pending' }).waitFor();
await page.locator('.tile', { hasText: 'Upstream errors' }).getByRole('link', { name: '2' }).click();
await listed(2);
const { cluster } = await api('GET', '/v1/metrics');
assert.ok(cluster.reduce((sum, sample) => sum + 5 * (sample.upstream_error_rate ?? 0), 0) < 10, 'the plot counts requests without a token');
await go(page, '#/tasks');
await page.getByRole('link', { name: 'Needs approval' }).click();
await page.getByRole('region', { name: 'Request a-1' }).waitFor();
await go(page, '#/guardrails');
await page.getByRole('row', { name: /^block-cards/ }).getByRole('link', { name: '1' }).click();
await rows.getByText('Guardrail block-cards blocked the call').waitFor();

step('explain a call');
await go(page, '#/calls');
await listed(16);
await page.getByText('Problems', { exact: true }).click();
await listed(15);
await rows.getByText('The request had no valid token').first().click();
await details.getByRole('link', { name: 'nobody' }).waitFor();
await inspect(page, 'call-without-token');
await rows.getByText('crm responded with HTTP 500').click();
assert.equal(await code(details, 'message'), 'database pool exhausted');
assert.match(await shell(await code(details)), /may have run.*HTTP 500.*database pool exhausted/s);
await inspect(page, 'calls');
const failed = JSON.parse(await mcpraft('calls', 'ls', '--failed', '-o', 'json')).items;
for (const next of new Set(failed.map((event) => event.call.next_step))) await shell(next.split('run: ')[1]?.replace('NAME', 'new-client') ?? 'true');

step('export the calls');
const [file] = await Promise.all([page.waitForEvent('download'), click(page, 'Export CSV')]);
const withoutNames = (/** @type {string} */ csv) => csv.replace(/^((?:[^,]*,){3})[^,]*/gm, '$1');
const exported = fs.readFileSync(await file.path(), 'utf8');
assert.match(exported, /,'=1\+1,/);
assert.equal(withoutNames(exported), withoutNames(`\ufeff${await mcpraft('calls', 'ls', '--failed', '-o', 'csv')}`));

step('search by request ID, user and tool');
for (const [text, count] of Object.entries({ crm__export: 1, 'nightly-report': 6, [requestID]: 1 })) {
	await page.getByLabel('User, tool or request ID').fill(text);
	await listed(count);
}
await rows.getByText('The tool reported an error').click();
assert.equal(await code(details, 'message'), markup);
assert.match(await mcpraft('calls', 'show', requestID), /crm__search.*tool error/s);

step("hide the console's own reads in the audit log");
await go(page, '#/audit');
await page.getByRole('row', { name: /^guardrails\.put/ }).first().waitFor();
assert.equal(await page.getByRole('row', { name: /^audit\.read/ }).count(), 0);
await inspect(page, 'audit-default');
await page.getByLabel('Action', { exact: true }).fill('audit.read');
await page.getByRole('row', { name: /^audit\.read/ }).first().waitFor();
assert.equal(await page.evaluate(() => document.activeElement.getAttribute('name')), 'action');

await finish();
