// Saves the screenshots for the documentation in the directory CONSOLE_SCREENSHOTS, after five minutes of real traffic.
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { addServer, api, callTool, finish, go, loaded, mcpraft, open, ready, signIn } from './harness.mjs';
import { listen, mcp, tool } from './servers.mjs';

const seconds = 300;
const catalog = { crm: ['search_contacts', 'get_account', 'export_all'], search: ['query', 'fetch'], tickets: ['get_issue', 'create_issue'], billing: ['get_invoice'], notes: ['read_note', 'write_note'] };
let outage = false;
const origin = await listen(async (request) => {
	const name = request.path.split('/')[1];
	await setTimeout(20 + 100 * Math.random() ** 3);
	return outage && name === 'billing' ? { status: 503 } : mcp(request, { name, tools: catalog[name].map((n) => tool(n)) });
});
await api('DELETE', '/v1/upstreams/demo');
for (const name of ['crm', 'search', 'tickets', 'billing']) await mcpraft('upstreams', 'add', name, `${origin}/${name}/mcp`, '--health-interval', '5s');
await mcpraft('auth', 'roles', 'put', 'staff', '--on', '*', '--except', 'crm__export_all');
await mcpraft('limits', 'put', 'issues', '--limit', '2', '--window', '10s', '--on', 'tickets__create_issue');
const tokens = [];
for (const name of ['support-agent', 'sales-agent', 'ci']) tokens.push((await mcpraft('token', 'create', name, '--role', 'staff')).trim());

const weights = { search__query: 10, crm__search_contacts: 6, tickets__get_issue: 4, crm__get_account: 3, billing__get_invoice: 2, tickets__create_issue: 1, crm__export_all: 1 };
const mix = Object.entries(weights).flatMap(([name, weight]) => Array(weight).fill(name));
const pick = (list) => list[Math.floor(Math.random() * list.length)];
let running = true;
const clients = tokens.map(async (token) => {
	while (running) await Promise.all([callTool(`${pick(ready().nodes).mcp}/mcp`, `Bearer ${token}`, pick(mix)), setTimeout(150 + 200 * Math.random())]);
});
for (let elapsed = 0; elapsed < seconds; elapsed += 3) {
	outage = elapsed > 0.7 * seconds;
	await Promise.all([mcpraft('limits', 'put', 'ci', '--limit', String(1000 + elapsed), '--window', '1m', '--for', 'token/ci'), setTimeout(3000)]); // a commit for the latency plot
}

const page = await open(ready().nodes[0]);
await signIn(page, ready().token);

/** @param {string} name @param {number} height */
async function save(name, height) {
	await page.setViewportSize({ width: 1440, height });
	await loaded(page);
	await page.waitForTimeout(500); // the plots follow the new size
	await page.screenshot({ path: path.join(process.env.CONSOLE_SCREENSHOTS, `console-${name}.png`) });
}

await go(page, '#/overview?range=5m');
await page.getByText('from billing').waitFor();
await save('overview', 1120);
await go(page, '#/servers');
await addServer(page, `${origin}/notes/mcp`);
await page.getByText('Server reachable.').waitFor();
await save('add-server', 620);
await page.keyboard.press('Escape');
await page.emulateMedia({ colorScheme: 'dark' });
await go(page, '#/cluster?range=5m');
await page.locator('.plot canvas').first().waitFor();
await save('cluster', 900);

running = false;
await Promise.all(clients);
await finish();
