// Helpers for the browser tests. Each script receives the ready file of `mcpraft dev --nodes 3` and
// the path of the binary. If CONSOLE_PICTURES is set, inspect saves screenshots in that directory.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { chromium } from 'playwright-core';

/** @typedef {import('playwright-core').Page} Page */
/** @typedef {{id: string, pid: number, admin: string, mcp: string}} Node */

const axe = fs.readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const pictures = process.env.CONSOLE_PICTURES;
if (pictures) fs.mkdirSync(pictures, { recursive: true });

/** ready returns the current content of the ready file. @returns {{token: string, front: string, nodes: Node[]}} */
export const ready = () => JSON.parse(fs.readFileSync(process.argv[2], 'utf8'));

/** step logs the progress of a test. @param {string} text */
export const step = (text) => console.log(`${process.uptime().toFixed().padStart(4)} s  ${text}`);

/** run is asynchronous, because the command can call a server in this process. @param {string} program @param {string[]} words */
async function run(program, words) {
	const running = promisify(execFile)(program, words, { env: { ...process.env, MCPRAFT_ADDR: ready().nodes.map((n) => n.admin).join(), MCPRAFT_TOKEN: ready().token } });
	running.child.stdin.end();
	return (await running).stdout;
}

/** mcpraft runs a command against the cluster and returns its output. @param {...string} words */
export const mcpraft = (...words) => run(process.argv[3], words);

/** shell runs text as if a user had pasted it. @param {string} text */
export const shell = (text) => run('sh', ['-c', `program=$0; mcpraft() { "$program" "$@"; }; ${text}`, process.argv[3]]);

/** api sends an administrator's request to the first node that responds. @param {string} method @param {string} route @param {unknown} [body] @param {Node[]} [nodes] */
export async function api(method, route, body, nodes = ready().nodes) {
	for (const node of nodes) {
		const headers = { Authorization: `Bearer ${ready().token}`, ...(body && { 'Content-Type': 'application/json' }) };
		const response = await fetch(node.admin + route, { method, headers, body: JSON.stringify(body) }).catch(() => null);
		if (!response) continue;
		const text = await response.text();
		assert.ok(response.ok, `${method} ${route}: ${text}`);
		return response.headers.get('Content-Type') === 'application/json' ? JSON.parse(text) : text;
	}
	assert.fail(`${method} ${route}: no node responds`);
}

/** callTool calls a tool as an MCP client, and returns the response's text. @param {string} url @param {string} authorization @param {string} name @param {object} [args] @param {object} [capabilities] */
export async function callTool(url, authorization, name, args = {}, capabilities = {}) {
	const version = '2026-07-28';
	const response = await fetch(url, {
		method: 'POST',
		headers: { Authorization: authorization, 'Content-Type': 'application/json', Accept: 'application/json, text/event-stream', 'Mcp-Protocol-Version': version, 'Mcp-Method': 'tools/call', 'Mcp-Name': name },
		body: JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name, arguments: args, _meta: { 'io.modelcontextprotocol/protocolVersion': version, 'io.modelcontextprotocol/clientCapabilities': capabilities } } }),
	});
	const text = await response.text();
	// The gateway's failure of a call is a tool error, which scripts must not mistake for a result.
	return text.replace(/^(data: )?(.*"io\.github\.mcpraft\/error".*)$/m, (_, field, json) => `${field ?? ''}${JSON.stringify({ error: JSON.parse(json).result._meta['io.github.mcpraft/error'] })}`);
}

/** roles returns the leader and the other nodes. */
export async function roles() {
	const { leader } = await api('GET', '/v1/cluster/status');
	return { leader: ready().nodes.find((n) => n.id === leader), others: ready().nodes.filter((n) => n.id !== leader) };
}

const browser = await chromium.launch({
	executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
	args: ['--disable-background-networking', '--disable-quic', '--no-first-run', '--disable-component-update', '--disable-sync'],
});
const violations = []; // exceptions, policy violations, and the findings of inspect

/** open shows the console of a node in a new browser context. @param {{admin: string}} node */
export async function open(node) {
	const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, permissions: ['clipboard-read', 'clipboard-write'] });
	const page = await context.newPage();
	page.setDefaultTimeout(30_000);
	page.on('pageerror', (e) => violations.push(`${page.url()}: ${e.stack}`));
	page.on('console', (m) => /Content Security Policy|TrustedHTML|TrustedScript|TypeError/.test(m.text()) && violations.push(`${page.url()}: ${m.text()}`));
	await page.goto(`${node.admin}/`); // the admin port redirects to the console
	return page;
}

// A failure shows the text of each page, because CI has no screenshots.
process.on('uncaughtException', async (error) => {
	console.error(error, violations);
	for (const page of browser.contexts().flatMap((c) => c.pages())) {
		console.error(`${page.url()}\n${await page.locator('dialog, main').last().innerText({ timeout: 2000 }).then((text) => text.slice(0, 2000), () => '')}`);
	}
	process.exit(1);
});

