// Tests the pickers: access is granted, checked and revoked by keyboard alone. PEOPLE holds the tokens of Carol and Dan.
// docs/images/console-grant.png is the screenshot grant-light.png of this test.
import assert from 'node:assert/strict';
import { api, callTool, choose, click, code, enter, finish, go, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { listen, markup, mcp, tool } from './servers.mjs';

const { token, nodes: [node] } = ready();
const [carol, dan] = process.env.PEOPLE.split(' ');
const pages = Array.from({ length: 12 }, (_, i) => tool(i ? `read_${i}` : 'erase'));
const origin = await listen((r) => mcp(r, { tools: r.path === '/wiki' ? pages : r.path === '/odd' ? [tool('find,payroll')] : [tool('pay'), tool('report')] }));
for (const name of ['wiki', 'payroll', 'odd']) await mcpraft('upstreams', 'add', name, `${origin}/${name}`);
const works = async (/** @type {string} */ user, /** @type {string} */ name) => /"text":"ok"/.test(await callTool(`${node.mcp}/mcp`, `Bearer ${user}`, name));
for (const user of [carol, dan]) assert.ok(!(await works(user, 'wiki__read_1')));
await mcpraft('tools', 'call', 'demo__add', 'a=1', 'b=2');
const grants = async () => (await api('GET', '/v1/access')).grants;

const page = await open(node);
await signIn(page, token);
const dialog = page.getByRole('dialog');
const { keyboard } = page;
const focused = (/** @type {import('playwright-core').Locator} */ target) => target.and(page.locator(':focus'));

/** tabTo presses Tab until target has the focus. @param {import('playwright-core').Locator} target @param {string} [key] */
async function tabTo(target, key = 'Tab') {
	await target.waitFor();
	for (let tabs = 0; !(await focused(target).count()); tabs++) {
		assert.ok(tabs < 40, `Tab does not reach ${target}`);
		await keyboard.press(key);
	}
}

/** press activates a button or a link. @param {'button' | 'link'} role @param {string} name @param {import('playwright-core').Locator} [within] */
const press = async (role, name, within = page.getByRole('main')) => (await tabTo(within.getByRole(role, { name, exact: true }).first()), await keyboard.press('Enter'));

/** pick types into a picker, and selects the first option. @param {string} label @param {string} text @param {RegExp} name of that option */
async function pick(label, text, name) {
	await tabTo(page.getByRole('combobox', { name: label }));
	await keyboard.type(text);
	await page.getByRole('option', { name, selected: true }).waitFor();
	await keyboard.press('Enter');
}

step('require a choice of servers');
await go(page, '#/access');
await press('button', 'Create grant');
await pick('Person or group', 'fin', /^finance Group at corp 1 known user/);
await keyboard.press('Enter'); // submits the form
await dialog.getByText('Select a server, a tool or “All servers”.').waitFor();
await focused(dialog.getByRole('combobox', { name: 'Servers and tools' })).waitFor();
await keyboard.press('ArrowDown');
await dialog.getByRole('option', { name: /^All servers/, selected: false }).waitFor();
await inspect(page, 'grant-options');
await keyboard.press('Escape'); // closes only the list
assert.deepEqual(await grants(), []);
assert.match(await code(dialog), /--on SERVER/, 'the command grants every server');

step('grant a server to a group for 8 hours');
await pick('Servers and tools', 'wi', /^wiki 12 tools/);
await tabTo(dialog.getByRole('radio', { name: 'No limit' }));
for (let i = 0; i < 4; i++) await keyboard.press('ArrowLeft');
await dialog.getByText('Finance can use 12 tools of wiki for 8 hours.').waitFor();
await inspect(page, 'grant');
await press('button', 'Create grant', dialog);
await page.getByRole('row', { name: /^finance Group at corp wiki user in [78] h/ }).waitFor();
assert.deepEqual([await works(carol, 'wiki__read_1'), await works(carol, 'payroll__pay'), await works(dan, 'wiki__read_1')], [true, false, false]);

step('check the access of a person');
await press('link', 'Check access');
await pick('Person, group or token', 'carol', /^Carol Diaz carol@example.org/);
await pick('Server or tool', 'wiki erase', /^erase wiki/);
await press('button', 'Check access');
await page.getByText(/^Allowed: .*Carol Diaz.* the group finance/).waitFor();
await inspect(page, 'check');

step('revoke the grant');
await tabTo(page.getByRole('link', { name: 'Grants' }), 'Shift+Tab');
await keyboard.press('Enter');
await press('button', 'Actions for finance as user');
await press('button', 'Revoke');
await dialog.getByRole('group', { name: 'Consequences' }).getByText('loses the role user').waitFor();
await press('button', 'Revoke grant', dialog);
await page.getByText('No grants yet').waitFor();
assert.ok(!(await works(carol, 'wiki__read_1')));

step('find a person, and grant tools from their page');
await keyboard.press('/');
await keyboard.type('diaz');
await page.getByRole('option', { name: /^Carol Diaz/, selected: true }).waitFor();
await inspect(page, 'search-people');
await keyboard.press('Enter');
await mcpraft('auth', 'roles', 'put', 'careful', '--on', '*', '--except', 'wiki__read_11');
await press('button', 'Grant access');
await pick('Servers and tools', 'wiki__read_1*', /As typed/);
await pick('Servers and tools', 'report', /^report payroll/);
await dialog.getByLabel('Role').selectOption('careful');
await dialog.getByText('Carol Diaz can use 2 tools of wiki and the tool report of payroll with no time limit.').waitFor();
await click(dialog, 'Create grant');
await page.getByRole('row', { name: /read_1\* of wiki.* careful Direct grant/ }).waitFor();
await inspect(page, 'user');

step('show the warnings before and after saving');
await go(page, '#/access');
await click(page, 'Create grant');
await enter(dialog.getByLabel('Person or group', { exact: true }), 'user:corp#carol');
await pick('Servers and tools', 'all s', /^All servers/);
await dialog.getByText('can use all servers').waitFor();
await dialog.getByText('No known user has the ID corp#carol').waitFor();
await inspect(page, 'grant-warning');
await click(dialog, 'Create grant');
await page.getByRole('dialog', { name: 'Grant created.' }).getByText('No known user has the ID corp#carol').waitFor();
await keyboard.press('Escape');
await focused(page.getByRole('button', { name: 'Create grant' })).waitFor();

step('retain every part of a rule in an edit');
const expires = new Date(Date.now() + 86_400_000).toISOString();
await api('POST', '/v1/access', { grants: [
	{ subject: `group:corp#${markup}`, role: 'user', on: ['prompt/wiki/a,b', 'resource/wiki/file:///*', 'server/gone', 'tool/*/get_*', 'tool/wiki/erase '], scopes: ['wiki.read'], expires },
	{ subject: 'issuer:corp', role: 'viewer', on: ['*'] },
	{ subject: 'email:corp#dan@example.org', role: 'user', on: ['payroll'], expires: new Date(Date.now() + 3000).toISOString() },
] });
const stored = await grants();
await page.reload();
for (const name of [`${markup} as user`, 'Everyone at corp as viewer', 'carol as user', 'Carol Diaz as careful']) {
	await choose(page, name, 'Edit');
	await click(dialog, 'Save changes');
	await dialog.waitFor({ state: 'detached' });
}
assert.deepEqual(await grants(), stored);

step('mark an expired grant, and replace it');
const expired = page.getByRole('row', { name: /^dan@example.org Expired/ });
await page.waitForFunction(() => (document.dispatchEvent(new Event('visibilitychange')), document.querySelector('tbody').textContent.includes('Expired')), null, { polling: 500 });
assert.doesNotMatch(await page.getByRole('table').innerText(), /https?:|#/);
await inspect(page, 'grants');
await click(page, 'Create grant');
await enter(dialog.getByLabel('Person or group', { exact: true }), 'dan@example.org');
await enter(dialog.getByLabel('Servers and tools', { exact: true }), 'wiki');
await click(dialog, 'Create grant');
await expired.waitFor({ state: 'detached' });
assert.deepEqual([await works(dan, 'wiki__read_1'), await works(dan, 'payroll__pay')], [true, false]);

step('select no other person for an address, and show no command that grants more');
await click(page, 'Create grant');
await pick('Person or group', 'an@example.org', /^an@example.org Address at corp/); // a part of Dan's address
await pick('Person or group', 'Dan@example.org', /^Dan Wu/);
await pick('Servers and tools', 'odd find', /^find,payroll odd/);
assert.match(await code(dialog), /^# /, 'the command grants the server payroll');
await click(dialog, 'Cancel');

step('create a token for a typed subject');
await go(page, '#/access/tokens');
await click(page, 'Create API token');
await dialog.getByLabel('Name', { exact: true }).fill('typed');
await enter(dialog.locator('[name=holder]'), 'user:corp#00u1');
await enter(dialog.getByLabel('Servers and tools', { exact: true }), 'wiki');
await click(dialog, 'Create API token');
await click(dialog, 'Done');
await page.getByRole('row', { name: /^typed Carol Diaz/ }).waitFor();

step('create a token for a person, and limit a group');
await click(page, 'Create API token');
await dialog.getByLabel('Name', { exact: true }).fill('laptop');
await pick('User', 'dan', /^Dan Wu/);
await pick('Servers and tools', 'pay', /^payroll/);
await inspect(page, 'token-form');
await click(dialog, 'Create API token');
await click(dialog, 'Done');
await page.getByRole('row', { name: /^laptop Dan Wu.* user on payroll/ }).waitFor();
await go(page, '#/limits');
await click(page, 'Create rate limit');
await dialog.getByLabel('Name', { exact: true }).fill('few');
await dialog.locator('[name=limit]').fill('5');
await pick('Servers and tools', 'all', /^All servers/);
await pick('People and groups', 'fin', /^finance/);
await pick('People and groups', 'eve@example.org', /As typed/);
await inspect(page, 'limit-form');
await click(dialog, 'Create rate limit');
await page.getByRole('dialog', { name: 'Rate limit few created.' }).getByText(/Warning:.*eve@example.org/).waitFor();
await keyboard.press('Escape');
await page.getByRole('row', { name: /^few .* finance \(group at corp\).* All servers/ }).waitFor();

step('offer a delegate only their servers, and no names');
await mcpraft('auth', 'roles', 'put', 'wiki-admin', '--permissions', 'access.show,access.change,roles.grant,upstreams.list,tools.list,tools.call,prompts.get,resources.read', '--on', 'role/user,upstream/wiki,server/wiki');
const delegate = await open(node);
await signIn(delegate, (await mcpraft('token', 'create', 'wiki-team', '--role', 'wiki-admin')).trim());
await go(delegate, '#/access');
await click(delegate, 'Create grant');
await delegate.getByLabel('Person or group', { exact: true }).fill('finance');
await delegate.getByText('Your roles lack users.read').waitFor();
await delegate.getByRole('option', { name: 'finance Group at corp As typed' }).click();
await delegate.getByLabel('Servers and tools', { exact: true }).click();
await delegate.getByRole('option', { name: /^wiki/ }).waitFor();
assert.doesNotMatch(await delegate.locator('body').innerText(), /payroll|Diaz/);
await delegate.getByRole('option', { name: /^wiki/ }).click();
await delegate.getByText('Finance can use 12 tools of wiki').waitFor();
assert.match(await code(delegate.getByRole('dialog')), /grant user 'group:corp#finance'\s+\\\s+--on server\/wiki$/);
await delegate.close();

step('return the focus after the second step of a dialog');
await go(page, '#/servers');
await press('button', 'Add server');
await press('button', 'Enter all settings', dialog);
await page.locator('#editor').waitFor();
await keyboard.press('Escape');
await focused(page.getByRole('button', { name: 'Add server' })).waitFor();

step('show recent calls instead of a plot without errors');
await go(page, '#/servers/demo');
await page.getByRole('table', { name: 'Recent calls' }).getByRole('row', { name: /^demo__add .* OK/ }).waitFor();
await page.getByText('No upstream errors or denials in the last 15 minutes.').waitFor();
await inspect(page, 'recent-calls');

await go(page, '#/users');
await page.getByRole('row', { name: /^Carol Diaz.*(Just now|Within the last hour)/ }).waitFor();
await inspect(page, 'users');
assert.equal(await page.evaluate(() => globalThis.broken), undefined, 'a page interpreted markup');

await finish();
