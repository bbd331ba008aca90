package trace

// Attributes of the conventions of OpenTelemetry for MCP, whose names may still change: no other file has
// them.
const (
	Method     = "mcp.method.name"
	Tool       = "gen_ai.tool.name"
	Prompt     = "gen_ai.prompt.name"
	Resource   = "mcp.resource.uri"
	Protocol   = "mcp.protocol.version"
	RPCID      = "jsonrpc.request.id"
	GenAI      = "gen_ai.operation.name"
	ErrorType  = "error.type"
	StatusCode = "rpc.response.status_code"
	Transport  = "network.transport"     // tcp or pipe
	Network    = "network.protocol.name" // http or websocket; absent for bare TCP
	Session    = "mcp.session.id"        // see [Hashed]

	ExecuteTool = "execute_tool" // GenAI of a call of a tool
)

// Attributes of our own.
const (
	Upstream  = "mcpraft.upstream"
	Node      = "mcpraft.node"
	RequestID = "mcpraft.request_id" // as in logs and errors
	Waited    = "mcpraft.waited"     // how long, see [Wait]
	Cache     = "mcpraft.cache"      // the level that had the result
)
