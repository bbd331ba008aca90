// What a person does with the console in a real browser, for scripts that are given the ready file of
// `mcpraft dev --nodes 3` and the program. Pictures of what is judged go to the folder CONSOLE_PICTURES.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createRequire } from 'node:module';
import fs from 'node:fs';
import path from 'node:path';
import { chromium } from 'playwright-core';

const axe = fs.readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const pictures = process.env.CONSOLE_PICTURES;
if (pictures) fs.mkdirSync(pictures, { recursive: true });

export const ready = () => JSON.parse(fs.readFileSync(process.argv[2], 'utf8'));
export const step = (text) => console.log(`${process.uptime().toFixed().padStart(4)} s  ${text}`);

const run = (program, words) => execFileSync(program, words, {
	encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'], env: { ...process.env, MCPRAFT_ADDR: ready().nodes.map((n) => n.admin).join(), MCPRAFT_TOKEN: ready().token },
});

/** mcpraft runs a command against the cluster, and gives what it prints. */
export const mcpraft = (...words) => run(process.argv[3], words);

/** shell runs a line as somebody who has pasted it. */
export const shell = (line) => run('sh', ['-c', `program=$0; mcpraft() { "$program" "$@"; }; ${line}`, process.argv[3]]);

/** ask is a request of the administrator, beside the browser, to the first of the nodes that runs. */
export async function ask(method, route, body, nodes = ready().nodes) {
	const { token } = ready();
	for (const node of nodes) {
		const answer = await fetch(node.admin + route, { method, headers: { Authorization: `Bearer ${token}`, ...(body && { 'Content-Type': 'application/json' }) }, body: body && JSON.stringify(body) }).catch(() => null);
		if (!answer) continue;
		const text = await answer.text();
		assert.ok(answer.ok, `${method} ${route}: ${text}`);
		return answer.headers.get('Content-Type') === 'application/json' ? JSON.parse(text) : text;
	}
	assert.fail(`${method} ${route}: no node answers`);
}

/** roles are the node that leads, and the others. */
export async function roles() {
	const { leader } = await ask('GET', '/v1/cluster/status');
	return { leader: ready().nodes.find((n) => n.id === leader), others: ready().nodes.filter((n) => n.id !== leader) };
}

const browser = await chromium.launch({
	executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
	args: ['--disable-background-networking', '--disable-quic', '--no-first-run', '--disable-component-update', '--disable-sync'],
});
const wrong = []; // what no page may do: break its policy, or throw

/** open shows the console of a node in a browser of its own. */
export async function open(node) {
	const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
	const page = await context.newPage();
	page.setDefaultTimeout(30_000);
	page.on('pageerror', (e) => wrong.push(`${page.url()}: ${e.stack}`));
	page.on('console', (m) => /Content Security Policy|TrustedHTML|TrustedScript/.test(m.text()) && wrong.push(`${page.url()}: ${m.text()}`));
	await page.goto(`${node.admin}/`); // whoever types the address of the port gets there
	return page;
}

export async function signIn(page, token) {
	await page.getByLabel('API token').fill(token);
	await page.getByRole('button', { name: 'Sign in', exact: true }).click();
	await page.getByRole('button', { name: 'Sign out' }).waitFor();
}

/** go shows another page. It does not wait for what that page asks for. */
export async function go(page, hash) {
	await page.evaluate((to) => new Promise((drawn) => ((location.hash = to), requestAnimationFrame(() => requestAnimationFrame(drawn)))), hash);
	await page.locator('main h1').waitFor();
}

/** settled waits until the page has all that it has asked for. */
export async function settled(page) {
	await page.waitForTimeout(350); // it says after 300 ms that it has not
	await page.waitForFunction(() => !document.querySelector('.loading'));
}

/** judge finds what people who see little, use a keyboard or hold a telephone would stumble over. */
export async function judge(page, name) {
	if (!(await page.evaluate(() => 'axe' in globalThis))) await page.evaluate(axe); // as an extension would: the policy of the page stays as it is
	const picture = (look) => pictures && page.screenshot({ path: path.join(pictures, `${name}-${look}.png`), fullPage: true });
	for (const colorScheme of ['dark', 'light']) {
		await page.emulateMedia({ colorScheme });
		const found = await page.evaluate(async (runOnly) => {
			const { violations } = await globalThis.axe.run(document, { resultTypes: ['violations'], ...(runOnly && { runOnly }) });
			return violations.map((v) => `${v.id}: ${v.help}: ${v.nodes.slice(0, 3).map((n) => n.html.slice(0, 200)).join(' | ')}`);
		}, colorScheme === 'dark' && ['color-contrast', 'link-in-text-block']); // the other rules know no colours
		assert.deepEqual(found, [], `${name}, ${colorScheme}`);
		await picture(colorScheme);
	}
	const size = page.viewportSize();
	await page.setViewportSize({ width: 320, height: 700 });
	const over = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
	await picture('320');
	assert.ok(over <= 0, `${name} is ${over} px wider than a narrow screen`);
	await page.setViewportSize(size);
}

export async function finish() {
	assert.deepEqual(wrong, []);
	await browser.close();
	step('done');
}
