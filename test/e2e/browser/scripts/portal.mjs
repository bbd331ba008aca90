// An employee goes from having no role to a tool call, which a second user approves on a phone without scripts.
//
//   node portal.mjs GATEWAY-URL UPSTREAM-PROVIDER-URL MCPRAFT-COMMAND...
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { inspect, launch, logIn, registerClient, screenshot, servePage } from './user.mjs';

const [gateway, provider, program, ...flags] = process.argv.slice(2);
const mcpraft = (/** @type {string[]} */ ...args) => execFileSync(program, [...args, ...flags], { encoding: 'utf8' });

const browser = await launch();
const ann = await browser.newPage({ ignoreHTTPSErrors: true });
const link = (/** @type {string} */ name) => ann.getByRole('link', { name, exact: true });

// Without a role, the user sees whom to ask.
await ann.goto(gateway);
await logIn(ann, 'ann');
assert.equal(await link('Request access: CRM').getAttribute('href'), 'mailto:sales-ops@example.org');
await inspect(ann, 'portal-no-role');
const id = await ann.getByRole('status').locator('code').innerText();

// After a grant, the user connects an account and installs the server.
mcpraft('auth', 'grant', 'user', id, '--on', 'server/crm,server/wiki');
mcpraft('auth', 'roles', 'put', 'billing', '--permissions', 'tools.call', '--on', 'server/billing');
mcpraft('auth', 'grant', 'billing', id, '--for', '8h');
await ann.reload();
await inspect(ann, 'portal');
await link('Connect account: CRM').click();
await ann.getByRole('button', { name: 'Connect crm' }).click();
await ann.waitForURL(`${provider}/**`);
await ann.goto(`${ann.url()}&test_user=ann-at-crm`); // that provider has no login form
await link('View all your servers').click();
await link('Install: CRM').click();
const install = new URL(String(await link('Install in VS Code').getAttribute('href')));
const client = await registerClient(gateway, 'VS Code', JSON.parse(decodeURIComponent(install.search.slice(1))).url);
await ann.goto(client.authorizeURL);
await ann.getByRole('button', { name: 'Allow and sign in with corp' }).click();
await ann.getByRole('button', { name: 'Continue', exact: true }).click();
await client.finish(ann);
await ann.goto(`${gateway}/portal`);
await link('Install: CRM').click();
await inspect(ann, 'portal-install');

// The approver follows the link of the held call.
const args = { invoice: '<b>INV-0042</b>', amount: 1250 };
assert.match(await client.call('whoami', args), /Approval a-1 is pending/);
const approval = `${gateway}/connections/-/approvals/a-1`;
const phone = await browser.newPage({ ignoreHTTPSErrors: true, javaScriptEnabled: false, viewport: { width: 320, height: 640 }, isMobile: true });
await phone.goto(approval);
await phone.getByRole('link', { name: 'Sign in with' }).click();
await logIn(phone, 'bob');
assert.deepEqual(JSON.parse(await phone.locator('pre').innerText()), args);

// Another origin cannot frame the page, or submit its form even with the right fields.
const desktop = await browser.newPage({ ignoreHTTPSErrors: true, storageState: await phone.context().storageState() });
await desktop.goto(approval);
await inspect(desktop, 'portal-approval');
const fields = await desktop.locator('form.decision').innerHTML();
await desktop.goto(await servePage(`<iframe src="${gateway}/connections/-/signin"></iframe><form method="post" action="${approval}">${fields}</form>`));
assert.match(desktop.frames()[1].url(), /^chrome-error:/);
await desktop.getByRole('button', { name: 'Allow once' }).click();
await desktop.getByText('This request came from another site').waitFor();

await phone.getByLabel('Reason').press('Enter');
assert.equal(JSON.parse(mcpraft('approvals', 'show', 'a-1', '-o', 'json')).state, 'pending');
await phone.getByRole('button', { name: 'Allow once' }).click();
await phone.getByText('Allowed by bob').waitFor();
await screenshot(phone, 'portal-allowed');
assert.match(await client.call('whoami', args), /"text":"ann-at-crm"/);

await link('My activity').click();
await ann.getByText('Succeeded').waitFor();
await inspect(ann, 'portal-activity');
await browser.close();
