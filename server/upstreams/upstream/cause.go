package upstream

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// connectCause returns the cause of a failure to connect.
func connectCause(err error) string {
	if _, ok := errors.AsType[*outbound.RefusedAddressError](err); ok {
		return callcause.AddressBlocked
	}
	if _, ok := errors.AsType[*httpclient.ProxyError](err); ok {
		return callcause.ProxyFailed
	}
	if rejected, ok := errors.AsType[*connRejectedError](err); ok && rejected.cause != "" {
		return rejected.cause
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return callcause.DNS
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, plaintext := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case plaintext:
		return callcause.NoTLS
	case untrusted:
		return verificationCause(err)
	case isTLSAlert(err):
		return callcause.TLS
	case dialReason(err) == reasonConnectTimeout, errors.Is(err, httpclient.ErrDialQueue):
		return callcause.ConnectTimeout
	}
	return callcause.Connect
}

// verificationCause returns the reason why a server's certificate failed verification.
func verificationCause(err error) string {
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return callcause.WrongName
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return callcause.CertificateExpired
	}
	return callcause.UntrustedCA
}

// isTLSAlert reports whether the server ended the connection with an alert. With TLS 1.3, the rejection
// of a client certificate arrives only after the request was written.
func isTLSAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// interruptionCause returns the cause of a call that ended after it was sent, without a response.
func interruptionCause(err error) string {
	switch {
	case errors.Is(err, context.Canceled):
		return callcause.Canceled
	case errors.Is(err, context.DeadlineExceeded):
		return callcause.Timeout
	case isTLSAlert(err):
		return callcause.TLS
	default:
		return callcause.ConnectionLost
	}
}

// attributeCancellation corrects the cause of a call that failed because ctx was canceled. The transports
// see only a connection that closes.
func attributeCancellation(ctx context.Context, err error) error {
	f, ok := errors.AsType[*fault.Error](err)
	if !ok && err != nil && errors.Is(err, context.Cause(ctx)) && mcp.CauseOf(err) == callcause.Internal { // from a forwarded call
		f, ok = fault.New(fault.Timeout, "%w", err), true
	}
	if !ok || !errors.Is(ctx.Err(), context.Canceled) {
		return err
	}
	closed := (f.Kind == fault.OutcomeUnknown || f.Kind == fault.Timeout || f.Kind == fault.Internal) && !errors.Is(context.Cause(ctx), f)
	if ownerEnded := mcp.CauseOf(f) == callcause.InvalidRequest; !closed && !ownerEnded { // a session or a task
		return err
	}
	code := callcause.Canceled
	if handedOver(ctx) || errors.Is(context.Cause(ctx), mcp.ErrNodeLost) {
		code = callcause.NodeLost
	}
	own := *f // f can be shared with other calls
	own.Details = maps.Clone(f.Details)
	return own.WithDetail(callcause.Detail, code)
}
