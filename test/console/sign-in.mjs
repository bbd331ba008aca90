// A user signs an MCP client in with Chromium, connects an account on the way, and calls a tool.
//
//   node sign-in.mjs GATEWAY-URL UPSTREAM-PROVIDER-URL
//
// Screenshots go to the directory SIGN_IN_PICTURES, if it is set.
import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import { createRequire } from 'node:module';
import path from 'node:path';
import { chromium } from 'playwright-core';

const [gateway, provider] = process.argv.slice(2);
const pictures = process.env.SIGN_IN_PICTURES;
const axe = fs.readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

const app = http.createServer((_, response) => response.end('Back at the client')).listen(0, '127.0.0.1');
await once(app, 'listening');
const redirect = `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (app.address()).port}/callback`;
const registration = await fetch(`${gateway}/register`, { method: 'POST', body: JSON.stringify({ client_name: 'Claude Code', redirect_uris: [redirect] }) });
const { client_id } = await registration.json();
const verifier = randomBytes(32).toString('base64url');
const request = new URLSearchParams({
	client_id, redirect_uri: redirect, response_type: 'code', resource: `${gateway}/mcp`,
	code_challenge: createHash('sha256').update(verifier).digest('base64url'), code_challenge_method: 'S256',
});

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--disable-background-networking', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'] });
const page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();

/**
 * Checks the page's accessibility at two widths and in both themes, and saves screenshots.
 * @param {string} name
 */
async function inspect(name) {
	for (const [width, colorScheme] of /** @type {const} */ ([[900, 'light'], [375, 'dark']])) {
		await page.setViewportSize({ width, height: 700 });
		await page.emulateMedia({ colorScheme });
		const { violations } = await page.evaluate(`${axe}; axe.run()`);
		assert.deepEqual(violations.map((/** @type {{id: string}} */ v) => v.id), [], name);
		assert.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), `${name} is too wide`);
		if (pictures) await page.screenshot({ path: path.join(pictures, `${name}-${colorScheme}.png`) });
	}
}

await page.goto(`${gateway}/authorize?${request}&redirect_uri=https://evil.example`);
await inspect('invalid-request');
await page.goto(`${gateway}/authorize?${request}`);
await inspect('consent');
await page.getByRole('button', { name: 'Allow and sign in with corp' }).click();
await page.locator('[name=login]').fill('ann');
await page.locator('[name=password]').fill('any');
await page.getByRole('button', { name: 'Sign-in' }).click();
await page.getByRole('button', { name: 'Continue', exact: true }).click();

await page.getByRole('heading', { name: 'Connect your accounts' }).waitFor();
await inspect('offer');
await page.getByRole('button', { name: 'Connect crm' }).click();
await page.waitForURL(`${provider}/**`);
await page.goto(`${page.url()}&test_user=ann-at-crm`); // that provider has no login form
await page.getByRole('button', { name: 'Reconnect crm' }).waitFor();
await page.getByRole('button', { name: 'Continue to Claude Code' }).click();
await page.getByText('Back at the client').waitFor();

const code = String(new URL(page.url()).searchParams.get('code'));
const tokens = await fetch(`${gateway}/token`, { method: 'POST', body: new URLSearchParams({ grant_type: 'authorization_code', client_id, code, code_verifier: verifier }) });
const version = '2026-07-28';
const result = await fetch(`${gateway}/mcp`, {
	method: 'POST',
	headers: {
		Authorization: `Bearer ${(await tokens.json()).access_token}`, 'Content-Type': 'application/json', Accept: 'application/json',
		'Mcp-Protocol-Version': version, 'Mcp-Method': 'tools/call', 'Mcp-Name': 'crm__whoami',
	},
	body: JSON.stringify({
		jsonrpc: '2.0', id: 1, method: 'tools/call',
		params: { name: 'crm__whoami', _meta: { 'io.modelcontextprotocol/protocolVersion': version, 'io.modelcontextprotocol/clientCapabilities': {} } },
	}),
});
assert.match(await result.text(), /"text":"ann-at-crm"/);

await page.goto(`${gateway}/connections`);
await inspect('connections');
await page.getByRole('button', { name: 'Revoke Claude Code' }).click();
await page.getByText('Signed-in clients').waitFor({ state: 'detached' });
await browser.close();
app.close();
