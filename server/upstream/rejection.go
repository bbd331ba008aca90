package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/pipe"
)

// handleErrorEvent is the name of the SSE event in which some servers report a failure.
const errorEvent = "error"

const noReason = "no reason given"

// rejectionFault converts a rejection into the error that the caller receives. Its kind is never
// Unauthenticated or Forbidden, because clients would blame their own token.
func (up *upstream) rejectionFault(r *rejection, f func(fault.Kind, string, ...any) *fault.Error) *fault.Error {
	alias := up.rec.Alias
	var e *fault.Error
	switch {
	case r.status == http.StatusTooManyRequests || r.status == http.StatusServiceUnavailable:
		e = f(fault.Overloaded, "upstream %q is busy (HTTP %d)", alias, r.status)
	case r.status == http.StatusForbidden && r.retryAfter > 0: // a rate limit, regardless of the credential
		e = f(fault.Unreachable, "upstream %q rejected the request (HTTP %d)", alias, r.status)
	case r.status == http.StatusUnauthorized || r.status == http.StatusForbidden:
		e = up.credentialFault(r, f)
	case r.failure != nil:
		e = f(fault.Unreachable, "upstream %q rejected the request", alias)
	case r.status >= 300 && r.status < 400:
		// The body of a redirect repeats an address that callers need not know.
		return f(fault.Unreachable, "upstream %q redirects to another URL (HTTP %d)", alias, r.status).
			WithHint("an administrator can register the final URL: mcpraft upstreams set %s --url URL", alias)
	case r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed || r.status == http.StatusGone:
		e = f(fault.Unreachable, "no MCP server found at the URL of upstream %q (HTTP %d)", alias, r.status).
			WithHint("most servers use the path /mcp, and older servers use /sse: mcpraft upstreams set %s --url URL", alias)
	case r.status >= 500:
		e = f(fault.OutcomeUnknown, "upstream %q failed (HTTP %d)", alias, r.status)
	default:
		e = f(fault.Unreachable, "upstream %q rejected the request (HTTP %d)", alias, r.status)
	}
	reason := r.reason
	if r.status < 300 { // readRejection did not create r
		reason = r.text
		if r.failure != nil {
			reason = sanitize(r.failure.Err().Message)
		}
	} else {
		e.WithDetail(mcp.DetailUpstreamStatus, strconv.Itoa(r.status))
	}
	if reason != "" && !markup.MatchString(reason) {
		e.Message += ": " + reason
	}
	if r.retryAfter > 0 {
		e.After(r.retryAfter).Hint = strings.TrimSuffix(tryAgainIn(r.retryAfter)+"; "+e.Hint, "; ")
	}
	return e
}

// tryAgainIn states a delay in words, because models see only the message of an error.
func tryAgainIn(d time.Duration) string {
	return fmt.Sprintf("try again in %d s", (d+time.Second-1)/time.Second)
}

// credentialFault returns the error for an upstream that rejects the gateway's credential, or
// requires one.
func (up *upstream) credentialFault(r *rejection, f func(fault.Kind, string, ...any) *fault.Error) *fault.Error {
	alias := up.rec.Alias
	switch {
	case up.rec.Credential != "":
		return f(fault.Unreachable, "upstream %q rejected this gateway's credentials (HTTP %d)", alias, r.status).
			WithHint("an administrator can replace credential %q: mcpraft credentials add --help", up.rec.Credential)
	case up.rec.SecretRef != "":
		return f(fault.Unreachable, "upstream %q rejected this gateway's credentials (HTTP %d)", alias, r.status).
			WithHint("an administrator can update the file of upstream secret %q on every node", up.rec.SecretRef)
	case up.rec.ClientCredential != "":
		return f(fault.Unreachable, "upstream %q does not accept the client certificate %q (HTTP %d)", alias, up.rec.ClientCredential, r.status).
			WithHint("%s, or add the token that it requires with --header", up.clientCertificateHint())
	default:
		return f(fault.Unreachable, "upstream %q requires credentials, but none are configured (HTTP %d)", alias, r.status).
			WithHint("an administrator can add credentials: mcpraft upstreams set %s --header 'Authorization: Bearer TOKEN'", alias)
	}
}

