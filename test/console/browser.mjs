// The console as a person uses it, in a real browser, while nodes of its cluster die. It is given the ready file of
// `mcpraft dev --nodes 3` and the program, and says what it does.
import assert from 'node:assert/strict';
import { ask, finish, go, judge, mcpraft, open, ready, roles, settled, shell, signIn, step } from './person.mjs';
import { hostile } from './hostile.mjs';

const { token, nodes } = ready();

step('sign in');
let page = await open(nodes[0]);
await judge(page, 'sign-in');
await page.getByLabel('API token').fill('mcpraft_nobody_AAAAAAAAAAAAAAAAAAAAAAAAAA');
await page.getByRole('button', { name: 'Sign in', exact: true }).click();
await page.getByRole('alert').waitFor();
await signIn(page, token);
await page.getByText('Cluster healthy.').waitFor();
await (await page.context().newCDPSession(page)).send('Network.clearBrowserCache');
await page.reload();
await page.locator('.plot canvas').first().waitFor(); // it is still signed in
const first = await page.evaluate(() => ({ ms: performance.now(), bytes: performance.getEntries().reduce((sum, e) => sum + (e.transferSize ?? 0), 0) }));
step(`the first page has ${Math.round(first.bytes / 1000)} KB, and a plot after ${Math.round(first.ms)} ms`);
assert.ok(first.bytes > 30_000 && first.bytes <= 120_000);

step('add a server');
const { others } = await roles();
await go(page, '#/servers');
const demo = await page.getByRole('row', { name: /^demo/ }).innerText();
await page.getByRole('button', { name: 'Add a server…' }).click();
await page.getByRole('textbox', { name: 'Name', exact: false }).first().fill('again');
await page.getByRole('textbox', { name: 'URL' }).fill(/https?:\S+/.exec(demo)[0]);
await page.getByRole('button', { name: 'Add', exact: true }).click();
await page.getByText(/again answers: 7 tools/).waitFor();
await page.getByRole('button', { name: 'Close' }).click();

step('try a tool that reports progress');
await go(page, '#/servers/again/slow');
await page.getByLabel('steps').fill('4');
await page.getByLabel('delay_ms').fill('400');
await page.getByRole('button', { name: 'Run' }).click();
await page.getByRole('progressbar', { name: 'Progress' }).waitFor();
await page.getByText(/[123] of 4|step [123]/).first().waitFor();
await page.getByRole('region', { name: 'Result' }).waitFor();
step(`trace ${await page.getByText('as the trace').locator('code').innerText()}`);
await judge(page, 'tool');

step('answer a tool that asks back');
await go(page, '#/servers/again/confirm');
await page.locator('form.schema input, form.schema textarea').first().fill('the last cake');
await page.getByRole('button', { name: 'Run' }).click();
await page.getByRole('region', { name: 'again asks' }).waitFor();
await judge(page, 'question');
for (const box of await page.getByRole('region', { name: 'again asks' }).getByRole('checkbox').all()) await box.check();
await page.getByRole('button', { name: 'Answer', exact: true }).click();
await page.getByRole('region', { name: 'Result' }).waitFor();

step('find the same numbers on the page, in top and on /metrics');
await go(page, '#/servers/again/add');
// locator.all does not wait, and the form appears only after the tool list has loaded.
await page.locator('form.schema input').nth(1).waitFor();
for (const field of await page.locator('form.schema input').all()) await field.fill('2');
for (let i = 0; i < 7; i++) await Promise.all([page.waitForResponse((r) => r.request().headers()['mcp-method'] === 'tools/call'), page.getByRole('button', { name: 'Run', exact: true }).click()]);
await go(page, '#/now');
await page.getByRole('table', { name: 'Tools' }).getByRole('row', { name: /^again__add 7 0 / }).waitFor();
assert.match(await page.getByRole('table', { name: 'Tools' }).getByRole('row').nth(1).innerText(), /^again__slow.* s$/s); // the slowest comes first
await page.getByRole('table', { name: 'Users' }).getByRole('link', { name: 'dev' }).click();
await page.getByRole('table', { name: 'Audit log' }).getByRole('row', { name: /tools\.call.*again.add/ }).first().waitFor(); // what that user did
assert.equal(JSON.parse(mcpraft('top', '--once', '-o', 'json')).tools.find((t) => t.name === 'again__add').calls, 7);
assert.match(await ask('GET', '/metrics'), /^mcp_server_operation_duration_seconds_count\{error_type="",gen_ai_tool_name="again__add",mcp_method_name="tools\/call"\} 7$/m);

step('see denials apart from errors and health');
mcpraft('limits', 'put', 'closed', '--limit', '0', '--window', '1m', '--on', 'again__echo');
for (let i = 0; i < 3; i++) assert.throws(() => mcpraft('tools', 'call', 'again__echo', 'text=x'));
mcpraft('limits', 'rm', 'closed');
await go(page, '#/now');
await page.getByRole('region', { name: 'Denials' }).getByText('3: a rate limit rejected the request').waitFor();
await page.getByRole('region', { name: 'Upstream errors' }).getByText(/^None in \d+ requests/).waitFor();
await page.getByText('Cluster healthy.').waitFor();
await judge(page, 'denials');
await page.getByRole('link', { name: 'View events' }).click();
await page.getByRole('row', { name: /again.echo.*denied: a rate limit rejected/ }).first().waitFor();
await go(page, '#/servers/again');
await page.getByRole('img', { name: /^Requests per second/ }).waitFor();
await page.getByText('one for each client session').waitFor();
await judge(page, 'traffic');

