// A user signs an MCP client in with Chromium, connects an account on the way, and calls a tool.
//
//   node sign-in.mjs GATEWAY-URL UPSTREAM-PROVIDER-URL
//
// Screenshots go to the directory SIGN_IN_PICTURES, if it is set.
import assert from 'node:assert/strict';
import { inspect, launch, logIn, registerClient } from './user.mjs';

const [gateway, provider] = process.argv.slice(2);
const client = await registerClient(gateway, 'Claude Code', `${gateway}/mcp`);
const browser = await launch();
const page = await browser.newPage({ ignoreHTTPSErrors: true });

await page.goto(`${client.authorizeURL}&redirect_uri=https://evil.example`);
await inspect(page, 'invalid-request');
await page.goto(client.authorizeURL);
await inspect(page, 'consent');
await page.getByRole('button', { name: 'Allow and sign in with corp' }).click();
await logIn(page, 'ann');

await page.getByRole('heading', { name: 'Connect your accounts' }).waitFor();
await inspect(page, 'offer');
await page.getByRole('button', { name: 'Connect crm' }).click();
await page.waitForURL(`${provider}/**`);
await page.goto(`${page.url()}&test_user=ann-at-crm`); // that provider has no login form
await page.getByRole('button', { name: 'Reconnect crm' }).waitFor();
await page.getByRole('button', { name: 'Continue to Claude Code' }).click();
await client.finish(page);
assert.match(await client.call('crm__whoami'), /"text":"ann-at-crm"/);

await page.goto(`${gateway}/connections/-/connect`);
await inspect(page, 'connections');
await page.getByRole('button', { name: 'Revoke Claude Code' }).click();
await page.getByText('No client is signed in').waitFor();
await browser.close();
