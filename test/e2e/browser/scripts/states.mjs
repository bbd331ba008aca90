// Tests every page in every state. The test stops real nodes, and intercepts responses for the other states.
import assert from 'node:assert/strict';
import { api, code, finish, go, inspect, loaded, mcpraft, open, ready, roles, shell, signIn, step } from './harness.mjs';

const { token } = ready();
const { others: [here] } = await roles();
const rest = ready().nodes.filter((n) => n.id !== here.id);
const emptyLists = ['overview', 'servers', 'virtual', 'tools', 'sessions', 'access/grants', 'access/tokens', 'access/blocks', 'access/firewall', 'credentials', 'credentials/connections', 'limits', 'guardrails', 'approvals', 'tasks'];
const pages = [...emptyLists, 'audit', 'calls', 'access/roles', 'cluster', 'backups', 'settings', 'servers/demo', 'servers/demo?tab=access', 'servers/demo/add', 'approvals/a-1', `cluster/${here.id}`];
const dataRoutes = /\/v1\/(?!me\b|kinds\b)|\/mcp$/;

/** everywhere opens each page, waits for the state, and inspects the page. @param {import('./harness.mjs').Page} page @param {string} state @param {(name: string) => import('playwright-core').Locator} expected */
async function everywhere(page, state, expected, names = pages) {
	step(state);
	for (const name of names) {
		await go(page, `#/${name}`);
		await expected(name).first().waitFor().catch((e) => assert.fail(`${name}, ${state}: ${e.message}`));
		if (state !== 'loading') await loaded(page);
		await inspect(page, `${state}-${name.replace(/\W+/g, '-')}`);
	}
}

/** intercepted returns a new page whose data requests go to handle. @param {(route: import('playwright-core').Route) => unknown} handle */
async function intercepted(handle) {
	const page = await open(here);
	await page.route(dataRoutes, handle);
	await page.evaluate(() => (AbortSignal.timeout = () => new AbortController().signal)); // a slow response must not count as a node failure
	await signIn(page, token);
	return page;
}

const alert = (/** @type {RegExp} */ hasText) => page.getByRole('alert').filter({ hasText });
const healthy = () => page.getByRole('banner').getByText('Cluster healthy').waitFor();

let page = await intercepted(() => {});
await everywhere(page, 'loading', () => page.locator('.skeleton'));
await page.close();

page = await intercepted((route) => route.fulfill({ status: 500, json: { error: { code: 'internal', message: 'internal error', hint: "search the node's log for this request ID", request_id: 'a1b2c3' } } }));
await everywhere(page, 'error', () => alert(/Cannot load.*Internal error.*log for this request ID.*a1b2c3.*Retry/s));
await page.close();

page = await intercepted(async (route) => {
	const response = await route.fetch();
	await route.fulfill({ response, headers: { ...response.headers(), 'mcpraft-staleness': '40000' } });
});
await everywhere(page, 'stale', () => alert(/no contact with the leader for \d+ s.*Data is from.*Open this page on/s), ['overview', 'servers', 'cluster']);
await page.unrouteAll({ behavior: 'ignoreErrors' });
await page.close();

page = await open(here);
await signIn(page, (await mcpraft('token', 'create', 'guest', '--role', 'metrics')).trim());
await page.getByText('none of your roles').waitFor();
await inspect(page, 'no-role');
await shell(await code(page));
await page.getByRole('navigation', { name: 'Main' }).waitFor();
await everywhere(page, 'viewer', (name) => (['audit', 'calls'].includes(name) ? page.getByText('Permission required') : page.locator('main h1')));
for (const name of pages) {
	await go(page, `#/${name}`);
	await loaded(page);
	assert.deepEqual(await page.getByRole('main').getByRole('button', { name: /^(Add|Create|Edit|Change|Import|Grant|Hide|Clear cache|Transfer)/ }).allInnerTexts(), [], `${name} offers a viewer changes`);
}
await mcpraft('auth', 'roles', 'put', 'sessions', '--permissions', 'sessions.list', '--on', '*');
await mcpraft('token', 'roles', 'guest', '--role', 'sessions');
await page.getByText('Permission required').waitFor(); // without a reload
await everywhere(page, 'denied', () => page.getByText('Permission required'), ['overview', 'servers', 'access/roles', 'settings']);

step('signed out');
await api('DELETE', '/v1/tokens/guest');
await go(page, '#/sessions');
await page.getByText('You were signed out.').waitFor();
await inspect(page, 'signed-out');
await signIn(page, token);
await page.getByRole('heading', { name: 'Sessions', level: 1 }).waitFor();

step('no matches');
await go(page, '#/servers?q=wki');
await page.getByText('No servers match “wki”').waitFor();
await inspect(page, 'no-matches');
await page.getByRole('button', { name: 'Clear filter' }).click();
await page.getByRole('link', { name: 'demo', exact: true }).waitFor();

for (const node of rest) process.kill(node.pid, 'SIGSTOP');
try {
	await everywhere(page, 'no-leader', () => alert(/No leader for.*Changes are disabled until 2 of 3 voters/s));
	const late = await open(here);
	await signIn(late, token); // needs no leader
	await late.getByText('No leader for').waitFor();
	await late.close();
} finally {
	for (const node of rest) process.kill(node.pid, 'SIGCONT');
}
await go(page, '#/overview');
await healthy();

step('a node that hangs');
const unreachable = alert(/Cannot reach .*Open this page on/s);
process.kill(here.pid, 'SIGSTOP');
await unreachable.waitFor().finally(() => process.kill(here.pid, 'SIGCONT'));
await unreachable.waitFor({ state: 'detached' });
await healthy();

await api('DELETE', '/v1/upstreams/demo');
await everywhere(page, 'empty', () => page.locator('.empty'), emptyLists);

const fresh = await open(here); // has not downloaded the other pages
await signIn(fresh, token);
await fresh.getByText('No servers yet').waitFor();
process.kill(here.pid, 'SIGKILL');
await everywhere(page, 'unreachable', () => unreachable);
await go(fresh, '#/sessions');
await fresh.getByText('Cannot load this page').waitFor();
await inspect(fresh, 'unreachable-new-page');

await finish();
