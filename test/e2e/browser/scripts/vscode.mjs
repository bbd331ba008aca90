// VS Code, restricted to the gateway's registry, pages through it, installs a server and opens the portal's links.
//
//   node vscode.mjs GATEWAY-URL CODE-SERVER-URL API-TOKEN
import assert from 'node:assert/strict';
import { launch, screenshot } from './user.mjs';

const [gateway, editor, token] = process.argv.slice(2);
const browser = await launch();
const portal = await browser.newPage({ ignoreHTTPSErrors: true });
const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width: 1100, height: 900 } });
page.setDefaultTimeout(240_000);
const input = page.locator('.quick-input-box input');
const details = page.locator('.extension-editor');

/** Runs a command of the command palette. @param {string} title */
async function run(title) {
	await page.keyboard.press('F1');
	await input.fill(`>${title}`);
	await page.locator('.quick-input-list').getByText(title, { exact: true }).first().click();
}

/** Responds to a prompt. @param {string} prompt @param {string} text */
async function respond(prompt, text) {
	await page.locator('.quick-input-widget').getByText(prompt).first().waitFor();
	await input.fill(text);
	await input.press('Enter');
}

/** Installs the server whose details are open. @param {string} title */
async function install(title) {
	await details.locator('.title .name').getByText(title, { exact: true }).waitFor();
	await details.getByRole('button', { name: /^Install in 127/ }).click(); // on the machine of code-server, not in the browser
	await details.getByRole('button', { name: 'Uninstall', exact: true }).waitFor();
}

/** Opens the portal's link for a server in VS Code. @param {string} title */
async function openLink(title) {
	await portal.goto(`${gateway}/connections?q=${title}`);
	await portal.getByRole('link', { name: `Install: ${title}`, exact: true }).click();
	const link = String(await portal.getByRole('link', { name: 'Install in VS Code' }).getAttribute('href'));
	assert.ok(!link.includes(token));
	await run('Developer: Open URL');
	await respond('URL to open', link);
}

try {
	await portal.goto(gateway);
	await portal.getByLabel('API token').fill(token);
	await portal.getByRole('button', { name: 'Sign in' }).click();
	await portal.getByText('All my tools').waitFor();

	await page.goto(editor);
	await page.getByText('Registry test ready').waitFor();
	await run('MCP: Browse MCP Servers');
	await page.getByText('Server 001', { exact: true }).click();
	const last = page.locator('.sidebar').getByText('Server 120', { exact: true });
	for (let tries = 0; !(await last.isVisible()); tries++) {
		assert.ok(tries < 120, 'the last listing does not appear');
		await page.locator('.sidebar .monaco-list').first().press('End');
		await page.waitForTimeout(500);
	}
	console.log('paged through 120 listings');
	await last.click();
	await install('Server 120');
	await page.reload(); // without its native modules, code-server does not notice the new configuration
	await page.getByText('Registry test ready').waitFor();
	await run('Call whoami');
	await respond('Your mcpraft API token', token);
	await page.locator('.statusbar').getByText('whoami returned anyone').waitFor();
	console.log('installed a server and called its tool');

	await openLink('Server 060');
	await install('Server 060');
	console.log('installed a listed server from its link');
	await page.keyboard.press('Escape');
	await openLink('unlisted');
	await details.locator('.title .name').getByText('unlisted', { exact: true }).waitFor();
	console.log('opened the link of an unlisted server');
} finally {
	await screenshot(page, 'vscode');
	await browser.close();
}
