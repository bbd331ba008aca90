package upstream

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// A tool controls the text, the code and often the HTTP status of its error, and a proxy can replace the response
// of a server that has crashed. A written call therefore counts as not run only if both of these hold:
//
//   - Its own response gives a reason that precedes any tool: an unknown session, a rejected token, a protocol
//     error or a redirect.
//   - A separate, harmless request, the probe, confirms that reason.
//
// A probe alone shows only the state after the call, which is enough to repair it for the next call. An OAuth
// challenge alone is enough only where no probe can reproduce it; see tokenRejected and repair.

// repair examines the rejection of out. declined is set if the request had no effect. repaired is set if
// the cause has been removed, so that another request can succeed.
func (p *path) repair(ctx context.Context, out *call, r *rejection) (declined, repaired bool) {
	harmless := !mayRunTool(out.method)
	switch {
	case !harmless && out.streamed.Load():
		return false, false // the tool has started; the next request finds out if the session is lost
	case !harmless && isRedirect(r.status):
		p.probe(ctx, out.caller, mcp.ToolsList, nil)
		now := out.site.redirected().Load()
		moved := now != nil && (out.redirected == nil || now.Path != out.redirected.Path)
		return moved, moved
	case r.runtimeBusy:
		return harmless || r.matches(p.probe(ctx, out.caller, mcp.ToolsList, nil)), false
	case p.state != nil && r.provesSessionLost(p.state.id != ""):
		return p.dropIfLost(ctx, out, r)
	case r.challenge.Error == "insufficient_scope" && p.up.loginFault(r) != nil: // the token lacks a scope of this tool
		return true, false
	case r.status == http.StatusUnauthorized && !r.isUnknownSession():
		if declined, repaired = out.replaceToken(ctx, r, harmless); repaired {
			return declined, true
		}
	}
	if out.caller.Instance != nil && r.inconclusive() && !r.isUnknownSession() {
		return declined, false // a new session cannot continue the call, and its own session can outlast an outage
	}
	if renewed, unprocessed := p.renewIfLost(ctx, carriesToolError(out.method), r); renewed {
		p.renewed = true
		return unprocessed, true
	}
	switch {
	case r.status == http.StatusUnauthorized && r.isUnknownSession():
		return out.replaceToken(ctx, r, harmless)
	case r.status == http.StatusUnauthorized:
		return declined, false
	case p.era != nil && p.era.modern && r.code() == mcp.CodeHeaderMismatch && p.up.headerCache(out.method) != nil:
		repaired = p.state == nil && p.up.headerCache(out.method).refresh(ctx, p, out.caller) == nil && out.hadOutdatedHeaders()
	case p.eraContradictedBy(r) && out.caller.Instance == nil:
		repaired = p.up.eraChanged(ctx, p.era)
		return repaired && (harmless || r.hasModernCode() || r.sameStatusAndCode(p.probe(ctx, out.caller, mcp.ToolsList, nil))), repaired
	}
	return repaired, repaired
}

// carriesToolError reports whether a tool controls the error response to a request with the given method.
func carriesToolError(method string) bool { return mayRunTool(method) || method == mcp.TasksResult }

// dropIfLost implements repair for a rejection which states that the session is unknown.
func (p *path) dropIfLost(ctx context.Context, out *call, r *rejection) (declined, dropped bool) {
	if declined = !carriesToolError(out.method); !declined {
		probe := p.probeLike(ctx, out.caller, r)
		if !probe.provesSessionLost(p.state.id != "") {
			return false, false
		}
		declined = r.unprocessedLike(probe)
	}
	p.up.metrics.sessionLost()
	r.repeatedLoss, p.lost = p.up.sessionLosses.add(p.state) && declined, true
	p.session.markLost(ctx, p.state)
	if p.state.channel != nil {
		p.state.channel.close()
	}
	return declined, true
}

// replaceToken implements repair for HTTP 401. It replaces the token even without evidence, so that the next
// call succeeds.
func (c *call) replaceToken(ctx context.Context, r *rejection, harmless bool) (declined, replaced bool) {
	declined = harmless || c.tokenRejected(ctx, r)
	return declined, c.up.invalidateCredential(c.path.sentCredential)
}

var invalidToken = http.Header{"Authorization": {"Bearer invalid"}}

// tokenRejected reports whether the server itself has rejected the token of c, as opposed to a service that
// the tool uses. Some servers check tokens only for tool calls. Their challenge is the only evidence.
func (c *call) tokenRejected(ctx context.Context, r *rejection) bool {
	rejections := &c.up.secretRejections.count
	defer rejections.Store(rejections.Load()) // a probe must not hide rejected calls from the status
	if probe := c.up.transport.probeToken(ctx, c, nil, r); probe.status == http.StatusUnauthorized {
		return r.matches(probe) // otherwise the token ended while the tool ran
	}
	if r.challenge.Error != "invalid_token" && r.challenge.Metadata == "" {
		return false
	}
	status := c.up.transport.probeToken(ctx, c, invalidToken, nil).status
	return status/100 == 2 || status == http.StatusNotFound || status == http.StatusMethodNotAllowed
}

func (mcpTransport) probeToken(ctx context.Context, c *call, instead http.Header, _ *rejection) *rejection {
	header := c.up.identityHeaders(c.path.sentCredential) // another call can have replaced the token since
	maps.Copy(header, instead)
	return c.path.probe(ctx, c.caller, mcp.ToolsList, header)
}

