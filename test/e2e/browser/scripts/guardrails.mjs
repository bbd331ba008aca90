// Tests guardrails, taints and approvals with real calls. The cluster needs the identity provider corp,
// and USER_TOKEN must be the MCP token of the user that the provider signs in.
import assert from 'node:assert/strict';
import { api, callTool, choose, click, code, enter, finish, go, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { markup } from './servers.mjs';

const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');
const request = (id, p = page) => p.getByRole('region', { name: `Request ${id}` });
const agent = (await mcpraft('token', 'create', 'agent')).trim();
const call = (name, args) => callTool(`${node.mcp}/mcp`, `Bearer ${agent}`, name, args);

/** queued waits until the queue lists a request. It triggers refreshes, because the interval is long. @param {string} id */
const queued = (id) => page.waitForFunction((id) => (document.dispatchEvent(new Event('visibilitychange')), !!document.querySelector(`.list [href$="/${id}"]`)), id, { polling: 300 });

step('create a guardrail, and test a sample');
await api('PUT', '/v1/guardrails/review', { on: ['demo__echo'], when: 'has(args.text)', action: 'approve', description: markup });
await api('PUT', '/v1/guardrails/outside', { on: ['demo__add'], taint: 'untrusted' });
await call('demo__add', { a: 1, b: 2 });
await page.evaluate(() => (location.hash = '#/guardrails'));
await signIn(page, token);
await click(page, 'Create guardrail');
await dialog.getByLabel('Name', { exact: true }).fill('mail');
await enter(dialog.getByLabel('Applies to', { exact: true }), 'server/demo');
await dialog.getByLabel('Check', { exact: true }).selectOption('detect');
await dialog.getByLabel('Email').check();
await dialog.getByLabel('Require approval').check();
await dialog.getByText('Only calls that match the check wait for approval.').waitFor();
await dialog.getByLabel('Decide within').fill('5m');
await inspect(page, 'guardrail-form');
await dialog.getByLabel('Redact').check(); // omits the approval options
await click(dialog, 'Create guardrail');
await page.getByRole('row', { name: /^mail demo Detect email Redact/ }).waitFor();
await page.getByLabel('Tool', { exact: true }).fill('demo__count');
await page.getByLabel('Sample result').fill('Write to ann@example.com');
await click(page, 'Run test');
assert.match(await code(page, 'result'), /Write to \[redacted:email\]/);
await inspect(page, 'guardrails');

step('make retries safe with a preset');
await click(page, 'Create guardrail');
await click(dialog, 'Make retries safe');
await enter(dialog.getByLabel('Applies to', { exact: true }), 'demo__count');
await dialog.getByLabel('Window').fill('5m');
await inspect(page, 'guardrail-once');
await click(dialog, 'Create guardrail');
await page.getByRole('row', { name: /^safe-retries .*Run once/ }).waitFor();
assert.match(await mcpraft('guardrails', 'show', 'safe-retries'), /5m/);

step('remove taints');
await choose(page, 'agent', 'Remove taints');
await click(dialog, 'Remove taints');
await page.getByText('No caller is tainted.').waitFor();

step('allow a held call');
const allowed = call('demo__echo', { text: `${markup}\u202e` });
await go(page, '#/approvals');
await page.getByRole('link', { name: /demo__echo a-1/ }).click();
assert.equal(await code(request('a-1'), 'arguments'), `{\n  "text": ${JSON.stringify(markup).slice(0, -1)}\\u202e"\n}`);
await click(page, 'Allow');
assert.match(await allowed, /globalThis\.broken/);
await request('a-1').getByText('Sent', { exact: true }).waitFor();

step('deny an identical call with a reason');
const denied = call('demo__echo', { text: `${markup}\u202e` });
await page.getByRole('link', { name: /demo__echo a-2/ }).click();
await page.getByText('An identical call was sent at').waitFor();
await inspect(page, 'approval'); // during the first call, this delay would make the second call a retry
const viewer = await open(node);
await viewer.evaluate(() => (location.hash = '#/approvals/a-2'));
await signIn(viewer, (await mcpraft('token', 'create', 'viewer', '--role', 'viewer')).trim());
await request('a-2', viewer).getByText('To see the arguments').waitFor();
assert.equal(await request('a-2', viewer).getByRole('button').count(), 0);
await viewer.close();
await page.getByLabel('Reason').fill('wrong customer');
await click(page, 'Deny');
assert.match(await denied, /wrong customer/);
await go(page, '#/audit/resource/tool%2Fdemo%2Fecho');
await page.getByRole('row', { name: /not approved/ }).getByRole('link').first().click();
await page.getByText('review: Require approval').waitFor();
await page.getByRole('link', { name: 'a-2' }).click();
await request('a-2').getByText('wrong customer').waitFor();

step('offer no self-approval');
const own = callTool(`${node.mcp}/mcp`, `Bearer ${token}`, 'demo__echo', { text: 'mine' });
own.catch(() => {}); // is still held when the test ends
await queued('a-3');
await go(page, '#/approvals/a-3');
await request('a-3').getByText('You cannot allow this call.').waitFor();
assert.equal(await request('a-3').getByRole('button', { name: 'Allow' }).count(), 0);
assert.equal(await page.evaluate(() => globalThis.broken), undefined, 'a page interpreted markup');

step('confirm a call without a role, after single sign-on');
await api('PUT', '/v1/guardrails/confirm', { on: ['demo__add'], action: 'approve', by: 'self' });
const ann = await open(node);
await ann.evaluate(() => (location.hash = '#/approvals/a-4'));
await mcpraft('auth', 'grant', 'user', 'issuer:corp');
const confirmed = callTool(`${node.mcp}/mcp`, `Bearer ${process.env.USER_TOKEN}`, 'demo__add', { a: 1, b: 2 });
await queued('a-4');
await ann.getByRole('link', { name: 'Sign in with corp' }).click();
await click(request('a-4', ann), 'Allow');
await request('a-4', ann).getByText('allowed the call').waitFor();
assert.match(await confirmed, /"sum":3/);

await finish();
