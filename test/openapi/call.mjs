// Calls tools with the official TypeScript SDK, and prints the results as a JSON list.
// Usage: node call.mjs URL TOKEN CALLS, where CALLS is a JSON list of {name, arguments}.
import { Client } from '@modelcontextprotocol/sdk/client/index.js';
import { StreamableHTTPClientTransport } from '@modelcontextprotocol/sdk/client/streamableHttp.js';

const [url, token, calls] = process.argv.slice(2);
const client = new Client({ name: 'openapi-proof', version: '1' });
await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${token}` } } }));
await client.listTools(); // the SDK validates the definitions
const results = [];
for (const call of JSON.parse(calls)) {
	const { isError, content } = await client.callTool(call);
	results.push({ isError, text: content[0].text });
}
console.log(JSON.stringify(results));
await client.close();
