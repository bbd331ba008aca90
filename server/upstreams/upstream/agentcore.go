package upstream

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Amazon Bedrock AgentCore Runtime runs a server in a microVM for each of its own sessions, and reports its own
// failures as JSON-RPC errors. See "MCP protocol contract" in its developer guide.

var agentCoreURL = regexp.MustCompile(`/runtimes/[^?]+/invocations/?(?:\?|$)`)

const headerRuntimeSession = "X-Amzn-Bedrock-Agentcore-Runtime-Session-Id"

// addRuntimeSession names the runtime session of c in the header of a modern request, which would otherwise start
// a microVM. Callers can choose the ID, so every node derives the same one and stores nothing.
func (up *upstream) addRuntimeSession(header http.Header, c *Caller) {
	if up.agentCore && header[headerRuntimeSession] == nil {
		id := up.ups.keys.MAC("runtime session", []byte(up.rec.Alias), []byte(c.Principal.Issuer), []byte(c.Principal.Subject+c.holder.Suffix()))
		header[headerRuntimeSession] = []string{fmt.Sprintf("mcpraft-%x", id)} // at least 33 characters
	}
}

// runtimeRejection converts the runtime's own errors to the HTTP rejections that they stand for. It returns any
// other outcome unchanged.
func runtimeRejection(reply *mcp.Message, err error) (*mcp.Message, error) {
	failure := reply
	if r, ok := errors.AsType[*rejection](err); ok && !r.throttled() {
		failure = r.failure
	}
	if failure == nil || failure.Err() == nil {
		return reply, err
	}
	e := failure.Err()
	is := func(code int, text string) bool { return e.Code == code && strings.HasPrefix(e.Message, text) }
	switch {
	case err == nil && is(-32010, "Received error (404) from runtime"): // a new microVM does not know the session
		return nil, &rejection{status: http.StatusNotFound, text: sanitize(e.Message)}
	case is(-32005, "Session operation in progress"), is(-32003, "Rate limit exceeded"):
		r := &rejection{status: http.StatusTooManyRequests, reason: sanitize(e.Message), runtimeBusy: true}
		r.failure = r.withDelay(failure)
		return nil, r
	}
	return reply, err
}
