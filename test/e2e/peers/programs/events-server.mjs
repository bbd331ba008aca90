// A server of the official SDK with the events extension. Its tool "emit" creates an event for a team.
//
//   node events-server.mjs [PORT]    serves HTTP at PORT, or else stdio
import { createServer } from "node:http";
import { Readable } from "node:stream";
import { McpServer, createMcpHandler } from "@modelcontextprotocol/server";
import { EventsExtension } from "@modelcontextprotocol/server/ext/events";
import { nodeWebhookSender } from "@modelcontextprotocol/server/ext/events/node";
import { serveStdio } from "@modelcontextprotocol/server/stdio";
import { z } from "zod";

const events = new EventsExtension({ defaultNextPollMs: 100, webhookTtlMs: 60_000, webhookSender: nodeWebhookSender(), getPrincipal: () => "gateway" });
const ticket = z.object({ team: z.string(), text: z.string() });
const created = events.registerEvent("ticket.created", {
  inputSchema: z.object({ team: z.string().meta({ "x-mcp-header": "Team" }) }),
  payloadSchema: ticket,
  emitOnly: true,
  match: (_context, event, args) => event.data.team === args.team,
});

function newServer() {
  const server = new McpServer({ name: "desk", version: "1" }, { extensions: [events] });
  server.registerTool("emit", { inputSchema: ticket }, async (data) => {
    await created.emit({ data });
    return { content: [{ type: "text", text: "emitted" }] };
  });
  return server;
}

const port = process.argv[2];
if (port === undefined) {
  serveStdio(newServer);
} else {
  const handler = createMcpHandler(newServer);
  createServer(async (request, response) => {
    const closed = new AbortController();
    response.on("close", () => closed.abort());
    const { method, headers } = request;
    const body = method === "POST" ? Readable.toWeb(request) : undefined;
    const reply = await handler.fetch(new Request(`http://127.0.0.1:${port}${request.url}`, { method, headers, body, duplex: "half", signal: closed.signal }));
    response.writeHead(reply.status, Object.fromEntries(reply.headers));
    if (reply.body) Readable.fromWeb(reply.body).on("error", () => response.destroy()).pipe(response);
    else response.end();
  }).listen(Number(port), "127.0.0.1");
}
