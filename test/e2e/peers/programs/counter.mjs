// A stateful server of the TypeScript SDK at its default settings: node counter.mjs ADDRESS PORT
//
// The tool "count" prints its key, and returns the address and the number of calls in its session. With
// "wait", it returns only after SIGUSR2.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import { z } from "zod";

const [address, port] = process.argv.slice(2);
const released = once(process, "SIGUSR2");

/** @type {Map<string, StreamableHTTPServerTransport>} */
const sessions = new Map();

/** @returns {Promise<StreamableHTTPServerTransport>} */
async function newSession() {
  const server = new McpServer({ name: "counter", version: "1" });
  let calls = 0;
  server.registerTool("count", { inputSchema: { key: z.string(), wait: z.boolean().optional() } }, async ({ key, wait }) => {
    console.error(`call ${key}.`);
    if (wait) await released;
    return { content: [{ type: "text", text: `${address} ${++calls}` }] };
  });
  const transport = new StreamableHTTPServerTransport({ sessionIdGenerator: randomUUID, onsessioninitialized: (id) => void sessions.set(id, transport) });
  await server.connect(transport);
  return transport;
}

// On a loaded machine, the default idle timeout of 5 s can close a connection that has an unread call.
createServer({ keepAliveTimeout: 600_000 }, async (request, response) => {
  const id = request.headers["mcp-session-id"];
  const transport = id ? sessions.get(String(id)) : await newSession();
  if (transport) await transport.handleRequest(request, response);
  else response.writeHead(404).end("Session not found");
}).listen(Number(port), address);
