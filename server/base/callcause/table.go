package callcause

// A text explains one cause. Call.fill replaces the words in braces.
type text struct {
	sentence string
	next     string // for an operator; a command comes last, after {run}
	own      string // the next step for the caller
}

const (
	askAdministrator = "Give the request ID to an administrator."
	tryAgain         = "If this continues, give the request ID to an administrator."
	checkClient      = "The client runs this server. Read the server's log in the client, and restart the client."

	missingObject = "The requested object may not exist. If every request fails, the API's base URL or its description is out of date. To check them, " + showServer
	movedServer   = "The server may have moved, and most MCP servers use the path /mcp. To check the URL, " + showServer
	movedAPI      = "The API has moved, or redirects to a sign-in page. The client received the new address. To compare it with the base URL, " + showServer
	requestAgain  = "Call again to request a new approval."

	showServer   = "{run} mcpraft upstreams show {alias}"
	testServer   = "{run} mcpraft upstreams test {alias}"
	showApproval = "{run} mcpraft approvals {approval}"
	userCalls    = "To see the user's other calls, {run} mcpraft calls ls --user {user}"
	readMessage  = "The client received the server's message. To record such messages, {run} mcpraft audit settings --record-errors {alias}"
)

var table = map[string]text{
	Denied: {
		"A policy denied the call",
		"Check that the caller's token and session are still valid, and that the caller is not blocked. " + userCalls,
		"Ask an administrator for access.",
	},
	InvalidRequest: {
		"The gateway rejected the request as invalid",
		"The client received the reason. Correct the request, or reconnect the client if its session has ended. " + userCalls,
		"Reconnect or update your client.",
	},
	UnknownName: {
		"No {kind} has this name",
		"Refresh the client's list. To check that the server is enabled and listed, {run} mcpraft upstreams ls",
		"Reconnect your client to refresh its list, or ask an administrator for access.",
	},
	LoginRequired: {
		"No working account is connected to {server}",
		"The user can connect an account at /connections. For a shared account, {run} mcpraft upstreams login {alias}",
		"Connect your account. If the server uses a shared account, ask an administrator.",
	},
	AddressBlocked: {
		"The address of {server} is not allowed",
		"For a private address, set upstreams.allow_private: true on every node, and run mcpraft config reload. To check the URL, " + showServer,
		askAdministrator,
	},
	DNS: {
		"The host name of {server} did not resolve",
		"Check DNS on node {node}. To check the URL, " + showServer,
		tryAgain,
	},
	Connect: {
		"The gateway could not connect to {server}",
		"Check that the server is running, and that node {node} can reach it. To test it, " + testServer,
		tryAgain,
	},
	TLS: {
		"The TLS handshake with {server} failed",
		"Check the server's certificate, and that its port uses TLS. For the reason, " + testServer,
		askAdministrator,
	},
	Unavailable: {
		"{server} or the gateway was unavailable",
		"Check that the server is enabled. For the problems of servers and nodes, {run} mcpraft status",
		tryAgain,
	},
	Overloaded: {
		"The gateway had no capacity for the call",
		"Send fewer calls at once, or increase the server's pool size. For its pool, " + showServer,
		tryAgain,
	},
	HTTPStatus: {
		"{server} responded with HTTP {status}",
		"Read the logs of the server, and of any proxy in front of it, at the time of the call. To test the server now, " + testServer,
		tryAgain,
	},
	RPCError:  {"{server} responded with JSON-RPC error {reason}", readMessage, "Your client received the server's message."},
	ToolError: {"The tool reported an error", readMessage, "Your client received the tool's message."},
	BadResponse: {
		"{server} sent a response that the gateway cannot use",
		"The client received the reason. To test the server, " + testServer,
		askAdministrator,
	},
	ConnectionLost: {
		"The connection to {server} was lost before it responded",
		"Check whether the server restarted, or whether a proxy closes slow connections. To test the server now, " + testServer,
		tryAgain,
	},
	ProcessExited: {
		"The process of {server} exited or did not start",
		"To read its output, {run} mcpraft upstreams logs {alias}",
		tryAgain,
	},
	Timeout: {
		"{server} did not respond in time",
		"If the tool needs more time, {run} mcpraft upstreams set {alias} --request-timeout 1h",
		tryAgain,
	},
	Canceled: {
		"The call was canceled before it finished",
		"The client canceled, disconnected or sent no input, or its session or task was ended. Check the client's timeout. " + userCalls,
		"If you did not cancel it, increase your client's timeout.",
	},
	NodeLost: {
		"A gateway node stopped or became unreachable",
		"To check the nodes, {run} mcpraft status",
		tryAgain,
	},
	Internal: {
		"The gateway had an internal error",
		"Search the node's log for the request ID, and report a bug. To read the log, {run} mcpraft logs {node}",
		askAdministrator,
	},
	AwaitingApproval: {
		"The call was not sent, because an approver had not decided yet",
		"The client must call again after the decision. For the approval's current state, " + showApproval,
		"Repeat the call after it is approved.",
	},

	AwaitingConfirmation: {"The call was not sent, because its caller had not confirmed it yet", "Only the caller, or the owner of a laptop, can confirm it. For the approval's current state, " + showApproval, "Confirm the call under Approvals, and then repeat it."},
	ApprovalDenied:       {"The approval was denied", "To see who denied it and why, " + showApproval, "Do not repeat the call. The reason is under Approvals."},
	ApprovalExpired:      {"The approval expired", "Calling again requests a new approval. To see this approval, " + showApproval, requestAgain},
	ApprovalCanceled:     {"The approval was canceled by a change of the configuration", "Calling again requests a new approval. To see this approval, " + showApproval, requestAgain},
	ApprovalUsed:         {"An identical call used the approval", "To see when it was used, " + showApproval, "Check the effect of the identical call before you call again."},
	ApprovalNotRequested: {"The gateway could not request an approval", "The cluster may have had no leader. To check the nodes, {run} mcpraft status", "Repeat the call. " + tryAgain},
	ApprovalTooLarge:     {"The arguments were too large for an approval", "The caller must split the call. " + userCalls, "Split the call into smaller calls."},
	ApprovalLimit:        {"Too many approvals were open to request another", "Decide on the pending approvals. To list them, {run} mcpraft approvals ls", "Wait until approvers have decided on earlier calls."},
	ApprovalRunning:      {"An identical approved call had not finished", "The client must call again to get its result. " + userCalls, "Repeat the call to get its result."},
	ApprovalNotContinued: {"The retry did not continue an approved call", "The tool may have run earlier. " + userCalls, "Check the effect of the earlier call before you start again."},
	ProviderDenied:       {"The identity provider denied access to {server}", "Allow the user and the scopes in the identity provider's policy for this server. For the requested audience and scopes, {run} mcpraft credentials ls -o yaml", "Ask the administrator of your identity provider for access. A new sign-in does not help."},
	RunsInClients:        {"{server} runs in its clients, and is not at this endpoint", "The client must use the entry that mcpraft setup writes. To see the server, " + showServer, "Use your client's own entry for this server."},
	Disabled:             {"{server} is disabled", "To enable it, {run} mcpraft upstreams enable {alias}", "Ask an administrator to enable the server."},
	NotListed:            {"{server} has not been listed yet", "It may still be starting. For its state, " + showServer, tryAgain},
	ListFailed:           {"{server} could not be listed", "For the reason, " + showServer, tryAgain},
	ListOutdated:         {"The last list of {server} lacks this {kind}, and a new list could not be fetched", "For the reason, " + showServer, tryAgain},
	CredentialUnusable:   {"The gateway could not load or refresh its credential for {server}", "For the reason, " + testServer, askAdministrator},
	NoMemory:             {"The node had no free memory for messages", "Send fewer large messages at once, or add nodes. To see whose calls were affected, {run} mcpraft calls ls --cause no_memory", tryAgain},
	ConnectTimeout:       {"The connection attempt to {server} timed out", "Check that no firewall drops the packets of node {node}. For the server's address, " + showServer, tryAgain},
	ProxyFailed:          {"The gateway could not reach {server} through its proxy", "Check the proxy. On node {node}, correct HTTPS_PROXY or HTTP_PROXY, or add the server's host to NO_PROXY. For the reason, " + testServer, tryAgain},
	UntrustedCA:          {"The certificate of {server} is from a CA that the gateway does not trust", "If you trust that CA, {run} mcpraft upstreams set {alias} --server-ca FILE", askAdministrator},
	WrongName:            {"The certificate of {server} is for another name", "Correct the certificate. To expect its name instead, {run} mcpraft upstreams set {alias} --server-name NAME", askAdministrator},
	CertificateExpired:   {"The certificate of {server} has expired, or is not valid yet", "Renew the server's certificate, or check the clock of node {node}. For the dates, " + testServer, askAdministrator},
	ClientCertificate:    {"{server} requires a client certificate that the gateway lacks", "To set a certificate that the server accepts, {run} mcpraft upstreams set {alias} --client-cert FILE --client-key FILE", askAdministrator},
	NoTLS:                {"{server} does not use TLS on its port", "Correct the scheme or the port of its URL. To see the URL, " + showServer, askAdministrator},
	WebPage:              {"A web page responded in place of {server} (HTTP {status})", "A firewall or proxy may block node {node}. Allow the node there, and " + testServer, askAdministrator},
	CredentialMissing:    {"{server} requires a credential, and the gateway has none (HTTP {status})", "To send a token, {run} mcpraft upstreams set {alias} --header 'Authorization: Bearer TOKEN'", askAdministrator},
	LoginMissing:         {"{server} requires an OAuth login, and the gateway has none (HTTP {status})", "Use --login shared for one account, or for an account for each user, {run} mcpraft upstreams set {alias} --login personal", askAdministrator},
	HostRejected:         {"{server} rejects the Host header", "To send the name that it expects, such as localhost and its port, {run} mcpraft upstreams set {alias} --host-header HOST", askAdministrator},
	CredentialRejected:   {"{server} rejected the gateway's credential (HTTP {status})", "Replace the credential, or check what it allows. To see which credential is sent, " + showServer, askAdministrator},
	ScopeMissing:         {"{server} requires a scope that the gateway's token lacks", "The client received the scope. To see which credential needs it, " + showServer, askAdministrator},
	TooLarge:             {"The response of {server} exceeded the size limit", "The caller must request less data. To see how often this happens, {run} mcpraft calls ls --on server/{alias} --cause too_large", "Request less data."},
	NotMCP:               {"{server} responded with something other than MCP, such as a web page", "Check the URL, and any proxy or sign-in page in front of the server. To test it, " + testServer, askAdministrator},
	MalformedHTTP:        {"{server} sent a malformed HTTP response", "Check the port, and any proxy in front of the server. To test it, " + testServer, askAdministrator},
	EmptyResponse:        {"{server} ended its response without a message", "Read the server's log at the time of the call. To test the server now, " + testServer, tryAgain},
	UnsupportedEncoding:  {"{server} compressed its response in an unsupported way", "Make the server or its proxy honor Accept-Encoding: identity, and " + testServer, askAdministrator},
	UnsupportedVersion:   {"The gateway and {server} did not agree on a protocol version", "For the versions, " + testServer, askAdministrator},
	Redirect:             {"{server} redirects to another URL", "Register the final URL. To see it, " + testServer, askAdministrator},
	SessionsLost:         {"{server} keeps losing its sessions", "It may be several replicas behind a load balancer. If its name resolves to all of them, {run} mcpraft upstreams set {alias} --balance dns", askAdministrator},
	NotStarted:           {"The program of {server} could not be started", "For the reason, {run} mcpraft upstreams logs {alias}", askAdministrator},
}

