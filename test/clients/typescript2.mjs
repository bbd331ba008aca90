// What is recorded of the TypeScript SDK, version 2: node typescript2.mjs URL TOKEN legacy|2026-07-28
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";
const require = createRequire(new URL("../e2e/peers/programs/package.json", import.meta.url));
const { Client, StreamableHTTPClientTransport } = await import(pathToFileURL(require.resolve("@modelcontextprotocol/client")));

const [url, token, era] = process.argv.slice(2);
const client = new Client({ name: "typescript-sdk-2", version: "1" }, { capabilities: {}, versionNegotiation: { mode: era === "legacy" ? "legacy" : { pin: era } } });
const transport = new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${token}` } } });
await client.connect(transport);
await client.listTools();
await client.callTool({ name: "demo__add", arguments: { a: 2, b: 3 } });
await client.callTool({ name: "demo__slow", arguments: { steps: 4, delay_ms: 300 } }, { onprogress: () => {}, timeout: 5000 }).catch((e) => console.error(String(e)));
await client.readResource({ uri: "gw://demo/demo://note/welcome" });
if (era === "legacy") await transport.terminateSession();
await client.close();
