package upstream

import (
	"context"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/server/mcp"
)

// A tool controls the text and the code of its error, and many servers derive the HTTP status from
// them. A tool call is therefore resent only on evidence that a tool cannot produce:
//
//   - Nothing was written to the connection.
//   - The server's HTTP layer rejected the request or its credential.
//   - A harmless request in the same session fails in the same way.
//   - A separate request shows that the server's era or the tool's headers have changed.

// mayRunTool reports whether a request with the given method must not run twice. That includes the
// methods that MCP does not define.
func mayRunTool(method string) bool {
	return method == mcp.ToolsCall || !slices.Contains(definedMethods, method)
}

var definedMethods = mcp.Methods()

// handleRejection handles the rejection of out, and reports whether to resend the request.
func (p *path) handleRejection(ctx context.Context, out *call, r *rejection) (resend bool) {
	once := mayRunTool(out.method)
	if once && out.streamed.Load() {
		return false // the tool has started; the next request finds out if the session is lost
	}
	if p.state != nil && r.provesSessionLost(p.state.id != "") {
		resend = !once || out.rejectedByTransport(r)
		if !resend {
			probe := p.probeLike(ctx, out.caller, r)
			if !probe.provesSessionLost(p.state.id != "") {
				return false
			}
			resend = r.unprocessedLike(probe)
		}
		p.up.metrics.sessionLost()
		r.repeatedLoss = p.up.sessionLosses.add(p.state) && resend
		p.session.markLost(ctx, p.state)
		if p.state.channel != nil {
			p.state.channel.close()
		}
		return resend
	}
	if r.status == http.StatusUnauthorized && !r.isUnknownSession() && p.up.invalidateCredential(p.sentCredential) {
		return true
	}
	if renewed, unprocessed := p.renewIfLost(ctx, once, r); renewed {
		p.renewed = true
		return unprocessed
	}
	switch {
	case r.status == http.StatusUnauthorized:
		return r.isUnknownSession() && p.up.invalidateCredential(p.sentCredential)
	case p.era != nil && p.era.modern && r.code() == mcp.CodeHeaderMismatch && out.method == mcp.ToolsCall:
		return p.state == nil && p.up.tools.refresh(ctx, p, out.caller) == nil && out.hadOutdatedHeaders()
	case p.eraContradictedBy(r):
		return p.up.eraChanged(ctx, p.era)
	}
	return false
}

// rejectedByTransport reports whether r, which has a 4xx status, cannot be the response of the
// request's handler.
func (c *call) rejectedByTransport(r *rejection) bool {
	if c.path.channel() != nil {
		return true // handlers respond on the channel
	}
	fromHandler := r.failure != nil && r.failure.ID() != "" && isResponseTo(r.failure, c.id)
	return !fromHandler && (r.status == http.StatusNotFound || r.status == http.StatusGone)
}

// hadOutdatedHeaders reports whether the tool's latest definition requires other headers than c had.
func (c *call) hadOutdatedHeaders() bool {
	base := maps.Clone(c.header)
	maps.DeleteFunc(base, func(name string, _ []string) bool { return strings.HasPrefix(name, mcp.HeaderParamPrefix) })
	return !maps.EqualFunc(c.header, c.path.modernHeader(base, c.method, c.message.Params()), slices.Equal)
}

// unprocessedLike reports whether the request of r was not processed, given that a harmless request in
// the same session got the rejection probe. A tool can fail just before its session ends, so the two
// rejections must agree in everything that does not identify a request.
func (r *rejection) unprocessedLike(probe *rejection) bool {
	return r.sameStatusAndCode(probe) && r.hasID() == probe.hasID() && r.template() == probe.template() &&
		(r.isUnknownSession() || !r.mayBeCrash())
}

// hasID reports whether r is a JSON-RPC response to a specific request.
func (r *rejection) hasID() bool {
	return r.failure != nil && r.failure.ID() != "" && r.failure.ID() != "null"
}

// template returns the message of r without the method, IDs and times.
func (r *rejection) template() string {
	explicit := r.isUnknownSession()
	return word.ReplaceAllStringFunc(withoutMethods.Replace(r.lowerMessage()), func(w string) string {
		if strings.ContainsAny(w, "0123456789") && (explicit || len(w) >= minIDLength) {
			return ""
		}
		return w
	})
}

// minIDLength separates request IDs and times from error numbers.
const minIDLength = 8

var word = regexp.MustCompile(`[a-z0-9_:./+=-]+`)

// withoutMethods removes the method, which some servers repeat in their error.
var withoutMethods = strings.NewReplacer(mcp.ToolsCall, "", mcp.ToolsList, "", mcp.Ping, "")
