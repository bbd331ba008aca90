package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

// toFault converts err to a *fault.Error that is safe to show to any client.
func (up *upstream) toFault(err error) error {
	if err == nil {
		return nil
	}
	if f, ok := errors.AsType[*fault.Error](err); ok {
		return f
	}
	if errors.Is(err, errInstanceLost) && !httpclient.Unsent(err) { // a replica was removed just after it was chosen
		err = &httpclient.NotSentError{Err: errReplicaRemoved}
	}
	alias := up.rec.Alias
	f := func(kind fault.Kind, format string, args ...any) *fault.Error {
		e := fault.New(kind, format, args...).WithDetail("upstream", alias)
		e.Cause = err
		return e
	}
	if r, ok := errors.AsType[*rejection](err); ok {
		e := up.withConnectionHint(up.rejectionFault(r, f), r)
		if e.RetryAfter > 0 { // the hint advises a retry
			return e
		}
		return withLastingHint(e)
	}
	if wrong, ok := errors.AsType[*wrongIDError](err); ok {
		return f(fault.OutcomeUnknown, "upstream %q violated the protocol: %v", alias, wrong).
			WithDetail(callcause.Detail, callcause.BadResponse).WithDetail(mcp.DetailQuote, "true")
	}
	if coded, ok := errors.AsType[*httpclient.CodingError](err); ok {
		return f(fault.OutcomeUnknown, "upstream %q sent a response compressed as %q, which this gateway does not request or support", alias, coded.Name).
			WithDetail(callcause.Detail, callcause.UnsupportedEncoding).WithDetail(mcp.DetailQuote, "true").
			WithHint("configure the server, or the proxy in front of it, to honor Accept-Encoding: identity")
	}
	if large, ok := errors.AsType[*membudget.TooLargeError](err); ok {
		return f(fault.OutcomeUnknown, "the response from upstream %q exceeds the limit of %d bytes", alias, large.Limit).
			WithDetail(callcause.Detail, callcause.TooLarge).WithDetail(mcp.DetailTooLarge, "true")
	}
	if unsent, ok := errors.AsType[*httpclient.NotSentError](err); ok && !errors.Is(err, context.Canceled) {
		e := f(fault.Unreachable, "upstream %q cannot be reached: %s", alias, connectFailureReason(unsent))
		return up.withConnectAdvice(e, unsent).WithDetail(callcause.Detail, connectCause(unsent)).After(time.Second)
	}
	switch {
	case errors.Is(err, errTimeout):
		return f(fault.Timeout, "upstream %q did not respond in time", alias)
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return f(fault.Timeout, "the call to upstream %q was canceled", alias).
			WithDetail(callcause.Detail, interruptionCause(err))
	case errors.Is(err, demux.ErrStreamEnded) && up.processes:
		return f(fault.OutcomeUnknown, "the process of upstream %q ended before it responded", alias).
			WithDetail(callcause.Detail, callcause.ProcessExited).
			WithReason(fault.ReasonMayHaveRun).
			WithHint("the call may have been executed; see mcpraft upstreams logs %s", alias)
	case errors.Is(err, demux.ErrStreamEnded) && up.inClients && protocolViolation(err) == nil:
		return f(fault.OutcomeUnknown, "the client's process of upstream %q ended or was disconnected before it responded", alias).
			WithDetail(callcause.Detail, callcause.ProcessExited).
			WithReason(fault.ReasonMayHaveRun).
			WithHint("the call may have been executed; see the server's log in the client")
	case errors.Is(err, netdial.ErrDeadPath):
		return f(fault.OutcomeUnknown, "the connection to upstream %q was lost before it responded: %v", alias, netdial.ErrDeadPath).
			WithDetail(callcause.Detail, callcause.ConnectionLost).
			WithReason(fault.ReasonMayHaveRun).
			WithHint("the call may have been executed; if the next call fails too, check the network between this node and the server")
	case protocolViolation(err) != nil:
		return f(fault.OutcomeUnknown, "the connection to upstream %q was closed before it responded: %v", alias, protocolViolation(err)).
			WithDetail(callcause.Detail, callcause.BadResponse).WithDetail(mcp.DetailQuote, "true").
			WithReason(fault.ReasonMayHaveRun).
			WithHint("the call may have been executed; the next call reconnects")
	case errors.Is(err, errNoResponse):
		return f(fault.OutcomeUnknown, "upstream %q ended its response without a message", alias).
			WithDetail(callcause.Detail, callcause.EmptyResponse)
	case errors.Is(err, errNotJSONRPC):
		return f(fault.OutcomeUnknown, "upstream %q did not respond with an MCP message", alias).
			WithDetail(callcause.Detail, callcause.NotMCP)
	case errors.Is(err, sse.ErrTooLarge):
		return f(fault.OutcomeUnknown, "the response from upstream %q exceeds the limit of %d bytes", alias, MaxMessage).
			WithDetail(callcause.Detail, callcause.TooLarge).WithDetail(mcp.DetailTooLarge, "true")
	case httpclient.IsMalformed(err):
		return f(fault.OutcomeUnknown, "upstream %q sent a malformed HTTP response", alias).
			WithDetail(callcause.Detail, callcause.MalformedHTTP).
			WithReason(fault.ReasonMayHaveRun).
			WithHint("the call may have been executed; check the server and any proxy in front of it")
	default:
		return f(fault.OutcomeUnknown, "the connection to upstream %q was lost before it responded", alias).
			WithDetail(callcause.Detail, interruptionCause(err)).
			WithReason(fault.ReasonMayHaveRun).
			WithHint("the call may have been executed")
	}
}

