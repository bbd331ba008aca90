// Tests the pickers and pages with a SCIM directory whose groups are named by externalId. PEOPLE holds the tokens of
// Carol, who is provisioned, and of Dan, who is not. Erin is provisioned, and never signs in.
import assert from 'node:assert/strict';
import { api, callTool, click, code, enter, finish, go, inspect, mcpraft, open, ready, signIn, step } from './harness.mjs';
import { markup } from './servers.mjs';

const { token, nodes: [node] } = ready();
const [carol, dan] = process.env.PEOPLE.split(' ');
const finance = '7c1e55d0-93b2-4f0e-a1c4-0d6f2b8e9a31';

/** scim sends a request as the identity provider. @param {string} method @param {string} route @param {string} schema @param {object} body */
async function scim(method, route, schema, body) {
	const response = await fetch(`${node.mcp}/scim/corp/v2/${route}`, {
		method, headers: { Authorization: `Bearer ${process.env.SCIM_TOKEN}`, 'Content-Type': 'application/scim+json' }, body: JSON.stringify({ schemas: [`urn:ietf:params:scim:${schema}`], ...body }),
	});
	const text = await response.text();
	assert.ok(response.ok, text);
	return text && JSON.parse(text).id;
}

const provision = (/** @type {string} */ externalId, /** @type {string} */ userName, /** @type {string} */ displayName) => scim('POST', 'Users', 'schemas:core:2.0:User', { externalId, userName, displayName, active: true });
const ids = [await provision('00u1', 'carol@example.org', 'Carol Diaz'), await provision('00u5', 'erin@example.org', 'Erin Fox'), await provision('00u6', 'odd@example.org', markup)];
for (const [displayName, externalId] of [['Finance', finance], [`${markup} and a name that is too long for one line`, 'g2']]) {
	await scim('POST', 'Groups', 'schemas:core:2.0:Group', { displayName, externalId, members: ids.map((value) => ({ value })) });
}
const works = async (/** @type {string} */ user) => !/"error"/.test(await callTool(`${node.mcp}/mcp`, `Bearer ${user}`, 'demo__add', { a: 1, b: 2 }));
assert.deepEqual([await works(carol), await works(dan)], [false, false]);

const page = await open(node);
await signIn(page, token);
const dialog = page.getByRole('dialog');

/** pick selects the first option of a picker. @param {string} label @param {string} text @param {RegExp} name of that option */
async function pick(label, text, name) {
	await page.getByRole('combobox', { name: label }).fill(text);
	await page.getByRole('option', { name, selected: true }).click();
}

step('grant access to a group by its display name');
await go(page, '#/access');
await click(page, 'Create grant');
await pick('Person or group', 'erin@example.org', /^Erin Fox erin@example.org, corp#00u5/);
await pick('Person or group', 'Finance', /^Finance Directory group at corp/);
await enter(dialog.getByLabel('Servers and tools', { exact: true }), 'demo');
await dialog.getByText(/^Finance can use \d+ tools of demo/).waitFor();
assert.ok((await code(dialog)).includes(`group:corp#${finance}`));
await inspect(page, 'directory-grant');
await click(dialog, 'Create grant');
await dialog.waitFor({ state: 'detached' });
await page.reload();
await page.getByRole('row', { name: /^Finance Directory group at corp demo/ }).waitFor();
assert.deepEqual([await works(carol), await works(dan)], [true, false]);

step('find a person who has never signed in');
await page.keyboard.press('/');
await page.keyboard.type('erin');
await page.getByRole('option', { name: /^Erin Fox/ }).click();
await page.getByRole('row', { name: /^demo user Group Finance/ }).waitFor();
await page.getByText('From the directory').waitFor();
await inspect(page, 'directory-user');
await page.getByRole('link', { name: 'Check a permission' }).click();
await enter(page.getByRole('combobox', { name: 'Server or tool' }), 'demo__add');
await click(page, 'Check access');
await page.getByText(/^Allowed: .*Erin Fox.* the group Finance/).waitFor();
await page.getByText('From the directory').waitFor();
await inspect(page, 'directory-check');

await pick('As a member of the group', 'too long', /Directory group at corp/);
await click(page, 'Check access');
await page.getByText('Assumed in this check').waitFor();
await page.getByText(/^Denied: /).waitFor();

step('show a deactivation');
await scim('PATCH', `Users/${ids[1]}`, 'api:messages:2.0:PatchOp', { Operations: [{ op: 'replace', path: 'active', value: false }] });
await click(page, 'Check access');
await page.getByText(/^Denied: the identity provider has deactivated Erin Fox/).waitFor();
await go(page, '#/users');
await page.getByRole('link', { name: 'Erin Fox' }).click();
await page.getByText(/^Deactivated by the identity provider/).waitFor();
assert.equal(await page.getByRole('button', { name: /Unblock|End sessions|Grant access/ }).count(), 0);
await inspect(page, 'directory-deactivated');

step('show the synchronization, and the users without a record');
await go(page, '#/users');
await page.getByText(/^SCIM from corp last synchronized/).waitFor();
await page.getByRole('row', { name: /^Dan Wu .* Unprovisioned/ }).waitFor();
await page.getByText('1 user with credentials matches no record').waitFor();
await inspect(page, 'directory-users');
await page.getByRole('link', { name: /^Dan Wu/ }).first().click();
await page.getByText('Not provisioned.').waitFor();
await page.getByText('From the latest token').waitFor();
await inspect(page, 'directory-unprovisioned');

step('show that groups are unknown');
await page.route(/\/v1\/users\/profile/, async (route) => {
	const response = await route.fetch();
	await route.fulfill({ response, json: { ...(await response.json()), groups: ['mcpraft:unknown-groups'], provisioning: undefined } });
});
await page.reload();
await page.getByText('The latest token does not list all groups.').waitFor();
assert.doesNotMatch(await page.getByRole('main').innerText(), /unknown-groups/);

step('show no names to a viewer');
await api('POST', '/v1/access', { grants: [{ subject: 'user:corp#00u5', role: 'viewer' }] });
await mcpraft('limits', 'put', 'few', '--limit', '5', '--window', '1m', '--for', `group:corp#${finance}`, '--for', 'user:corp#00u5');
const viewer = await open(node);
const responses = [];
viewer.on('response', (response) => response.url().includes('/v1/') && responses.push(response.text().catch(() => '')));
await signIn(viewer, (await mcpraft('token', 'create', 'watcher', '--role', 'viewer')).trim());
for (const hash of ['#/access', '#/limits']) {
	await go(viewer, hash);
	await viewer.getByRole('row', { name: finance }).waitFor();
}
assert.doesNotMatch((await Promise.all(responses)).join(), /Finance|Erin|Dan Wu|00u2/);
assert.equal(await page.evaluate(() => globalThis.broken), undefined, 'a page interpreted markup');

await finish();
