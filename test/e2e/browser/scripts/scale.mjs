// Measures the lists with 500 servers and 10,000 tools, and prints the median of five rounds.
import { api, finish, open, ready, signIn, step } from './harness.mjs';
import { listen, mcp, tool } from './servers.mjs';

const tools = Array.from({ length: 20 }, (_, i) => tool(`search_${i}`, `Searches collection ${i} by name, owner or date, and returns the matching records.`));
const url = await listen((request) => mcp(request, { tools }));
await api('DELETE', '/v1/upstreams/demo');
await api('POST', '/v1/apply', { documents: Array.from({ length: 500 }, (_, i) => ({ kind: 'upstream', name: `s${i}`, spec: { url: `${url}/${i}` } })) });
for (let i = 0; i < 500; i++) {
	while (!(await api('GET', `/v1/upstreams/s${i}`)).catalogue?.tools) await new Promise((resolve) => setTimeout(resolve, 200));
}

const page = await open(ready().nodes[0]);
await signIn(page, ready().token);

/** measure returns the time until the page shows a text and has painted it. @param {{hash?: string, filter?: string, text: string}} action */
const measure = (action) => page.evaluate(async ({ hash, filter, text }) => {
	const frame = () => new Promise(requestAnimationFrame);
	const start = performance.now();
	if (hash) location.hash = hash;
	if (filter) Object.assign(document.querySelector('input[type=search]'), { value: filter }).dispatchEvent(new Event('input'));
	while (![...document.querySelectorAll('main footer')].some((footer) => new RegExp(text).test(footer.textContent))) await frame();
	await frame();
	return performance.now() - start;
}, action);

for (const [list, count] of [['servers', '500'], ['tools', '10,000']]) {
	const rounds = [];
	for (let i = 0; i < 5; i++) {
		await page.goto(`${ready().nodes[0].admin}/console/#/limits`);
		await page.reload();
		await page.getByText('No rate limits yet').waitFor();
		const usable = await measure({ hash: `#/${list}`, text: `\\d ${list}` });
		const complete = usable + (await measure({ text: `${count} ${list}(?! so far)` }));
		rounds.push({ usable, complete, filter: await measure({ filter: 's1', text: `^(111|2,220) ${list}` }) });
	}
	const median = (key) => Math.round(rounds.map((r) => r[key]).sort((a, b) => a - b)[2]);
	step(`${count} ${list}: first rows after ${median('usable')} ms, complete after ${median('complete')} ms, filtered in ${median('filter')} ms`);
}
await finish();