// probe sends a harmless request over p, with the headers in override, and returns the upstream's rejection.
// The result has only the status 200 if the request succeeds, and is zero if there is no response.
func (p *path) probe(ctx context.Context, c *Caller, method string, override http.Header) *rejection {
	_, err := p.sendProbe(ctx, c, method, override)
	if r, ok := errors.AsType[*rejection](err); ok {
		return r
	} else if err == nil {
		return &rejection{status: http.StatusOK}
	}
	return new(rejection)
}

// sendProbe implements probe. It returns a JSON-RPC error as a *rejection, and no call if it cannot build one.
func (p *path) sendProbe(ctx context.Context, c *Caller, method string, override http.Header) (*call, error) {
	out, err := new(*p).newCall(ctx, c, mcp.Request(mcp.NumberID(0), method, nil)) // p retains its sentCredential
	if err != nil {
		return nil, err
	}
	out.header = maps.Clone(out.header)
	maps.Copy(out.header, override)
	ctx, cancel := context.WithTimeout(ctx, sessionCheckTimeout)
	defer cancel()
	reply, err := out.do(ctx)
	if err == nil && reply.Kind() == mcp.KindFailure {
		err = &rejection{status: http.StatusOK, failure: reply}
	}
	return out, err
}

// needsVerification reports whether p has any session, a token or an unknown redirect. The probe itself can
// use up a strict rate limit, so it is omitted for a while after the server has throttled a verified call.
func (p *path) needsVerification() bool {
	hasSession := p.state != nil && (p.state.id != "" || p.state.channel != nil)
	return p.up.overHTTP && (hasSession || p.up.agentCore || p.up.rec.Credential != "" || p.up.rec.HeaderCredential != "" || !p.site().responded.Load()) &&
		time.Since(time.Unix(0, p.lastThrottled().Load())) > throttledPause
}

// lastThrottled returns the time for needsVerification. One session's rate limit does not affect another.
func (p *path) lastThrottled() *atomic.Int64 {
	if p.state != nil && !p.singleCall {
		return &p.state.lastThrottled
	}
	return &p.up.sessionChecks.lastThrottled
}

const throttledPause = 10 * time.Minute

// verify checks the session and the token for a call that is written only once. It returns an error if the
// server would reject the call too. It lists the tools, because many servers respond to any ping.
func (p *path) verify(ctx context.Context, c *Caller) (repaired bool, err error) {
	out, err := p.sendProbe(ctx, c, mcp.ToolsList, nil)
	switch r, rejected := errors.AsType[*rejection](err); {
	case out == nil, httpclient.Unsent(err):
		return false, err
	case rejected:
		if _, repaired = p.repair(ctx, out, r); repaired || r.status == http.StatusUnauthorized || r.throttled() || isBackendDown(r.status) || r.uninitialized() {
			return repaired, err
		}
	case p.channel() != nil && p.channel().ended():
		return true, &httpclient.NotSentError{Err: errChannelEnded}
	}
	return false, nil
}

// hadOutdatedHeaders reports whether the tool's latest definition requires other headers than c had.
func (c *call) hadOutdatedHeaders() bool {
	base := maps.Clone(c.header)
	maps.DeleteFunc(base, func(name string, _ []string) bool { return strings.HasPrefix(name, mcp.HeaderParamPrefix) })
	return !maps.EqualFunc(c.header, c.path.modernHeader(base, c.method, c.message.Params()), slices.Equal)
}

// unprocessedLike reports whether the request of r was not processed, given that a harmless request in
// the same session got the rejection probe.
func (r *rejection) unprocessedLike(probe *rejection) bool {
	return (r.isUnknownSession() || r.status == http.StatusNotFound || r.status == http.StatusGone || r.status == http.StatusUnauthorized) && r.matches(probe)
}

// matches reports whether two rejections agree in everything that does not identify a request. A tool can fail
// just before its session or its token ends.
func (r *rejection) matches(probe *rejection) bool {
	return r.sameStatusAndCode(probe) && r.hasID() == probe.hasID() && r.template() == probe.template()
}

// hasID reports whether r is a JSON-RPC response to a specific request.
func (r *rejection) hasID() bool {
	return r.failure != nil && r.failure.ID() != "" && r.failure.ID() != "null"
}

// template returns the message of r without the method, the path, IDs and times.
func (r *rejection) template() string {
	explicit := r.isUnknownSession() || r.status == http.StatusUnauthorized
	return word.ReplaceAllStringFunc(withoutMethods.Replace(r.lowerMessage()+strings.ToLower(r.compared)), func(w string) string {
		if strings.ContainsAny(w, "0123456789") && (explicit || len(w) >= minIDLength) || strings.Contains(w, "/") || httpMethod.MatchString(w) {
			return ""
		}
		return w
	})
}

// minIDLength separates request IDs and times from error numbers.
const minIDLength = 8

var (
	word       = regexp.MustCompile(`[a-z0-9_:./\\+=-]+`)
	httpMethod = regexp.MustCompile(`^(get|post|put|patch|delete)$`)
)

// withoutMethods removes the method, which some servers repeat in their error.
var withoutMethods = strings.NewReplacer(mcp.ToolsCall, "", mcp.ToolsList, "", mcp.Ping, "")
