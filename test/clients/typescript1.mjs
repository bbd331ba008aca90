// What is recorded of the TypeScript SDK, version 1: node typescript1.mjs URL TOKEN
import { createRequire } from "node:module";
const require = createRequire(new URL("../e2e/peers/programs/package.json", import.meta.url));
const { Client } = await import(require.resolve("@modelcontextprotocol/sdk/client/index.js").replace("/cjs/", "/esm/"));
const { StreamableHTTPClientTransport } = await import(require.resolve("@modelcontextprotocol/sdk/client/streamableHttp.js").replace("/cjs/", "/esm/"));

const [url, token] = process.argv.slice(2);
const client = new Client({ name: "typescript-sdk-1", version: "1" }, { capabilities: {} });
const transport = new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${token}` } } });
await client.connect(transport);
await client.listTools();
await client.callTool({ name: "demo__add", arguments: { a: 2, b: 3 } });
await client.callTool({ name: "demo__slow", arguments: { steps: 4, delay_ms: 300 } }, undefined, { onprogress: () => {} });
await client.readResource({ uri: "gw://demo/demo://note/welcome" });
await transport.terminateSession();
await client.close();
