// Tests the form of each kind. Saving it, running its command and applying its YAML must give the same configuration.
import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { api, choose, click, code, enter, finish, go, inspect, mcpraft, open, ready, roles, shell, signIn, step } from './harness.mjs';
import { oauthServer } from './servers.mjs';

process.env.SECRET = 'Bearer s3cret';
const { leader } = await roles();
const page = await open(leader);
await signIn(page, ready().token);
const dialog = page.getByRole('dialog');
const demoURL = (await api('GET', '/v1/upstreams/demo')).url;

const field = (path) => dialog.locator(`[name="${path}"]`);
const exported = async () => (await api('GET', '/v1/export')).documents;
const apply = (yaml, flags) => shell(`mcpraft apply -f - ${flags} <<'EOF'\n${yaml}\nEOF`);
const singletons = ['access', 'audit', 'firewall', 'sessions', 'hidden-tools'];

/** comparable rounds times to hours, because a command takes a duration instead. @param {object[]} documents */
const comparable = (documents) => JSON.parse(JSON.stringify(documents), (key, value) => (['expires', 'until'].includes(key) ? Math.round((Date.parse(value) - Date.now()) / 3_600_000) : value));

/** fill sets fields by path. A function runs other steps. @param {Record<string, string | (() => Promise<unknown>)>} values */
async function fill(values) {
	for (const [path, value] of Object.entries(values)) {
		if (typeof value === 'function') await value();
		else if (await field(path).evaluate((e) => e.matches('select'))) await field(path).selectOption(value);
		else if (await field(path).evaluate((e) => e.matches('.picker input'))) await enter(field(path), ...value.split('\n').filter(Boolean));
		else if (await field(path).evaluate((e) => e.matches('fieldset'))) await field(path).getByText(value).first().click();
		else await field(path).fill(value);
	}
}

/**
 * check fills a form. It runs the command, undoes it, and saves the form. Then the YAML must describe the result.
 * @param {string} title
 * @param {{hash: string, open: () => Promise<unknown>, values: Parameters<typeof fill>[0], undo: string, want: RegExp, yaml?: boolean}} test undo is a shell command; want matches the export afterward
 */
async function check(title, test) {
	step(title);
	const start = async () => (await go(page, test.hash), await test.open(), await fill(test.values));
	const before = await exported();
	assert.doesNotMatch(JSON.stringify(before), test.want);
	await start();
	const command = await code(dialog);
	await page.keyboard.press('Escape');
	await shell(command);
	const byCommand = await exported();
	await shell(test.undo);
	assert.deepEqual(comparable(await exported()), comparable(before), 'undo is incomplete');
	await start();
	const yaml = test.yaml !== false && (await code(dialog, 'YAML'));
	assert.doesNotMatch(command + yaml, /s3cret/);
	await dialog.locator('.btn.primary').click();
	await page.locator('#editor').waitFor({ state: 'detached' });
	await page.keyboard.press('Escape'); // a new token or a login opens another dialog
	const byForm = await exported();
	assert.match(JSON.stringify(byForm), test.want);
	assert.deepEqual(comparable(byForm), comparable(byCommand), command);
	if (yaml) assert.deepEqual(JSON.parse(await apply(yaml, '--dry-run -o json')).changes.filter((c) => c.action !== 'adopt' || !singletons.includes(c.kind)), [], yaml);
}

const button = (name) => () => click(page, name);
const inDialog = (name) => () => click(dialog, name);
const menu = (object, action = 'Edit') => () => choose(page, object, action);
const allSettings = async () => (await click(page, 'Add server'), await click(dialog, 'Enter all settings'));
const toggle = (label) => () => dialog.getByLabel(label).first().click();
const allServers = (path) => async () => (await field(path).click(), await dialog.getByRole('option', { name: /^(All servers|Everything in the role)/ }).click());
const advanced = () => dialog.getByText('Advanced').click();

