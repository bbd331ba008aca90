package upstream

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

// handleErrorEvent is the name of the SSE event in which some servers report a failure.
const errorEvent = "error"

const noReason = "no reason given"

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
		e.Message += "; " + receipt.RetryIn(r.retryAfter)
	}
	return mcp.Failed(failure.ID(), &e).WithUpstreamStatus(r.status)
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
	return m, fault.New(fault.OutcomeUnknown, "upstream %q sent an error event: %s", alias, reason).
		WithDetail(callcause.Detail, callcause.BadResponse).WithDetail("upstream", alias).WithDetail(mcp.DetailQuote, "true")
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
	return &rejection{status: r.Status, reason: s.reasonIn(r.Header, body, sent), retryAfter: outbound.RetryAfter(r.Header, maxRetryAfter), challenge: oauth.ChallengeOf(r.Header), webPage: isWebPage(r.Header, body)}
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

// A rejection is an upstream's negative response to a request, normally an HTTP status of 300 or
// above.
type rejection struct {
	proxy      string // see httpclient.Response
	status     int
	failure    *mcp.Message // the JSON-RPC error in the body, or nil
	text       string       // sanitized start of a non-JSON-RPC body, for logs and errors
	reason     string       // the explanation in the headers and body, for the caller
	location   string       // redirect target
	target     string       // see RedirectTarget
	retryAfter time.Duration
	challenge  oauth.Challenge
	webPage    bool // the body is HTML

	// From a REST API.
	result   *mcp.Message // what the caller receives unless the request is resent
	compared string       // the start of the body, which can contain secrets; only for matches

	mayHaveRun   bool // the request can have run a tool
	repeatedLoss bool // the request was not processed, because yet another session is lost; see sessionLosses

	runtimeBusy bool // see runtimeRejection
}

// RedirectTarget returns the absolute URL of a redirect, without its query and secrets, or "".
func (r *rejection) RedirectTarget() string { return r.target }

func (r *rejection) Error() string {
	switch {
	case r.failure != nil:
		return fmt.Sprintf("HTTP %d, %d: %s", r.status, r.failure.Err().Code, cmp.Or(r.reason, sanitize(r.failure.Err().Message)))
	case r.text != "":
		return fmt.Sprintf("HTTP %d, %s", r.status, cmp.Or(r.reason, r.text))
	default:
		return fmt.Sprintf("HTTP %d", r.status)
	}
}

// readRejection reads a response with a status of 300 or above and reports it to the site. It
// ignores read errors, because the status is what matters.
func readRejection(ctx context.Context, b *body) *rejection {
	r := &rejection{status: b.response.Status, location: sanitize(b.response.Header.Get("Location")), retryAfter: outbound.RetryAfter(b.response.Header, maxRetryAfter)}
	if s := b.response.site; s != nil && r.status/100 == 3 && r.location != "" {
		if to, err := s.url.Parse(r.location); err == nil && strings.HasPrefix(to.Scheme, "http") {
			r.target = redact.URL(string(s.redact(ctx, []byte(to.Scheme+"://"+to.Host+to.EscapedPath()))))
		}
	}
	r.challenge, r.proxy = oauth.ChallengeOf(b.response.Header), b.response.Proxy
	data := b.prefix
	switch b.format {
	case formatStream:
		data = firstData(b.events(ctx))
	case formatJSON, formatOther:
		if whole, err := b.readAll(ctx, maxRejectionBody); err == nil {
			data = whole
		}
	}
	if at := b.response.site; at != nil {
		current, _ := at.up.credential(ctx) // on error, the other secrets are still removed
		data = []byte(at.secrets(b.sent).Replace(at.secrets(current).Replace(string(data))))
		r.reason = at.reasonIn(b.response.Header, data, b.sent, current)
	}
	r.webPage = isWebPage(b.response.Header, data)
	if m := failureIn(data); m != nil {
		r.failure = r.withDelay(m)
	} else {
		r.text = sanitize(cutBetweenValues(string(data), 4*maxExcerpt))
	}
	b.response.site.recordRejection(r)
	return r
}

// isWebPage reports whether a body is HTML. Some frameworks give plain text the same content type.
func isWebPage(header http.Header, body []byte) bool {
	body = bytes.TrimLeft(body, "\ufeff \t\r\n")
	return isMedia(http.DetectContentType(body), "text/html") || isMedia(header.Get("Content-Type"), "text/html") && bytes.HasPrefix(body, []byte("<"))
}

// firstData returns the data of the first nonempty event, or nil if the stream ends first.
func firstData(events *sse.Reader, metered *membudget.Reader) []byte {
	for {
		e, err := events.Next()
		if err != nil || len(e.Data) > 0 {
			return e.Data
		}
		metered.Release()
	}
}

// failureIn returns the JSON-RPC error in data, or nil. In a batch, it checks only the first
// message.
func failureIn(data []byte) *mcp.Message {
	list, _, err := mcp.ParseAny(data, mcp.FromUpstream)
	if err != nil || list[0].Kind() != mcp.KindFailure {
		return nil
	}
	return list[0]
}

// code returns the JSON-RPC error code, or 0 if there is none.
func (r *rejection) code() int {
	if r.failure == nil {
		return 0
	}
	return r.failure.Err().Code
}

// lowerMessage returns the error message in lowercase.
func (r *rejection) lowerMessage() string {
	if r.failure != nil {
		return strings.ToLower(r.failure.Err().Message)
	}
	return strings.ToLower(r.text)
}

// hasModernCode reports whether the error code is specific to the modern era.
func (r *rejection) hasModernCode() bool {
	switch r.code() {
	case mcp.CodeHeaderMismatch, mcp.CodeMissingCapability, mcp.CodeUnsupportedVersion:
		return true
	}
	return false
}

// inconclusive reports whether the rejection reveals nothing about what the upstream supports,
// because it comes from an intermediary, a failing upstream, or an early check such as
// authentication.
func (r *rejection) inconclusive() bool {
	switch r.status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired, http.StatusRequestTimeout,
		http.StatusTooManyRequests, http.StatusMisdirectedRequest, http.StatusTooEarly:
		return true
	}
	return r.status >= 500 && r.status != http.StatusNotImplemented
}

// supported returns the protocol versions that the upstream listed in the error.
func (r *rejection) supported() []mcp.Version {
	if r.failure == nil {
		return nil
	}
	return versionsIn(mcp.Field(r.failure.Err().Data, "supported"))
}