// rejectsAll reports whether the rejection applies to any request of the gateway, so that another
// protocol version or transport would not help.
func (r *rejection) rejectsAll() bool {
	return r.status == http.StatusUnauthorized || r.status == http.StatusForbidden || r.throttled()
}

// throttled reports whether the upstream requires a delay before the next request.
func (r *rejection) throttled() bool {
	return r.status == http.StatusTooManyRequests || r.retryAfter > 0
}

// withDelay returns the JSON-RPC error in the body of r as the caller receives it. If the upstream
// requires a delay, the error gains the HTTP status and the delay, which are otherwise lost.
func (r *rejection) withDelay(failure *mcp.Message) *mcp.Message {
	if !r.throttled() {
		return failure
	}
	e := *failure.Err()
	e.Message = cmp.Or(r.reason, http.StatusText(r.status))
	if e.Data != nil && e.Data[0] != '{' && string(e.Data) != "null" {
		e.Data = mcp.WithField(nil, e.Data, "upstream")
	}
	setDefault := func(value []byte, object, name string) {
		if parent := mcp.Field(e.Data, object); parent == nil || parent[0] == '{' && mcp.Field(parent, name) == nil {
			e.Data = mcp.WithField(e.Data, value, object, name)
		}
	}
	setDefault(mcp.Quote(strconv.Itoa(r.status)), "details", mcp.DetailUpstreamStatus)
	if r.status < 500 || r.status == http.StatusServiceUnavailable {
		setDefault(mcp.Quote(fault.Overloaded.String()), "gateway", "reason")
		setDefault([]byte("true"), "gateway", "retryable")
	}
	if r.retryAfter > 0 && mcp.Field(e.Data, "gateway", "retry_after_ms") == nil {
		setDefault(strconv.AppendInt(nil, (r.retryAfter+time.Millisecond-1).Milliseconds(), 10), "gateway", "retry_after_ms")
		e.Message += "; " + tryAgainIn(r.retryAfter)
	}
	return mcp.Failed(failure.ID(), &e)
}

// readErrorEvent returns the JSON-RPC error in an error event, or nil, and a fault with the event's
// reason. The upstream accepted the request before it sent the event, so it may have run it.
func (s *site) readErrorEvent(data []byte, sent *credential) (*mcp.Message, *fault.Error) {
	data = []byte(s.secrets(sent).Replace(string(data)))
	m := failureIn(data)
	if m != nil {
		e := *m.Err()
		e.Message = cmp.Or(s.reasonIn(nil, mcp.Quote(e.Message), sent), noReason)
		m = mcp.Failed(m.ID(), &e)
	}
	alias, reason := s.up.rec.Alias, cmp.Or(s.reasonIn(nil, data, sent), noReason)
	return m, fault.New(fault.OutcomeUnknown, "upstream %q sent an error event: %s", alias, reason).WithDetail("upstream", alias)
}

// handleErrorEvent ends a call on whose stream an error event arrived.
func (c *call) handleErrorEvent(data []byte) (*mcp.Message, error) {
	m, f := c.site.readErrorEvent(data, c.path.sentCredential)
	switch {
	case m == nil:
		f.Cause = errNoResponse // after server/discover, initialize is still tried
		return nil, f
	case c.resumed && !isResponseTo(m, c.id):
		return nil, nil // some servers replay the whole session
	default:
		return m.WithID(c.id), nil
	}
}

// upgradeRejection converts the response of a server that did not open a WebSocket.
func (s *site) upgradeRejection(r *pipe.Refusal, sent *credential) *rejection {
	body := r.Body
	if r.Answer != nil {
		body = mcp.Quote(r.Answer.Message)
	}
	return &rejection{status: r.Status, reason: s.reasonIn(r.Header, body, sent), retryAfter: retryAfter(r.Header)}
}

// backOff waits if err is a rejection that delays the gateway's own requests; see [mcp.Backoff].
// It returns early when ctx ends or the upstream's record changes.
func (up *upstream) backOff(ctx context.Context, err error, usual time.Duration) {
	if errors.Is(err, errNoStream) {
		return
	}
	t := time.NewTimer(mcp.Backoff(up.toFault(err), usual) - usual) // the caller waits for usual itself
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	case <-up.ctx.Done():
	}
}