const headerValue = process.env.SECRET;
process.env.SECRET = String(generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' })).trim();
await check('create a credential with a private key', {
	hash: '#/credentials', open: button('Create credential'), undo: 'mcpraft credentials rm signed', want: /private_key_jwt/,
	values: { name: 'signed', kind: 'OAuth client credentials', token_url: 'https://id.example/token', client_id: 'gateway', auth_method: 'private_key_jwt', issuer: 'https://id.example', secret: process.env.SECRET },
});
await shell('mcpraft credentials rm signed');
process.env.SECRET = headerValue;
await check('create a credential', {
	hash: '#/credentials', open: button('Create credential'), values: { name: 'key', header: 'X-Api-Key', secret: process.env.SECRET }, undo: 'mcpraft credentials rm key', want: /X-Api-Key/,
});
await check('edit a credential', {
	hash: '#/credentials', open: menu('key', 'Edit or rotate'), values: { header: 'X-Key', secret: process.env.SECRET }, want: /"X-Key"/,
	undo: 'printenv SECRET | mcpraft credentials add key --header X-Api-Key --value-file - --if-revision $(mcpraft credentials show key -o json | sed -n \'s/.*"revision": *\\([0-9]*\\).*/\\1/p\')',
});
await check('add a server', {
	hash: '#/servers', open: allSettings, undo: 'mcpraft upstreams rm crm', want: /header-crm.*it's/,
	values: {
		name: 'crm', url: demoURL, auth: 'API key or header', header: 'X-Token', secret: process.env.SECRET, pin: 'changes', request_timeout: '45s', advanced, 'health_check.threshold': '5', 'pool.size': '8',
		metadata: "team=it's $HOME\nyes=no", rule: inDialog('Add cache rule'), 'cache.0.what': 'Tool', 'cache.0.name': 'add', 'cache.0.ttl': '5m', share: toggle('Treat as read-only'),
	},
});
await check('edit a server', {
	hash: '#/servers/crm', open: button('Edit'), values: { request_timeout: '', advanced, session_mode: 'Per call', metadata: 'yes=maybe', 'cache.0.ttl': '1h' }, want: /maybe/,
	undo: `mcpraft upstreams set crm --request-timeout 45s --unset session-mode --meta yes=no --meta "team=it's \\$HOME" && mcpraft upstreams cache crm --tool add --ttl 5m --allow-mutating`,
});
await check('switch a server to a stored credential', {
	hash: '#/servers/crm', open: button('Edit'), values: { auth: 'Stored credential', credential: 'key' }, want: /"credential":"key"/, undo: 'mcpraft upstreams set crm --header "X-Token: $SECRET"',
});
const addWithHeaders = `mcpraft upstreams add code ${demoURL} --header "X-Token: $SECRET" --header 'X-Readonly: true'`;
await shell(addWithHeaders);
await check('keep the headers of a server that gets another credential', {
	hash: '#/servers/code', open: button('Edit'), values: { auth: 'Stored credential', credential: 'key' }, want: /"header":"X-Readonly"/, undo: `mcpraft upstreams rm code && ${addWithHeaders}`,
	yaml: false, // a document cannot refer to a stored value
});
await shell('mcpraft upstreams rm code');
await check('add a server with OAuth', {
	hash: '#/servers', open: allSettings, values: { name: 'notes', url: await oauthServer(), auth: 'OAuth, per user', scopes: 'read' }, undo: 'mcpraft upstreams rm notes', want: /login-notes/,
});
await check('edit a server with OAuth', {
	hash: '#/servers/notes', open: button('Edit'), values: { scopes: 'read\nwrite' }, undo: 'mcpraft upstreams set notes --scope read', want: /"write"/,
});
await check('create a virtual server', {
	hash: '#/virtual', open: button('Create virtual server'), undo: 'mcpraft virtual rm support', want: /First line/,
	values: { name: 'support', title: 'First line: "help"', instructions: 'one\nEOF\n$two', 'items.0.of': 'demo__add', 'items.0.as': 'sum', add: inDialog('Add item'), 'items.1.of': 'tool/crm/*' },
});
await check('edit a virtual server', { hash: '#/virtual', open: menu('support'), values: { title: 'true' }, want: /"title":"true"/, undo: 'mcpraft virtual show support -o yaml | sed "s/^title:.*/title: \'First line: \\"help\\"\'/" | mcpraft virtual put -' });
await check('create a role', {
	hash: '#/access/roles', open: button('Create role'), undo: 'mcpraft auth roles rm sales', want: /Sales team/,
	values: { name: 'sales', description: 'Sales team', resources: 'server/crm\n!crm__slow', when: 'args.a <= 500' },
});
await check('edit a role', {
	hash: '#/access/roles', open: menu('sales'), values: { description: '', permissions: 'tools.call', resources: 'server/crm', when: '' }, want: /"permissions":\["tools.call"\]/,
	undo: "mcpraft auth roles put sales --description 'Sales team' --permissions tools.call,prompts.get,resources.read --on server/crm --except crm__slow --when 'args.a <= 500'",
});
const subject = "user:https://id.example#O'Neil";
await check('create a grant', {
	hash: '#/access/grants', open: () => click(page, 'Create grant').then(() => click(dialog, 'Create a grant instead')), undo: `mcpraft auth revoke sales "${subject}"`, want: /O'Neil/,
	values: { subject, role: 'sales', on: 'crm__add\ncrm__echo', advanced, scopes: 'crm.write', custom: () => dialog.getByText('Custom').click(), expires: new Date(Date.now() + 48 * 3_600_000).toLocaleString('sv').replace(' ', 'T').replace(/:\d\d$/, ':30') },
});
await check('edit a grant', {
	hash: '#/access/grants', open: menu("O'Neil as sales"), values: { on: 'crm__add', advanced, scopes: '' }, want: /"on":\["tool\/crm\/add"\]/,
	undo: `mcpraft auth revoke sales "${subject}" && mcpraft auth grant sales "${subject}" --on crm__add,crm__echo --scope crm.write --for 48h`,
});
await check('create a block', { hash: '#/access/blocks', open: button('Create block'), values: { subject, reason: 'lost laptop' }, undo: `mcpraft auth unblock "${subject}"`, want: /lost laptop/ });
await check('edit a block', { hash: '#/access/blocks', open: menu("O'Neil"), values: { reason: 'left' }, undo: `mcpraft auth block "${subject}" --reason 'lost laptop'`, want: /"left"/ });
await check('create a token', {
	hash: '#/access/tokens', open: button('Create API token'), undo: 'mcpraft token revoke agent', want: /Ann Example/, yaml: false,
	values: { name: 'agent', ttl: '30 days', holder: 'Ann Example', 'roles.0.on': 'server/crm\ndemo__add', advanced, scopes: 'crm.write' },
});
await check('edit a token', {
	hash: '#/access/tokens', open: menu('agent', 'Edit roles'), values: { 'roles.0.role': 'sales', all: allServers('roles.0.on') }, undo: 'mcpraft token roles agent --role user@server/crm,demo__add', want: /"roles":\[\{"role":"sales"/,
});
await check('create a rate limit', {
	hash: '#/limits', open: button('Create rate limit'), undo: 'mcpraft limits rm few', want: /"burst":2.*"wait":"20s"/,
	values: { name: 'few', limit: '5', window: '10s', tool: toggle('Tool'), resources: 'server/crm', subjects: subject, burst: '2', wait: '20s', when_unsure: 'Reject' },
});
await check('edit a rate limit', {
	hash: '#/limits/few', open: button('Edit'), values: { limit: '0', burst: '', wait: '', user: toggle('User'), tool: toggle('Tool') }, want: /"limit":0/, undo: 'mcpraft limits put few --limit 5 --burst 2 --wait 20s --per user,tool',
});
await check('create a guardrail', {
	hash: '#/guardrails', open: button('Create guardrail'), undo: 'mcpraft guardrails rm size', want: /64KiB/,
	values: { name: 'size', on: 'server/crm', when: 'args.a > 500', check: 'size', max_size: '64KiB', action: 'Truncate' },
});
await check('edit a guardrail', {
	hash: '#/guardrails', open: menu('size'), values: { check: 'none', action: 'Require approval', approvals: '2' }, want: /"approvals":2/,
	undo: `echo '{kind: guardrail, name: size, spec: {on: [server/crm], when: args.a > 500, max_size: 64KiB, action: truncate}}' | mcpraft guardrails put -f -`,
});
await check('edit the firewall', {
	hash: '#/access/firewall', open: button('Edit firewall'), undo: "echo 'default: allow' | mcpraft firewall put -", want: /8000-8100/,
	values: { add: inDialog('Add rule'), 'rules.0.protocol': 'TCP', 'rules.0.source': '192.0.2.0/24', 'rules.0.port': '8000-8100', 'rules.0.action': 'Deny' },
});
await shell("echo '[]' | mcpraft audit settings --rules -"); // dev starts with a rule that records errors
await check('edit the audit settings', {
	hash: '#/settings', open: button('Edit audit settings'), undo: "echo '[]' | mcpraft audit settings --rules - --max-age 90d", want: /hashed/,
	values: { keep_for: '30d', add: inDialog('Add rule'), 'rules.0.on': 'tool/crm/*', 'rules.0.arguments': 'Hashed' },
});
await check('edit the session settings', { hash: '#/settings', open: button('Edit session settings'), values: { ttl: '2h', backend: 'Memory' }, undo: 'mcpraft sessions settings set --ttl 30m --backend replicated', want: /"backend":"memory"/ });
await check('change the access mode', { hash: '#/access', open: button('Change mode'), values: { mode: 'Observe', max_staleness: '1m' }, undo: 'mcpraft auth mode enforce --max-staleness 0s', want: /observe/ });

step('retain the input after a failed save');
await go(page, '#/limits');
await click(page, 'Create rate limit');
await fill({ name: 'few', limit: 'many', all: allServers('resources') });
await click(dialog, 'Create rate limit');
await dialog.getByText('Must be a whole number.').waitFor();
await fill({ limit: '1', window: '90d' });
await click(dialog, 'Create rate limit');
await page.waitForFunction(() => document.activeElement.matches('[name=window][aria-invalid=true]'));
await inspect(page, 'failed-save');
await fill({ window: '1m' });
await click(dialog, 'Create rate limit');
await dialog.getByText('This name is in use.').waitFor();
await page.keyboard.press('Escape');

step('never replace an object without having shown it');
for (const [hash, name, change] of [['#/limits', 'few', 'limits put few --limit 77'], ['#/access/roles', 'sales', 'auth roles put sales --description 77']]) {
	await go(page, hash);
	await choose(page, name, 'Edit');
	await dialog.waitFor();
	await mcpraft(...change.split(' '));
	await click(dialog, 'Save changes');
	await click(dialog, 'Reload');
	await dialog.locator('[data-code=command]').getByText(/ 77/).waitFor();
	await page.keyboard.press('Escape');
}
await click(page, 'Create role');
await fill({ name: 'sales', resources: '*' });
await click(dialog, 'Create role');
await dialog.getByText('This name is in use.').waitFor();
await page.keyboard.press('Escape');

step('import servers');
await go(page, '#/servers');
await click(page, 'Import');
await dialog.getByLabel('Client configuration').fill(JSON.stringify({ mcpServers: { 'My Wiki': { url: demoURL, headers: { A: '1', B: '2' } }, files: { command: 'npx' },
	off: { url: demoURL, disabled: true }, key: { url: demoURL, headers: { A: 'Bearer $KEY' } }, some: { url: demoURL, excludeTools: ['add'] } } }));
await click(dialog, 'Import 1 server');
await dialog.getByText('Imported').waitFor();
await dialog.getByText('Skipped').nth(3).waitFor();
assert.equal((await api('GET', '/v1/upstreams/my-wiki')).credential, 'header-my-wiki');
await page.keyboard.press('Escape');

step('export YAML that matches the cluster');
await go(page, '#/settings');
await click(page, 'Export YAML');
await apply(await code(dialog, 'YAML'), '--owner platform --adopt');
assert.deepEqual(JSON.parse(await apply(await code(dialog, 'YAML'), '--owner platform --dry-run -o json')).changes, []);

step('protect managed objects');
await mcpraft('limits', 'put', 'few', '--limit', '9', '--force');
await page.reload();
await go(page, '#/limits');
await page.getByRole('row', { name: /few.*platform Drifted/ }).waitFor();
await go(page, '#/servers/crm');
await page.getByText('Managed by a file.').waitFor();
await inspect(page, 'managed-server');
await click(page, 'Actions for crm');
assert.equal(await page.getByRole('button', { name: /^(Edit|Remove)$/ }).count(), 0);
await click(page, 'Disable');
await click(dialog, 'Disable server');
await page.locator('.head').getByText('Disabled').waitFor();
await click(page, 'View YAML');
assert.match(await code(dialog, 'YAML'), /^kind: upstream\nname: crm\n/);

// Every released kind has its own page, so the test supplies the routes of another kind.
step('generate a page and a form for a declared kind');
const schema = { type: 'object', required: ['text'], properties: { text: { type: 'string', title: 'Text' }, level: { type: 'string', title: 'Level', enum: ['info', 'warning'] }, extra: { title: 'Extra' } } };
const notices = [];
const extend = (pattern, change) => page.route(pattern, async (route) => route.fulfill({ json: change(await (await route.fetch()).json()) }));
await extend(/\/v1\/me\b/, (me) => ({ ...me, may: [...me.may, 'notices.list', 'notices.put'] }));
await extend(/\/v1\/kinds/, ({ items }) => ({ items: [...items, { kind: 'notice', plural: 'notices', naming: 'named', summary: 'A message.', schema }] }));
await page.route(/\/v1\/notices/, (route) => {
	if (route.request().method() === 'PUT') notices.push({ name: route.request().url().split('/').pop(), spec: route.request().postDataJSON() });
	return route.fulfill({ json: { items: notices } });
});
await page.reload();
await go(page, '#/settings');
await page.getByRole('link', { name: 'Notices' }).click();
await click(page, 'Create notice');
await fill({ name: 'sunday', text: 'Maintenance', level: 'Warning', extra: () => dialog.getByLabel('Extra').fill('{"a": [1]}') });
assert.match(await code(dialog), /^mcpraft notices put -f - <<'EOF'\nkind: notice\nname: sunday\n/);
await click(dialog, 'Create notice');
await page.getByRole('row', { name: /sunday Maintenance warning/ }).waitFor();
assert.deepEqual(notices, [{ name: 'sunday', spec: { text: 'Maintenance', level: 'warning', extra: { a: [1] } } }]);
await page.unrouteAll({ behavior: 'ignoreErrors' });

await finish();
