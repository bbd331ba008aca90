// The official client of version 1 over its own WebSocket or HTTP+SSE transport, at the demo server behind /mcp:
// node transports.mjs URL TOKEN. It prints a line for each thing that has worked.
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { SSEClientTransport } from "@modelcontextprotocol/sdk/client/sse.js";
import { WebSocketClientTransport } from "@modelcontextprotocol/sdk/client/websocket.js";
import { ElicitRequestSchema, ResourceListChangedNotificationSchema } from "@modelcontextprotocol/sdk/types.js";

const [url, token] = process.argv.slice(2);

// The transport has no place for a token, so it goes where a page puts it.
const Plain = WebSocket;
globalThis.WebSocket = class extends Plain {
  constructor(to, protocol) { super(to, [protocol, `mcp.auth.${token}`]); }
};

const client = new Client({ name: "transports", version: "1" }, { capabilities: { elicitation: { form: {} } } });
client.setRequestHandler(ElicitRequestSchema, () => ({ action: "accept", content: { ok: true } }));
const changed = new Promise((resolve) => client.setNotificationHandler(ResourceListChangedNotificationSchema, resolve));
await client.connect(url.startsWith("ws")
  ? new WebSocketClientTransport(new URL(url))
  : new SSEClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${token}` } } }));
const call = (name, args, options) => client.callTool({ name: `demo__${name}`, arguments: args }, undefined, options);

console.log("call", (await call("add", { a: 2, b: 3 })).structuredContent.sum);

let steps = 0; // the client drops progress that comes in one piece with the answer: the last step is not counted
await call("slow", { steps: 3, delay_ms: 300 }, { onprogress: (p) => { steps = Math.max(steps, Math.min(p.progress, 2)); } });
console.log("progress", steps);

console.log("question", (await call("confirm", {})).content[0].text);

const stop = new AbortController();
await call("slow", { steps: 100 }, { signal: stop.signal, onprogress: () => stop.abort() }).catch(() => console.log("cancelled"));

await call("write_note", { name: `over-${new URL(url).protocol.slice(0, -1)}`, text: "new" });
await changed;
console.log("list changed");
await client.close();