// denials refines Denied by the event's denial.
var denials = map[string]text{
	"role":       {"No role allows this call", "To see the user's permissions, {run} mcpraft auth can-i {action} {resource} --as {user}", askAdministrator},
	"scope":      {"The token lacks a required scope", "The user must sign in again, and grant the scope that the client requests. " + userCalls, "Sign in again from your client."},
	"hidden":     {"The {kind} is hidden, or its definition is not approved", "To see what the server withholds, " + showServer, askAdministrator},
	"rate_limit": {"{limit} was exceeded", "Wait, or raise the limit. To see the limits, {run} mcpraft limits ls", "Wait before you try again."},
	"block":      {"The user or client is blocked", "To see the blocks, {run} mcpraft export", askAdministrator},
	"token":      {"The token was rejected", "The user must sign in again, or use a new API token. " + userCalls, "Sign in again from your client."},
	"guardrail":  {"{guardrail} blocked the call", "To review the guardrails, {run} mcpraft guardrails ls", "Change the request, or ask an administrator."},
	"approval":   {"The call had no approval", "The approval was pending, denied or expired. For its state, " + showApproval, "See the approval's state under Approvals."},
}

// statusSteps refines the next step of HTTPStatus.
var statusSteps = map[int]string{
	301: movedAPI, 302: movedAPI, 307: movedAPI, 308: movedAPI,
	401: "The server rejected the gateway's credential, or needs one. To check it, " + showServer,
	403: "Check what the server allows for the account or credential that the gateway uses. To see which one that is, " + showServer,
	421: table[HostRejected].next,
	429: "The server limits its request rate. Wait, or raise the quota at the server. To see who calls it, {run} mcpraft calls ls --on server/{alias}",
}

