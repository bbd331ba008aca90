package callcause

import (
	"cmp"
	"strings"
)

// An Outage is a failure that affects nearly all requests to a server. Cause can be empty.
type Outage struct {
	Call
	Connecting bool // the requests precede any call, so a test of the server repeats them
	Process    bool // a node runs the server

	Target string // of a redirect, quoted for a shell; can be empty
}

const (
	listFailures = "To list the failed calls, {run} mcpraft calls ls --on server/{alias} --failed"
	readLog      = "Read the server's log, and check the services that it depends on. " + listFailures
)

// outageSteps replaces the next steps that suit only a single call. A test of the server calls no tool, so
// it can pass while every call fails.
var outageSteps = map[string]string{
	HTTPStatus:     "Read the logs of the server, and of any proxy in front of it. " + listFailures,
	RPCError:       readLog,
	ToolError:      readLog,
	BadResponse:    readLog,
	EmptyResponse:  readLog,
	NotMCP:         "Check any proxy or sign-in page in front of the server. " + listFailures,
	ConnectionLost: "Check whether the server crashes, or whether a proxy closes its connections. " + listFailures,
	Unavailable:    "For the server's state, " + showServer,
	LoginRequired:  "The server rejects the tokens of connected accounts. To check the scopes and the provider, " + showServer,
	Timeout:        "Check whether the server hangs. If its tools need more time, {run} mcpraft upstreams set {alias} --request-timeout 1h",
	Internal:       "Search the node's log for the error, and report a bug. To read the log, {run} mcpraft logs {node}",
}

// Explain returns why the requests fail, and what an operator can do.
func (o Outage) Explain() (string, Step) {
	t, known := table[o.Cause]
	statusStep := o.statusStep()
	if o.Cause == Canceled {
		t = abandoned
	} else if o.isPageForJSON() {
		t = pageForJSON
	} else if o.httpFailure() != 0 {
		t, o.Cause = table[HTTPStatus], HTTPStatus
	} else if !known {
		t.sentence = "The cause is unknown"
	}
	replaced := outageSteps[o.Cause]
	logged := o.Cause == "" || o.Cause == RPCError || o.Cause == ToolError || General(o.Cause) == BadResponse
	var next string
	switch {
	case o.InClients:
		next = checkClient
	case o.Target != "":
		next = "If you trust the new address, {run} mcpraft upstreams set {alias} --url " + o.Target
	case statusStep != "":
		next = statusStep
	case o.Process && logged:
		next = table[ProcessExited].next
	case o.Connecting && o.Cause == NotMCP:
		next = t.next
	case !known, o.Connecting && (replaced != "" || !IsError(o.Cause)):
		next = "For the reason, " + testServer
	default:
		next = cmp.Or(replaced, t.next)
	}
	if o.Node == "" {
		next = strings.NewReplacer("node {node}", "each node", "{node}", "NODE").Replace(next)
	}
	return o.fill(t.sentence, next)
}

// ProviderStep returns the next step if the logins or token refreshes of a server fail.
func ProviderStep(alias string) Step {
	return Run("Check the provider's status, and the gateway's client there. To see the provider and the client,", "mcpraft upstreams show "+alias)
}
