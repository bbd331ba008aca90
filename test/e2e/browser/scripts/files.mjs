// A user lists and downloads files with hostile names and content in the portal.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { callTool, finish, inspect, mcpraft, portal, ready, step } from './harness.mjs';

const [node] = ready().nodes;
const token = (await mcpraft('token', 'create', 'ann')).trim();
const page = await portal(node, token, 'files');
const link = (/** @type {string} */ name) => page.getByRole('link', { name, exact: true });

step('a user without files sees why');
await page.getByText('No files yet').waitFor();
await inspect(page, 'portal-files-none');

step('every name is text');
assert.match(await callTool(`${node.mcp}/mcp`, `Bearer ${token}`, 'notes__add'), /saved/);
const { home } = JSON.parse(await mcpraft('upstreams', 'files', 'notes', '-o', 'json')).items[0];
const markup = '<script>document.title = "rendered"</script>';
/** @type {Map<string, string | Buffer>} */
const names = new Map([
	['<img src=x onerror=alert(1)>.html', '<img src=x onerror=alert(1)>.html'],
	['"quoted"; 100%25 & more+.svg', '"quoted"; 100%25 & more+.svg'],
	['two\\x0alines', 'two\nlines'],
	['invoice\\u202efdp.exe', 'invoice\u202efdp.exe'],
	['..dots', '..dots'],
	['Übersicht 報告.xlsx', 'Übersicht 報告.xlsx'],
	['w'.repeat(200), 'w'.repeat(200)],
]);
if (process.platform === 'linux') names.set('caf\\xe9', Buffer.from('caf\xe9', 'latin1'));
for (const name of names.values()) {
	fs.writeFileSync(Buffer.concat([Buffer.from(`${home}/`), Buffer.from(name)]), markup);
}
fs.mkdirSync(`${home}/reports/<b>2026`, { recursive: true });
fs.writeFileSync(`${home}/reports/sales.db`, Buffer.alloc(3 << 19));
fs.symlinkSync('notes.txt', `${home}/shortcut`);
await page.reload();
await link('Open notes').click();
await link('Download notes.txt').waitFor();
assert.equal(await page.locator('main img, main script').count(), 0);
assert.equal(await link('Download shortcut').count(), 0);
await inspect(page, 'portal-files');

step('the keyboard downloads every file, and the browser renders none');
for (const shown of names.keys()) {
	const started = page.waitForEvent('download');
	await link(`Download ${shown}`).press('Enter');
	const download = await started;
	assert.equal(fs.readFileSync(await download.path(), 'utf8'), markup, shown);
	assert.doesNotMatch(download.suggestedFilename(), /[\n\u202e]/);
	await page.reload(); // Chromium limits the downloads of one page
}
assert.equal(await page.title(), 'Files · mcpraft');

step('folders open, and an empty folder says so');
await link('Open reports').click();
await page.getByText('1.5 MiB').waitFor();
await link('Open <b>2026').click();
await page.getByText('This folder is empty').waitFor();
await inspect(page, 'portal-files-empty');

step('the page says why downloads are off');
await mcpraft('guardrails', 'put', 'secrets', '--on', 'server/notes', '--action', 'block');
await link('notes').click();
await page.getByRole('alert').getByText('would bypass a guardrail').waitFor();
await inspect(page, 'portal-files-off');
await finish();