step('pick a moment to go back to');
await go(page, '#/backups');
await page.getByRole('button', { name: 'Label this moment…' }).click();
await page.getByLabel('Name to go back to').fill('before-noon');
await page.getByRole('dialog').getByText('mcpraft pitr label before-noon').waitFor();
await page.keyboard.press('Enter');
await page.getByRole('row', { name: /^before-noon/ }).waitFor();
await page.getByRole('combobox', { name: 'Label' }).selectOption('before-noon');
await page.getByText(/mcpraft pitr restore --to-label before-noon .* --dry-run/).waitFor();
await page.getByRole('table', { name: 'Changes' }).getByRole('row', { name: /put upstream.* dev / }).getByRole('button').last().click();
await page.getByText(/mcpraft pitr restore --to-index \d+ .* --dry-run/).waitFor();
await judge(page, 'moment');

step('sign in at an identity provider');
const ann = await open(others[1]);
await ann.getByRole('link', { name: 'Sign in with corp' }).click();
await ann.getByText('None of your roles').waitFor();
shell(await ann.locator('.command code').innerText()); // as it is advised
await ann.reload();
await ann.getByText('Cluster healthy.').waitFor();
assert.equal(await ann.getByRole('link', { name: 'Audit' }).count(), 0);
await ann.close();

step('look at every page');
const names = await page.getByRole('navigation', { name: 'Pages' }).getByRole('link').all();
for (const link of names) {
	const hash = await link.getAttribute('href');
	await go(page, hash);
	await settled(page);
	await judge(page, hash.slice(2));
}
await go(page, '#/servers/again');
await settled(page);
await judge(page, 'server');
await go(page, `#/cluster/${others[0].id}`);
await settled(page);
await judge(page, 'node');

step('look at a server that is no friend');
await ask('PUT', '/v1/upstreams/hostile', { transport: 'http', url: await hostile() });
await go(page, '#/servers/hostile');
await page.getByRole('link', { name: 'markup' }).waitFor();
await judge(page, 'hostile');
for (const tool of ['markup', 'loop', 'many']) {
	await go(page, `#/servers/hostile/${tool}`);
	await page.getByRole('button', { name: 'Run' }).click();
	await page.getByRole('region', { name: 'Result' }).waitFor();
	if (tool !== 'many') await judge(page, `hostile-${tool}`); // axe takes a minute for so many fields
}
assert.equal(await page.evaluate(() => globalThis.broken), undefined, 'a text of the server was obeyed');

step('call a tool by keyboard alone');
await page.keyboard.press('g');
await page.keyboard.press('s');
await page.getByRole('heading', { name: 'Servers', level: 1 }).waitFor();
await page.keyboard.press('/');
await page.keyboard.type('demo__echo');
await page.getByRole('option', { name: /demo__echo/ }).waitFor();
await page.keyboard.press('Enter');
await page.getByRole('button', { name: 'Run' }).waitFor();
for (let tabs = 0; !(await page.evaluate(() => document.activeElement.matches('form.schema :is(input, textarea)'))); tabs++) {
	assert.ok(tabs < 5, 'the form is far from where the focus was');
	await page.keyboard.press('Tab');
}
await page.keyboard.type('without a mouse');
await page.keyboard.press('Control+Enter');
await page.getByRole('region', { name: 'Result' }).getByText('without a mouse').first().waitFor();

step('kill the leader, and see it');
page = await open(others[0]);
await signIn(page, token);
await page.getByText('Cluster healthy.').waitFor();
const { leader } = await roles();
process.kill(leader.pid, 'SIGKILL');
await page.getByText(new RegExp(`${leader.id} is unreachable`)).first().waitFor();
await page.getByText(new RegExp(`led by (?!${leader.id})`)).waitFor();
await page.getByRole('img', { name: /^Messages per second.* leads since/ }).waitFor(); // the line in the plots
await page.getByText('Cluster healthy.').waitFor(); // it is started again

step('no leader: reading goes on');
for (const node of ready().nodes.filter((n) => n.id !== others[0].id)) process.kill(node.pid, 'SIGKILL');
await page.getByText(/No leader for/).waitFor();
await go(page, '#/servers');
assert.ok(await page.getByRole('button', { name: 'Add a server…' }).isDisabled(), 'what changes something is not disabled without a leader');
await page.getByRole('row', { name: /^demo/ }).waitFor(); // what the node has is shown
await page.getByText(/No leader for/).waitFor({ state: 'detached' });

step('go on at another node');
await go(page, '#/sessions');
process.kill(ready().nodes.find((n) => n.id === others[0].id).pid, 'SIGKILL');
const band = page.getByRole('alert').filter({ hasText: 'has not answered for' });
await band.waitFor();
await band.getByRole('link').first().click();
await signIn(page, token);
await page.getByRole('heading', { name: 'Sessions', level: 1 }).waitFor(); // where one was

step('be signed out when the token is revoked');
const made = await ask('POST', '/v1/tokens', { name: 'guest', admin: true });
const guest = await open({ admin: new URL(page.url()).origin });
await signIn(guest, made.token);
await ask('DELETE', '/v1/tokens/guest');
await guest.getByText('You were signed out.').waitFor();

await finish();
