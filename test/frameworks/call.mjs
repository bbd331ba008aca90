// Lists the tools at each URL with the MCP client of an agent framework, calls one tool, and prints one line with
// the result. Every client has its default settings, and none needs a model.
//
//   node call.mjs FRAMEWORK TOKEN URL TOOL [URL TOOL]...
import assert from "node:assert/strict";

const [framework, token, ...targets] = process.argv.slice(2);
const headers = { Authorization: `Bearer ${token}` };

/** @type {Record<string, (url: string, tool: string) => Promise<unknown>>} */
const clients = {
  async vercel(url, tool) {
    const { createMCPClient } = await import("@ai-sdk/mcp");
    const client = await createMCPClient({ transport: { type: "http", url, headers } });
    const result = await (await client.tools())[tool].execute({}, { toolCallId: "1", messages: [] });
    await client.close();
    return result;
  },
  async openai(url, tool) {
    const { MCPServerStreamableHttp } = await import("@openai/agents-core");
    const server = new MCPServerStreamableHttp({ url, requestInit: { headers } });
    await server.connect();
    assert((await server.listTools()).some(({ name }) => name === tool), `${tool} is not listed`);
    const result = await server.callTool(tool, {});
    await server.close();
    return result;
  },
  async langchain(url, tool) {
    const { MultiServerMCPClient } = await import("@langchain/mcp-adapters");
    const client = new MultiServerMCPClient({ mcpServers: { gateway: { url, headers } } });
    const result = await (await client.getTools()).find(({ name }) => name.endsWith(tool)).invoke({});
    await client.close();
    return result;
  },
  async mastra(url, tool) {
    const { MCPClient } = await import("@mastra/mcp");
    const client = new MCPClient({ servers: { gateway: { url: new URL(url), requestInit: { headers } } } });
    const result = await (await client.listTools())[`gateway_${tool}`].execute({});
    await client.disconnect();
    return result;
  },
};

for (let i = 0; i < targets.length; i += 2) console.log(JSON.stringify(await clients[framework](targets[i], targets[i + 1])));
