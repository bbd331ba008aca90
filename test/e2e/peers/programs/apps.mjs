// The official host (AppBridge) and view (App) of MCP Apps, connected in memory, with a client of
// each era. The upstreams bank and shop each have a view, a tool of their own and the tool refresh.
// The test removes bank when this program prints {"kind":"remove"}.
//
//   node apps.mjs URL TOKEN
import assert from "node:assert/strict";
import { Client, InMemoryTransport, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { App } from "@modelcontextprotocol/ext-apps";
import { AppBridge, RESOURCE_MIME_TYPE, getToolUiResourceUri, isToolVisibilityAppOnly } from "@modelcontextprotocol/ext-apps/app-bridge";

const [url, token] = process.argv.slice(2);
const info = { name: "apps", version: "1" };

async function connect(mode) {
  const capabilities = { extensions: { "io.modelcontextprotocol/ui": { mimeTypes: [RESOURCE_MIME_TYPE] } } };
  const client = new Client(info, { capabilities, versionNegotiation: { mode } });
  await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${token}` } } }));
  return client;
}

const tools = async (client) => (await client.request({ method: "tools/list" })).tools;

// show does what a host does when the model calls a tool with a view, and returns the view.
async function show(client, alias) {
  const tool = (await tools(client)).find((t) => t.name === `${alias}__show`);
  const { contents } = await client.readResource({ uri: getToolUiResourceUri(tool) });
  assert.equal(contents[0].text, `<p>${alias}</p>`);
  const bridge = new AppBridge(client, info, { serverTools: {} });
  const view = new App(info, {}, { autoResize: false });
  const shown = new Promise((resolve) => { view.ontoolresult = resolve; });
  const [hostEnd, viewEnd] = InMemoryTransport.createLinkedPair();
  await bridge.connect(hostEnd);
  await view.connect(viewEnd);
  await bridge.sendToolResult(await client.callTool({ name: tool.name, arguments: {} }));
  assert.equal((await shown).content[0].text, `show at ${alias}`);
  return async (name) => (await view.callServerTool({ name, arguments: {} })).content[0].text;
}

const hosts = [];
for (const mode of ["legacy", "auto"]) hosts.push({ client: await connect(mode) });
assert.deepEqual(hosts.map((h) => h.client.getNegotiatedProtocolVersion()), ["2025-11-25", "2026-07-28"]);

async function step(kind, work) {
  for (const host of hosts) await work(host);
  console.log(JSON.stringify({ kind, outcome: "ok" }));
}

await step("model", async ({ client }) => {
  const forModel = (await tools(client)).filter((t) => !isToolVisibilityAppOnly(t));
  assert.deepEqual(forModel.map((t) => t.name), ["bank__show", "shop__show"]);
});
await step("views", async (host) => {
  host.bank = await show(host.client, "bank");
  host.shop = await show(host.client, "shop");
});
await step("calls", async ({ bank, shop }) => {
  assert.equal(await bank("only_bank"), "only_bank at bank");
  assert.equal(await shop("only_shop"), "only_shop at shop");
});
await step("conflict", async ({ client, shop }) => {
  assert(!(await tools(client)).some((t) => t.name === "refresh"));
  await assert.rejects(shop("refresh"), { code: -32602, message: /\/servers\/bank\/mcp or \/servers\/shop\/mcp/ });
});

// Each request goes to the next of three nodes, so wait until enough lists in a row have changed.
console.log(JSON.stringify({ kind: "remove" }));
for (let changed = 0; changed < 3;) {
  changed = (await tools(hosts[1].client)).some((t) => t.name === "refresh") ? changed + 1 : 0;
}
await step("removed", async ({ bank, shop }) => {
  await assert.rejects(bank("only_bank"), { code: -32602, message: /not found/ });
  assert.equal(await shop("only_shop"), "only_shop at shop");
  assert.equal(await shop("refresh"), "refresh at shop");
});
for (const { client } of hosts) await client.close();