var (
	abandoned = text{
		sentence: "{server} did not respond, and the clients gave up",
		next:     "Check whether the server hangs. If its tools need more time, increase the clients' timeouts. " + listFailures,
	}
	pageForJSON = text{
		"{server} responded with an HTML page instead of JSON (HTTP {status})",
		"The client received the page. Check for a proxy's sign-in page, an expired credential or a wrong base URL. To see the URL and the credential, " + showServer,
		askAdministrator,
	}
	checkFailed = text{
		"{guardrail} blocked a message, because its check failed",
		"If the guardrail calls a service, repair that service. For the error, {run} mcpraft guardrails ls",
		tryAgain,
	}
	conditionFailed = text{
		"{guardrail} blocked a message, because its condition could not be evaluated",
		"The client received the reason, such as a missing argument. Correct the call, or guard the argument with has(args.NAME). To see the condition, {run} mcpraft guardrails show {guardrail_name}",
		"Check that the call has all its arguments. " + tryAgain,
	}
	withheld = text{
		"{guardrail} withheld the result",
		"The server ran the call. To review the guardrails, {run} mcpraft guardrails ls",
		"The server ran the call, so do not repeat it. " + askAdministrator,
	}
	noResult = text{
		"No result recorded",
		"The call is still running, or node {node} stopped before it ended. To check the node, {run} mcpraft status",
		"The call is still running, or it was interrupted. Check its effect before you repeat it.",
	}
	unknownRepeat = text{
		"Not sent, because the outcome of an identical call is unknown",
		"To find the first call, {run} mcpraft calls ls --user {user}",
		"The gateway sends an identical call again only after a waiting period.",
	}
	unrecorded = text{
		"The call ended with {reason}",
		"The event is from another release, and has no cause that this node knows. The client received the reason.",
		tryAgain,
	}
)

const mayHaveRun = "The call may have run. Check its effect before retrying. "
