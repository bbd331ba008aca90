package cause

// A text explains one cause. Call.fill replaces the words in braces.
type text struct {
	sentence string
	next     string // for an operator; a command comes last, after "run: "
	own      string // the next step for the caller
}

const (
	askAdministrator = "Give the request ID to an administrator."
	tryAgain         = "If this continues, give the request ID to an administrator."
	checkClient      = "The client runs this server. Read the server's log in the client, and restart the client."

	showServer  = "run: mcpraft upstreams show {alias}"
	readMessage = "The client received the server's message. An audit rule with errors: text records such messages."
)

var table = map[string]text{
	Denied: {
		"A policy denied the call",
		"Check that the caller's token and session are still valid, and that the caller is not blocked.",
		"Ask an administrator for access.",
	},
	InvalidRequest: {
		"The gateway rejected the request as invalid",
		"The client received the reason. Correct the request, or reconnect the client if its session has ended.",
		"Reconnect or update your client.",
	},
	UnknownName: {
		"No {kind} has this name",
		"Refresh the client's list. To check that the server is enabled and listed, run: mcpraft upstreams ls",
		"Reconnect your client to refresh its list, or ask an administrator for access.",
	},
	LoginRequired: {
		"No working account is connected to {server}",
		"The user can connect an account at /connections. For a shared account, run: mcpraft upstreams login {alias}",
		"Connect your account. If the server uses a shared account, ask an administrator.",
	},
	AddressBlocked: {
		"The address of {server} is not allowed",
		"For a private address, set upstreams.allow_private on every node. To check the URL, " + showServer,
		askAdministrator,
	},
	DNS: {
		"The host name of {server} did not resolve",
		"Check DNS on node {node}. To check the URL, " + showServer,
		tryAgain,
	},
	Connect: {
		"The gateway could not connect to {server}",
		"Check that the server is running, and that node {node} can reach it. For its address and health, " + showServer,
		tryAgain,
	},
	TLS: {
		"The TLS handshake with {server} failed",
		"Check the server's certificate, and that its port uses TLS. For the reason, run: mcpraft upstreams test {alias}",
		askAdministrator,
	},
	Unavailable: {
		"{server} or the gateway was unavailable",
		"Check that the server is enabled. For the problems of servers and nodes, run: mcpraft status",
		tryAgain,
	},
	Overloaded: {
		"The gateway had no capacity for the call",
		"Send fewer calls at once, or increase the server's pool size. For its pool, " + showServer,
		tryAgain,
	},
	HTTPStatus: {
		"{server} responded with HTTP {status}",
		"Read the logs of the server, and of any proxy in front of it, at the time of the call.",
		tryAgain,
	},
	RPCError:  {"{server} responded with JSON-RPC error {reason}", readMessage, "Your client received the server's message."},
	ToolError: {"The tool reported an error", readMessage, "Your client received the tool's message."},
	BadResponse: {
		"{server} sent a response that the gateway cannot use",
		"The response was invalid or too large, and the client received the reason. To check the URL and protocol, " + showServer,
		askAdministrator,
	},
	ConnectionLost: {
		"The connection to {server} was lost before it responded",
		"Check whether the server restarted, or whether a proxy closes slow connections.",
		tryAgain,
	},
	ProcessExited: {
		"The process of {server} exited or did not start",
		"To read its output, run: mcpraft upstreams logs {alias}",
		tryAgain,
	},
	Timeout: {
		"{server} did not respond in time",
		"If the tool needs more time, run: mcpraft upstreams set {alias} --request-timeout 1h",
		tryAgain,
	},
	Canceled: {
		"The call was canceled before it finished",
		"The client canceled, disconnected or sent no input, or its session or task was ended. Check the client's timeout.",
		"If you did not cancel it, increase your client's timeout.",
	},
	NodeLost: {
		"A gateway node stopped or became unreachable",
		"To check the nodes, run: mcpraft status",
		tryAgain,
	},
	Internal: {
		"The gateway had an internal error",
		"Search the log of node {node} for the request ID, and report a bug.",
		askAdministrator,
	},
}

// denials refines Denied by the event's denial.
var denials = map[string]text{
	"role":       {"No role allows this call", "To see the user's permissions, run: mcpraft auth can-i {action} {resource} --as {user}", askAdministrator},
	"scope":      {"The token lacks a required scope", "The user must sign in again, and grant the scope that the client requests.", "Sign in again from your client."},
	"hidden":     {"The {kind} is hidden, or its definition is not approved", "To see what the server withholds, " + showServer, askAdministrator},
	"rate_limit": {"{limit} was exceeded", "Wait, or raise the limit. To see the limits, run: mcpraft limits ls", "Wait before you try again."},
	"block":      {"The user or client is blocked", "To see the blocks, run: mcpraft auth export", askAdministrator},
	"token":      {"The token was rejected", "The user must sign in again, or use a new API token.", "Sign in again from your client."},
	"guardrail":  {"{guardrail} blocked the call", "To review the guardrails, run: mcpraft guardrails ls", "Change the request, or ask an administrator."},
	"approval":   {"The call had no approval", "The approval was pending, denied or expired. For its state, run: mcpraft approvals {approval}", "Repeat the call after it is approved."},
}

// statusSteps refines the next step of HTTPStatus.
var statusSteps = map[int]string{
	401: "The server rejected the gateway's credential, or needs one. To check it, " + showServer,
	403: "Check what the server allows for the account or credential that the gateway uses. To see which one that is, " + showServer,
	404: "At a REST API, the requested object may not exist. To check the URL, " + showServer,
	429: "The server limits its request rate. Wait, or raise the quota at the server.",
}

var (
	withheld = text{
		"{guardrail} withheld the result",
		"The server ran the call. To review the guardrails, run: mcpraft guardrails ls",
		"The server ran the call, so do not repeat it. " + askAdministrator,
	}
	noResult = text{
		"No result recorded",
		"The call is still running, or node {node} stopped before it ended. To check the node, run: mcpraft status",
		"The call is still running, or it was interrupted. Check its effect before you repeat it.",
	}
	unknownRepeat = text{
		"Not sent, because the outcome of an identical call is unknown",
		"To find the first call, run: mcpraft calls ls --user {user}",
		"The gateway sends an identical call again only after a waiting period.",
	}
	unrecorded = text{
		"The call ended with {reason}",
		"The event is from another release, and has no cause that this node knows. The client received the reason.",
		tryAgain,
	}
)

const mayHaveRun = "The call may have run. Check its effect before retrying. "
