// Every page of the console in every state that it can be in: each must say which one that is, and what to do.
// Nodes are stopped for real; what a healthy node does not do on demand is done to its answers.
import assert from 'node:assert/strict';
import { ask, finish, go, judge, mcpraft, open, ready, roles, settled, shell, signIn, step } from './person.mjs';

const { token } = ready();
const { others: [here] } = await roles();
const rest = ready().nodes.filter((n) => n.id !== here.id);
const lists = {
	now: '#/now', servers: '#/servers', sessions: '#/sessions', cluster: '#/cluster', backups: '#/backups', audit: '#/audit', tokens: '#/access/tokens',
	rules: '#/access/rules', limits: '#/access/limits', credentials: '#/access/credentials', firewall: '#/access/firewall',
};
const pages = { ...lists, server: '#/servers/demo', tool: '#/servers/demo/add', node: `#/cluster/${here.id}` };
const data = /\/v1\/(?!me\b)|\/mcp$/; // all that pages ask but who is signed in

/** everywhere has each page shown and judged, once it says what it should. */
async function everywhere(page, state, says, of = pages) {
	step(state);
	for (const [name, hash] of Object.entries(of)) {
		await go(page, hash);
		await says(name).first().waitFor().catch((e) => assert.fail(`${name}, ${state}: ${e.message}`));
		if (state !== 'loading') await settled(page);
		assert.equal(await page.getByText('This page broke').count(), 0, `${name}, ${state}`);
		await judge(page, `${state}-${name}`);
	}
}

/** answered is a new page whose requests are dealt with by `how`. */
async function answered(how) {
	const page = await open(here);
	await page.route(data, how);
	await page.evaluate(() => (AbortSignal.timeout = () => new AbortController().signal)); // what loads for long is no node that hangs
	await signIn(page, token);
	return page;
}

const refusing = (status, error) => (route) => route.fulfill({ status, contentType: 'application/json', body: JSON.stringify({ error }) });

let page = await answered(() => {});
await everywhere(page, 'loading', () => page.getByText('Loading…'));
await page.close();

page = await answered(refusing(500, { code: 'internal', message: 'internal error', hint: "search the node's log for this request ID", request_id: 'a1b2c3' }));
await everywhere(page, 'error', () => page.getByRole('alert').filter({ hasText: /Internal error.*log for this request ID.*Try again.*a1b2c3/s }));
await page.unroute(data);
await go(page, '#/servers');
await page.getByRole('row', { name: /^demo/ }).waitFor();
await page.close();

page = await answered(async (route) => {
	const response = await route.fetch();
	await route.fulfill({ response, headers: { ...response.headers(), 'mcpraft-staleness': '40000' } });
});
await everywhere(page, 'behind', () => page.getByRole('alert').filter({ hasText: /has not heard from the leader for \d+ s.*as of.*Go on at/s }));
await page.unrouteAll({ behavior: 'ignoreErrors' });
await page.close();

page = await open(here);
await signIn(page, mcpraft('token', 'create', 'guest', '--role', 'metrics').trim());
await page.getByText('None of your roles').waitFor();
await judge(page, 'not-allowed-any');
shell(await page.locator('.command code').innerText()); // as it is advised
await page.getByRole('navigation', { name: 'Pages' }).waitFor();
await everywhere(page, 'viewer', (name) => (['audit', 'tool'].includes(name) ? page.getByText('You may not') : page.locator('main h1')));
await go(page, '#/servers');
await page.getByRole('row', { name: /^demo/ }).waitFor();
assert.equal(await page.locator('main').getByRole('button', { name: /…/ }).count(), 0, 'a viewer is offered changes');
mcpraft('auth', 'roles', 'put', 'sessions', '--may', 'sessions.list', '--on', '*');
mcpraft('token', 'roles', 'guest', '--role', 'sessions');
await page.getByText('You may not see this page').waitFor(); // without anybody doing anything
await everywhere(page, 'not-allowed', (name) => page.getByText(name === 'sessions' ? 'Nobody has a session' : 'You may not see this page'));

step('signed out');
await ask('DELETE', '/v1/tokens/guest');
await go(page, '#/sessions');
await page.getByText('You were signed out.').waitFor();
await judge(page, 'signed-out');
await signIn(page, token);
await page.getByRole('heading', { name: 'Sessions', level: 1 }).waitFor(); // where one was
await everywhere(page, 'well', () => page.locator('main h1'));

for (const node of rest) process.kill(node.pid, 'SIGSTOP');
try {
	await everywhere(page, 'no-leader', () => page.getByRole('alert').filter({ hasText: /No leader for.*changes must wait/s }));
	const late = await open(here);
	await signIn(late, token); // takes no leader
	await late.getByText(/No leader: changes are rejected/).waitFor();
	await late.close();
} finally {
	for (const node of rest) process.kill(node.pid, 'SIGCONT');
}
await go(page, '#/now');
await page.getByText('Cluster healthy.').waitFor();

step('a node that hangs');
const gone = page.getByRole('alert').filter({ hasText: /has not answered for.*Go on at/s });
process.kill(here.pid, 'SIGSTOP');
await gone.waitFor().finally(() => process.kill(here.pid, 'SIGCONT'));
await gone.waitFor({ state: 'detached' });
await page.getByText('Cluster healthy.').waitFor();

await ask('DELETE', '/v1/upstreams/demo');
const { cluster, ...empty } = lists; // it has a node at least
await everywhere(page, 'empty', () => page.locator('.empty'), { ...empty, audit: '#/audit/user/nobody-at-all' });

await go(page, '#/now');
await page.getByRole('table', { name: 'Nodes' }).waitFor();
const fresh = await open(here); // has seen no other page
await signIn(fresh, token);
await fresh.getByText('Cluster healthy.').waitFor();
process.kill(here.pid, 'SIGKILL');
await everywhere(page, 'gone', () => gone);
await go(fresh, '#/sessions');
await fresh.getByText('It comes from the node, too.').waitFor();
await judge(fresh, 'gone-unseen');

await finish();
