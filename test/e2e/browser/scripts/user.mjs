// What a user of the gateway has: a browser that reaches only this machine, and an MCP client that signs in.
import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import { createRequire } from 'node:module';
import path from 'node:path';
import { chromium } from 'playwright-core';

/** @typedef {import('playwright-core').Page} Page */

const axe = fs.readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

export const launch = () => chromium.launch({
	executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
	args: ['--disable-background-networking', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'],
});

/** Saves a screenshot in the directory SIGN_IN_PICTURES, if it is set. @param {Page} page @param {string} name */
export async function screenshot(page, name) {
	const pictures = process.env.SIGN_IN_PICTURES;
	if (pictures) await page.screenshot({ path: path.join(pictures, `${name}.png`), fullPage: true });
}

/** Checks a page's accessibility at two widths and in both themes, and saves screenshots. @param {Page} page @param {string} name */
export async function inspect(page, name) {
	for (const [width, colorScheme] of /** @type {const} */ ([[1180, 'light'], [375, 'dark']])) {
		await page.setViewportSize({ width, height: 640 });
		await page.emulateMedia({ colorScheme });
		await screenshot(page, `${name}-${colorScheme}`);
		const { violations } = await page.evaluate(`${axe}; axe.run()`);
		assert.deepEqual(violations.map((/** @type {{id: string}} */ v) => v.id), [], name);
		assert.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), `${name} is too wide`);
	}
}

/** Fills in the forms of oidc-provider. @param {Page} page @param {string} name */
export async function logIn(page, name) {
	await page.locator('[name=login]').fill(name);
	await page.locator('[name=password]').fill('any');
	await page.getByRole('button', { name: 'Sign-in' }).click();
	await page.getByRole('button', { name: 'Continue', exact: true }).click();
}

/** Serves one page on loopback until the process ends, and returns its URL. @param {string} html */
export async function servePage(html) {
	const server = http.createServer((_, response) => response.writeHead(200, { 'Content-Type': 'text/html' }).end(html));
	await once(server.listen(0, '127.0.0.1').unref(), 'listening');
	return `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`;
}

/** Registers an MCP client for one endpoint. @param {string} gateway @param {string} name @param {string} endpoint */
export async function registerClient(gateway, name, endpoint) {
	const redirect = `${await servePage('Back at the client')}/callback`;
	const registration = await fetch(`${gateway}/register`, { method: 'POST', body: JSON.stringify({ client_name: name, redirect_uris: [redirect] }) });
	const { client_id } = await registration.json();
	const verifier = randomBytes(32).toString('base64url');
	const request = new URLSearchParams({
		client_id, redirect_uri: redirect, response_type: 'code', resource: endpoint,
		code_challenge: createHash('sha256').update(verifier).digest('base64url'), code_challenge_method: 'S256',
	});
	let token = '';
	return {
		authorizeURL: `${gateway}/authorize?${request}`,

		/** Waits until the browser has returned, and redeems its code. @param {Page} page */
		async finish(page) {
			await page.getByText('Back at the client').waitFor();
			const code = String(new URL(page.url()).searchParams.get('code'));
			const body = new URLSearchParams({ grant_type: 'authorization_code', client_id, code, code_verifier: verifier });
			token = (await (await fetch(`${gateway}/token`, { method: 'POST', body })).json()).access_token;
		},

		/** Calls a tool, and returns the response as text. @param {string} tool @param {object} [args] */
		async call(tool, args) {
			const version = '2026-07-28';
			const _meta = { 'io.modelcontextprotocol/protocolVersion': version, 'io.modelcontextprotocol/clientCapabilities': {} };
			const result = await fetch(endpoint, {
				method: 'POST',
				headers: {
					Authorization: `Bearer ${token}`, 'Content-Type': 'application/json', Accept: 'application/json',
					'Mcp-Protocol-Version': version, 'Mcp-Method': 'tools/call', 'Mcp-Name': tool,
				},
				body: JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name: tool, arguments: args, _meta } }),
			});
			return result.text();
		},
	};
}
