// Package frameworks calls tools through a real cluster with third-party clients: mcp-go, and the MCP clients
// of the Vercel AI SDK, OpenAI Agents, LangChain and Mastra. Run make frameworks, which installs them at the
// versions in package-lock.json and mcpgo/go.mod.
package frameworks
