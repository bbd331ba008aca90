package callcause

import (
	"cmp"
	"strings"
)

// The subcauses of requests that the gateway rejects before it looks for a server.
const (
	Challenge      = Denied + "/oauth_challenge" // makes a working client sign in, or refresh its token
	TokenExpired   = Denied + "/token_expired"
	TokenRevoked   = Denied + "/token_revoked"
	TokenStopped   = Denied + "/token_stopped"
	ForeignOrigin  = Denied + "/foreign_origin"
	ForeignHost    = Denied + "/foreign_host"
	Firewall       = Denied + "/firewall"
	UnknownPath    = InvalidRequest + "/unknown_path"
	UnknownSession = InvalidRequest + "/unknown_session"
	UnknownVersion = InvalidRequest + "/unknown_version"
	NoSession      = InvalidRequest + "/no_session"
	NoBatches      = InvalidRequest + "/no_batches"
)

type causedError struct {
	error
	code string
}

func (e *causedError) Unwrap() error     { return e.error }
func (e *causedError) CallCause() string { return e.code }

// With attaches a cause to err without changing what any client receives.
func With(code string, err error) error { return &causedError{err, code} }

// A Request is a [Call], or any other request of an MCP client.
type Request struct {
	Call
	IsCall     bool
	InSession  bool
	TokenCheck string // the check that its token failed, or ""
}

const (
	userFailures  = "To see the user's other failures, {run} mcpraft calls ls --failed --user {user}"
	correctClient = "The client received the details. Correct or update the client. " + userFailures
	renewToken    = "A user must sign in again, and an API token must be replaced. To list the API tokens, {run} mcpraft token ls"
)

var rejections = map[string]text{
	Challenge:      {sentence: "The client was asked to sign in, or to refresh its token", next: noToken.next},
	TokenExpired:   {sentence: "The token has expired", next: renewToken},
	TokenRevoked:   {sentence: "The token was revoked, or its sign-in has ended", next: renewToken},
	TokenStopped:   {sentence: "The API token has stopped, because {creator} is blocked or deactivated", next: "If a service still needs the token, become its creator, and give the service the new secret. To do so, {run} mcpraft token rotate {token}"},
	ForeignOrigin:  {sentence: "The request came from a web page whose origin is not allowed", next: "The client received the origin. If you trust it, add it to mcp.allowed_origins on every node."},
	ForeignHost:    {sentence: "The Host header does not name this machine", next: "Connect to 127.0.0.1 or localhost. Behind a proxy, set auth.public_url on node {node}."},
	Firewall:       {sentence: "The firewall denies the client's address", next: "To see the rules, {run} mcpraft firewall show"},
	UnknownPath:    {sentence: "The node serves nothing at this path", next: "Correct the client's URL. It must end in /mcp or /servers/NAME/mcp. A path that ends in /sse needs mcp.sse: true."},
	UnknownSession: {sentence: "The session has ended, or belongs to another user or endpoint", next: "The client must open a new session. Reconnect the client if it does not. " + userFailures},
	UnknownVersion: {sentence: "The client's protocol version is missing or not supported", next: correctClient},
	NoSession:      {sentence: "The request needs a session, and names none", next: "The client must send initialize first. Check that no proxy removes Mcp-Session-Id. " + userFailures},
	NoBatches:      {sentence: "The client's protocol version does not allow batches", next: "The client must send one message in each request. " + userFailures},
}

// invalidRequests refines InvalidRequest by the event's reason.
var invalidRequests = map[string]text{
	"too_large":          {sentence: "The message exceeded a size limit", next: "The client received the limit. Send a smaller message, or raise mcp.max_request_size on every node."},
	"method_not_allowed": {sentence: "The endpoint does not offer this HTTP method or stream", next: "The client must use Streamable HTTP, and begin with a POST. An HTTP+SSE client can connect through mcpraft stdio."},
	"unsupported_format": {sentence: "The message has an unsupported content type or encoding", next: correctClient},
	"-32700":             {sentence: "The message is not valid JSON", next: correctClient},
	"-32600":             {sentence: "The message is not a valid MCP request", next: correctClient},
	"-32601":             {sentence: "The endpoint does not have this method", next: correctClient},
	"-32020":             {sentence: "The request is invalid, because its MCP headers do not match its message", next: "Check that no proxy removes the Mcp- headers. " + correctClient},
	"-32021":             {sentence: "The client lacks a capability that the request needs", next: correctClient},
	"-32022":             rejections[UnknownVersion],
}

var (
	noToken      = text{sentence: "The request had no valid token", next: "A client with OAuth signs in after this response. For another client, {run} mcpraft token create NAME"}
	unknownToken = text{sentence: "The API token is revoked, incomplete or from another cluster", next: "Give the client a current token. To list the API tokens, {run} mcpraft token ls"}
	nodeFull     = text{sentence: "The node had no capacity for the request", next: "The client can retry. For the limit that is reached, {run} mcpraft status"}
	noRole       = text{sentence: "No role allows this request", next: "Grant the user a role on the server. To see who has which role, {run} mcpraft auth review"}
)

// Explain is like [Call.Explain], but also explains the errors of tokens, transports and sessions.
func (r *Request) Explain() (sentence string, next Step) {
	if t := r.rejection(); t.sentence != "" {
		return r.fill(t.sentence, t.next)
	}
	sentence, next = r.Call.Explain()
	if !r.IsCall { // only --failed lists such requests
		sentence = strings.Replace(sentence, " call", " request", 1)
		next.Command = strings.Replace(next.Command, "calls ls ", "calls ls --failed ", 1)
	}
	return sentence, next
}

func (r *Request) rejection() text {
	switch t, known := rejections[r.Cause]; {
	case known:
		return t
	case r.TokenCheck == "api_token":
		return unknownToken
	case r.TokenCheck != "":
		return text{
			sentence: "The token was rejected because of its " + cmp.Or(tokenParts[r.TokenCheck], r.TokenCheck),
			next:     "Compare the token's value with the expected value. Correct the identity provider, or auth.issuers on every node.",
		}
	case r.Outcome != "refused":
		return text{}
	case r.Cause == Denied && r.Reason == "unauthenticated" && r.User == "nobody":
		return noToken
	case r.Cause == InvalidRequest && r.Reason == "not_found" && r.InSession && !strings.HasPrefix(r.Action, "tasks."):
		return rejections[UnknownSession]
	case r.Cause == InvalidRequest:
		return invalidRequests[r.Reason]
	case !r.IsCall && r.Denial == "role":
		return noRole
	case r.Cause == Overloaded && (r.Server == "" || r.Action == "request"):
		return nodeFull
	}
	return text{}
}

// tokenParts names what a check examines, if the check's name does not.
var tokenParts = map[string]string{"expired": "expiry time", "not_yet_valid": "start time", "key_id": "key ID"}
