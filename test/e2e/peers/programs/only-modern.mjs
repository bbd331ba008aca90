// A stdio server by the official SDK (version 2) that refuses what is older than
// 2026-07-28. It counts calls in a file, so that another process goes on with them.
//
//   node only-modern.mjs FILE
import { appendFileSync, readFileSync } from "node:fs";
import { McpServer } from "@modelcontextprotocol/server";
import { serveStdio } from "@modelcontextprotocol/server/stdio";
import { z } from "zod";

const file = process.argv[2];
const prefix = "demo://note/";
const notes = new Map([["welcome", ""]]);
const text = (value) => ({ content: [{ type: "text", text: value }] });

serveStdio(() => {
  const server = new McpServer({ name: "only-modern", version: "1" }, { capabilities: { resources: { subscribe: true } } });
  server.registerTool("count", { inputSchema: z.object({ key: z.string() }) }, ({ key }) => {
    appendFileSync(file, key + "\n");
    const calls = readFileSync(file, "utf8").split("\n").filter((line) => line === key);
    return text(JSON.stringify({ key_calls: calls.length }));
  });
  server.registerTool("write_note", { inputSchema: z.object({ name: z.string(), text: z.string() }) }, async (written) => {
    if (!notes.has(written.name)) register(written.name);
    notes.set(written.name, written.text);
    await server.server.sendResourceUpdated({ uri: prefix + written.name });
    return text("written");
  });
  const register = (name) => {
    const uri = prefix + name;
    server.registerResource(name, uri, {}, () => ({ contents: [{ uri, text: notes.get(name) }] }));
  };
  notes.forEach((_, name) => register(name));
  return server;
}, { legacy: "reject", onerror: (error) => console.error(error.message) });