/** @param {Page} page @param {string} token */
export async function signIn(page, token) {
	await page.getByLabel('API token').fill(token);
	await click(page, 'Sign in');
	await page.getByLabel('API token', { exact: true }).waitFor({ state: 'detached' });
}

/** click clicks the first button with a name. @param {Page | import('playwright-core').Locator} within @param {string | RegExp} name */
export const click = (within, name) => within.getByRole('button', { name, exact: true }).first().click();

/** choose runs an action from the menu of an object. @param {Page} page @param {string | RegExp} object @param {string} action */
export async function choose(page, object, action) {
	await click(page, typeof object === 'string' ? `Actions for ${object}` : object);
	await page.locator('.menu:popover-open').getByText(action, { exact: true }).click();
}

/** enter replaces the values of a picker with typed ones. @param {import('playwright-core').Locator} picker @param {...string} values */
export async function enter(picker, ...values) {
	for (const remove of (await picker.locator('..').getByRole('button').all()).reverse()) await remove.click();
	for (const value of values) await picker.fill(value).then(() => picker.blur());
}

/** addServer enters text in the first step of Add server, and continues. @param {Page} page @param {string} text */
export async function addServer(page, text) {
	await click(page, 'Add server');
	await page.getByLabel('URL, command or name').fill(text);
	await click(page.getByRole('dialog'), /^(Continue|Search registries)$/);
}

/** code returns the text of a copyable block. @param {Page | import('playwright-core').Locator} within @param {string} [label] */
export const code = (within, label = 'command') => within.locator(`[data-code=${label}] pre`).first().textContent();

/** go opens a page. It does not wait for the page's data. @param {Page} page @param {string} hash */
export async function go(page, hash) {
	await page.evaluate((to) => new Promise((rendered) => ((location.hash = to), requestAnimationFrame(() => requestAnimationFrame(rendered)))), hash);
	await page.locator('main h1').waitFor();
}

/** loaded waits until no part of the page is loading. @param {Page} page */
export const loaded = (page) => page.waitForFunction(() => !document.querySelector('[aria-label=Loading]'));

/** inspect checks accessibility in both themes, and the width on a phone. @param {Page} page @param {string} name names the screenshots */
export async function inspect(page, name) {
	if (!(await page.evaluate(() => 'axe' in globalThis))) await page.evaluate(axe); // evaluate is exempt from the page's policy
	const fullPage = !(await page.locator('dialog').count());
	const screenshot = (/** @type {string} */ variant) => pictures && page.screenshot({ path: path.join(pictures, `${name}-${variant}.png`), fullPage });
	assert.equal(await page.getByText('Cannot display this page').count(), 0, `${name}: ${violations}`);
	for (const colorScheme of /** @type {const} */ (['dark', 'light'])) {
		await page.emulateMedia({ colorScheme });
		const found = await page.evaluate(async (runOnly) => {
			const results = await globalThis.axe.run(document, { resultTypes: ['violations'], ...(runOnly && { runOnly }) });
			return results.violations.map((v) => `${v.id}: ${v.help}: ${v.nodes.slice(0, 3).map((n) => n.html.slice(0, 200)).join(' | ')}`);
		}, colorScheme === 'dark' && ['color-contrast', 'link-in-text-block']); // the other rules do not depend on color
		violations.push(...found.map((text) => `${name}, ${colorScheme}: ${text}`));
		await screenshot(colorScheme);
	}
	const size = page.viewportSize();
	await page.setViewportSize({ width: 320, height: 700 });
	const overflow = await page.evaluate(async () => {
		for (let i = 0; i < 2; i++) await new Promise(requestAnimationFrame); // plots follow the new size
		const outside = [...document.querySelectorAll('body *')].filter((e) => e.getBoundingClientRect().right > innerWidth && !e.closest('.scroll, .seg, .tabs'));
		return document.documentElement.scrollWidth > innerWidth && `${outside.slice(0, 3).map((e) => e.outerHTML.slice(0, 100))} is outside`;
	});
	await screenshot('phone');
	if (overflow) violations.push(`${name} is wider than a phone: ${overflow}`);
	await page.setViewportSize(size);
}

/** finish fails if any page had a violation. */
export async function finish() {
	assert.deepEqual(violations, []);
	await browser.close();
	step('done');
	process.exit(0); // the nodes hold connections to the servers in this process
}

/** portal signs in to the portal of a node, and opens a tab. @param {Node} node @param {string} token @param {string} tab */
export async function portal(node, token, tab) {
	const page = await open({ admin: `${node.mcp}/connections/-/${tab}` });
	await signIn(page, token);
	return page;
}