// budgetFault converts a budget error during a call to OutcomeUnknown. The upstream received the
// call and may have run it, even though there was no memory for the response.
func (up *upstream) budgetFault(err error) error {
	if !errors.Is(err, membudget.ErrExhausted) {
		return err
	}
	return fault.New(fault.OutcomeUnknown, "not enough memory for the response from upstream %q: %w", up.rec.Alias, err).
		WithDetail(callcause.Detail, callcause.NoMemory).
		WithReason(fault.ReasonMayHaveRun).
		WithHint("the call may have been executed").WithDetail("upstream", up.rec.Alias)
}

// connectFailureReason briefly explains why a connection failed. It omits the upstream's address,
// which callers do not need to know.
func connectFailureReason(err error) string {
	if rejected, ok := errors.AsType[*outbound.RefusedAddressError](err); ok {
		return "its address is not allowed: " + rejected.Reason()
	}
	if proxy, ok := errors.AsType[*httpclient.ProxyError](err); ok {
		if proxy.Err != nil {
			return "cannot connect through " + proxy.Proxy + ": " + dialReason(proxy.Err)
		}
		return proxy.Error()
	}
	if rejected, ok := errors.AsType[*connRejectedError](err); ok {
		return rejected.reason
	}
	return dialReason(err)
}

const reasonConnectTimeout = "connection timed out"

// dialReason explains why a connection failed, without revealing addresses.
func dialReason(err error) string {
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		if dns.IsNotFound {
			return "its host name does not resolve"
		}
		return "its host name cannot be resolved right now"
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "its certificate is not trusted: " + sanitize(untrusted.Err.Error())
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "it does not support TLS"
	}
	switch {
	case errors.Is(err, errNoHandshake):
		return errNoHandshake.Error()
	case errors.Is(err, httpclient.ErrDialQueue):
		return "timed out waiting behind other connection attempts"
	case errors.Is(err, errTimeout):
		return reasonConnectTimeout
	case errors.Is(err, netdial.ErrDeadPath):
		return netdial.ErrDeadPath.Error()
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTUNREACH):
		return "no route to host"
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return reasonConnectTimeout
	}
	return "connection failed"
}

// withConnectAdvice adds the next step for the connection failure err to e.
func (up *upstream) withConnectAdvice(e *fault.Error, err error) *fault.Error {
	e.Hint = up.connectFailureHint(err)
	temporary := errors.Is(err, httpclient.ErrDialQueue) || errors.Is(err, errReplicaRemoved)
	if !temporary {
		e = withLastingHint(e)
	}
	if rejected, ok := errors.AsType[*outbound.RefusedAddressError](err); ok && rejected.Private {
		e.WithStep(fault.StepConfigure)
	}
	return e
}

// connectFailureHint returns the hint for a connection failure.
func (up *upstream) connectFailureHint(err error) string {
	if rejected, ok := errors.AsType[*outbound.RefusedAddressError](err); ok {
		if rejected.Private {
			return "set upstreams.allow_private in the configuration of every node"
		}
		return "register another URL" + up.setCommand("--url URL")
	}
	if errors.Is(err, httpclient.ErrDialQueue) {
		return "try again; if it keeps failing, check this node's CPU load, and whether the server or the proxy accepts connections"
	}
	if proxy, ok := errors.AsType[*httpclient.ProxyError](err); ok {
		return "check the proxy, correct " + proxy.Variable + " in the node's environment, or add the server's host to NO_PROXY"
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return up.untrustedHint(err)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "if the server does not use TLS, use http://, ws:// or tcp://" + up.setCommand("--url URL")
	}
	if rejected, ok := errors.AsType[*connRejectedError](err); ok {
		return rejected.hint
	}
	if errors.Is(err, errNoHandshake) {
		return "check its port, and whether it expects TLS (tls://, wss://) or a token" + up.setCommand("--url URL")
	}
	hint := "start the server; if it is running, check its address"
	if !up.ups.config.trial {
		hint += " with mcpraft upstreams show " + up.rec.Alias
	}
	return hint
}

// NeverHad reports whether an error of Call means that the upstream did not receive the request. The gateway
// itself reads the receipt of Deliver.
func NeverHad(err error) bool {
	if _, rejected := errors.AsType[*rejection](err); rejected || Interrupted(err) {
		return false
	}
	switch fault.Of(err) {
	case 0, fault.OutcomeUnknown, fault.Timeout, fault.Internal:
		return false
	default:
		return true
	}
}

// An interruptedError wraps the reason why a call's context ended, such as the end of its session.
// That reason says nothing about the upstream, which may have run the call.
type interruptedError struct{ error }

func (e *interruptedError) Unwrap() error { return e.error }

// markInterrupted wraps the error of a request that may have run, if NeverHad would otherwise report true.
func markInterrupted(err error) error {
	if err == nil || !NeverHad(err) {
		return err
	}
	return &interruptedError{err}
}

// Interrupted reports whether a call failed with an error whose kind, such as the end of its session,
// does not show that the upstream may have run the call.
func Interrupted(err error) bool {
	_, ok := errors.AsType[*interruptedError](err)
	return ok
}
