package upstream

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

const (
	// DefaultPipedCalls is the default limit on concurrent calls to a TCP or WebSocket upstream.
	// Such calls share connections.
	DefaultPipedCalls = 16384

	// stallTimeout is how long a server may stop reading, or leave a message incomplete.
	stallTimeout = 30 * time.Second

	// maxInvalidMessages is the number of consecutive invalid or unmatched lines or frames at which
	// the connection is closed.
	maxInvalidMessages = 1000
)

var (
	// errNoHandshake reports that a server accepts a connection but does not respond to the
	// handshake.
	errNoHandshake = errors.New("it accepts the connection, but does not respond as an MCP server")

	errTooManyInvalid = fmt.Errorf("%d consecutive lines or frames were not MCP messages", maxInvalidMessages)
)

// A pipeLink is a link over a TCP or WebSocket connection.
type pipeLink struct {
	ch   *channel
	pipe *pipe.Pipe

	opened  chan struct{} // closed when pipe is set
	ctx     context.Context
	stop    context.CancelCauseFunc
	meter   membudget.Meter // meter and invalid are used only by the pipe's reader
	invalid int             // consecutive invalid messages
}

// newPipeLink returns a link without a pipe. The caller must set the pipe, close opened and call run.
func newPipeLink(s *site, shared bool) *pipeLink {
	l := &pipeLink{opened: make(chan struct{}), meter: s.up.newMeter()}
	l.ctx, l.stop = context.WithCancelCause(context.Background())
	l.ch = newChannel(s, l, shared)
	return l
}

func (l *pipeLink) limits() pipe.Limits {
	return pipe.Limits{MaxMessage: MaxMessage, ReadTimeout: stallTimeout, WriteTimeout: stallTimeout, Hold: l.chargeBudget}
}

// openPipe connects to the site. It retries if the credential is rejected and another is available.
func (s *site) openPipe(ctx context.Context, shared bool) (*channel, error) {
	l := newPipeLink(s, shared)
	l.ch.stop, l.ch.startupTimeout = func() { l.stop(nil) }, min(s.up.settings().timeout, maxHandshakeTime)
	for try := 1; l.pipe == nil; try++ {
		cred, err := s.up.pipeCredential(ctx)
		if err != nil {
			return nil, err
		}
		l.pipe, err = l.dial(ctx, cred)
		if err != nil && (try == maxAttempts || !unauthorized(err) || !s.up.invalidateCredential(cred)) {
			return nil, s.connectError(ctx, cred, err)
		}
	}
	s.up.recent.hold(l.ctx)
	close(l.opened)
	s.pipes.Add(1)
	if !s.up.ups.spawn(l.run) {
		l.stop(nil)
		l.run()
		return nil, errStopping
	}
	return l.ch, nil
}

// pipeCredential returns the upstream's credential, or an error if the transport cannot carry it.
func (up *upstream) pipeCredential(ctx context.Context) (*credential, error) {
	cred, err := up.credential(ctx)
	if err != nil || cred == nil || !up.bearerOnly {
		return cred, err
	}
	if !strings.EqualFold(cred.header, "Authorization") || !strings.HasPrefix(cred.value, "Bearer ") {
		return nil, fault.New(fault.Unreachable, "the credential of upstream %q is not a bearer token, and TCP supports only bearer tokens", up.rec.Alias).
			WithHint("an administrator can replace it%s", up.setCommand("--header 'Authorization: Bearer TOKEN'")).WithDetail("upstream", up.rec.Alias)
	}
	return cred, nil
}

func (l *pipeLink) dial(ctx context.Context, cred *credential) (*pipe.Pipe, error) {
	up := l.ch.up
	ctx, cancel := context.WithTimeout(ctx, httpclient.DialTimeout+httpclient.HandshakeTimeout)
	defer cancel()
	header := up.identityHeaders(cred)
	if up.rec.HostHeader != "" {
		header.Set("Host", up.rec.HostHeader)
	}
	var connected atomic.Bool
	p, err := up.pipe.Open(ctx, pipe.Options{
		Endpoint: l.ch.site.url.String(), TLS: l.ch.site.tlsConfig(), Header: header, Deliver: l.deliver, Limits: l.limits(),
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := l.ch.site.dial(ctx, network, addr)
			connected.Store(err == nil)
			return nc, err
		},
	})
	if _, responded := errors.AsType[*pipe.Refusal](err); responded {
		l.ch.site.markResponded()
	} else if err != nil && connected.Load() {
		if rejected := l.ch.site.certificateRejection(err, true); rejected != nil {
			return nil, rejected
		}
	}
	if err != nil && connected.Load() {
		err = fmt.Errorf("%w: %w", errNoHandshake, err)
	}
	return p, err
}

// unauthorized reports whether a connection may have been rejected because of its credential. TCP
// has no status code, so any TCP rejection counts.
func unauthorized(err error) bool {
	r, ok := errors.AsType[*pipe.Refusal](err)
	return ok && (r.Status == 0 || r.Status == http.StatusUnauthorized)
}

// A connRejectedError reports that an upstream rejected a connection. Its text is safe to show to
// any client.
type connRejectedError struct{ reason, hint, cause string } // cause "" means callcause.Connect

func (e *connRejectedError) Error() string { return e.reason }

// connectError returns the error for a failed connection attempt, and updates the site's health.
func (s *site) connectError(ctx context.Context, cred *credential, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	r, rejected := errors.AsType[*pipe.Refusal](err)
	ofCaller := rejected && s.recordCallerRejection(r)
	switch {
	case !rejected:
	case r.Status == http.StatusUnauthorized || r.Status == http.StatusForbidden || len(s.up.sites.all) == 1 && s.upgradeRejection(r, cred).throttled():
		if !ofCaller {
			s.recordFailure(fmt.Sprintf("it responded to a new connection with HTTP %d", r.Status))
		}
		return s.upgradeRejection(r, cred)
	case r.Status == http.StatusMisdirectedRequest:
		err = &connRejectedError{"it rejects the Host header (HTTP 421)", s.up.hostHint(), callcause.HostRejected}
	case r.Status != 0:
		err = &connRejectedError{
			reason: fmt.Sprintf("it responded with HTTP %d instead of opening a WebSocket", r.Status),
			hint:   "check the path, or use https:// if the server uses Streamable HTTP" + s.up.setCommand("--url URL"),
		}
	case r.Answer.Code == mcp.CodeMethodNotFound:
		err = &connRejectedError{
			reason: "it does not support the opening line that carries a token and a path over TCP",
			hint:   "use a URL without a path, and no credential" + s.up.setCommand("--url URL --unset header,secret"),
		}
	default:
		err = &connRejectedError{
			reason: "it rejected the connection: " + sanitize(s.secrets(cred).Replace(r.Answer.Message)),
			hint:   "check its token and its path" + s.up.setCommand("--header 'Authorization: Bearer TOKEN' --url URL"),
		}
	}
	switch {
	case ofCaller:
		err = &callerRejectedError{err}
	case rejected && s.up.expectsCallers(): // one caller's headers can have caused it
		s.recordFailure(connectFailureReason(err))
	default:
		s.recordUnreachable(connectFailureReason(err))
	}
	return &httpclient.NotSentError{Err: err}
}

// A callerRejectedError wraps a rejection that no other URL would prevent.
type callerRejectedError struct{ error }

func (e *callerRejectedError) Unwrap() error { return e.error }

// recordCallerRejection reports whether r rejects one caller, or a probe for having no user. If so, it
// updates the site's health as the same response over HTTP would.
func (s *site) recordCallerRejection(r *pipe.Refusal) bool {
	rejectsToken := r.Status == 0 && r.Answer.Code != mcp.CodeMethodNotFound // TCP has no status
	rejectsURL := r.Status == http.StatusNotFound || r.Status == http.StatusMisdirectedRequest
	probe := s.up == s.up.root
	if !s.up.expectsCallers() || r.Status/100 != 4 && !rejectsToken || rejectsURL && (probe || len(s.up.sites.all) != 1) {
		return false
	}
	if probe || !rejectsURL && !isAmbiguousStatus(r.Status) {
		s.recordSuccess()
	}
	return true
}

// send queues m. Messages from concurrent calls are combined into one write.
func (l *pipeLink) send(ctx context.Context, m *mcp.Message, _ http.Header, gate httpclient.Gate) error {
	for gate != nil { // the queue can be full
		if err := pass(ctx, gate); err != nil {
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, recheckAfter)
		err := l.pipe.Send(attempt, m)
		if cancel(); err == nil {
			return nil
		} else if attempt.Err() != context.DeadlineExceeded || ctx.Err() != nil {
			return &httpclient.NotSentError{Err: err}
		}
	}
	if err := l.pipe.Send(ctx, m); err != nil {
		return &httpclient.NotSentError{Err: err}
	}
	return nil
}

// chargeBudget charges n bytes of a large message to the budget. A negative n releases all of them.
func (l *pipeLink) chargeBudget(n int) error {
	if n < 0 {
		l.meter.Release()
		return nil
	}
	return l.meter.Acquire(l.ctx, int64(n))
}

// deliver passes the messages from one read to the channel.
func (l *pipeLink) deliver(block [][]byte) {
	<-l.opened // responding to a server request needs the pipe
	up, received := l.ch.up, false
	for _, data := range block {
		err := l.ch.handleData(bytes.Clone(data))
		if err == nil {
			l.invalid, received = 0, true
			continue
		}
		up.metrics.invalidLine()
		up.warnLimited("upstream sent an invalid message", "error", sanitize(err.Error()))
		if l.invalid++; l.invalid >= maxInvalidMessages {
			l.stop(errTooManyInvalid)
			return
		}
	}
	if received {
		l.ch.site.recordSuccess()
		l.ch.site.markResponded()
	}
}

// run waits until the connection ends or is stopped, and then ends the channel.
func (l *pipeLink) run() {
	var cause error
	select {
	case <-l.pipe.Done():
		cause = l.pipe.Err()
		l.ch.up.log.Debug("connection ended", "error", cause)
	case <-l.ctx.Done():
		if context.Cause(l.ctx) == errTooManyInvalid {
			cause = errTooManyInvalid
		}
		_ = l.pipe.Close(cause) // close first, so that nothing is delivered to an ended channel
	}
	l.ch.site.pipes.Add(-1)
	l.ch.finish(cause)
	l.stop(nil)
	_ = l.pipe.Close(protocolViolation(cause))
	l.meter.Release()
}

// protocolViolation returns the server's protocol violation that made this node close the
// connection, or nil if err is no such violation.
func protocolViolation(err error) error {
	for _, known := range []error{pipe.ErrTooLarge, pipe.ErrBinary, pipe.ErrStalled, pipe.ErrNotReading, errTooManyInvalid} {
		if errors.Is(err, known) {
			return known
		}
	}
	return nil
}

// discoverOverPipe sends server/discover on a separate connection, because some servers close the
// connection or stay silent if the first message is not initialize. It returns errNoResponse in
// that case.
func (s *site) discoverOverPipe(ctx context.Context, version mcp.Version, limit time.Duration) ([]byte, error) {
	ch, err := s.openPipe(ctx, true)
	if err != nil {
		return nil, err
	}
	defer ch.close()
	p := &path{up: s.up, state: &sessionState{site: s, version: version, channel: ch}}
	result, err := p.discover(ctx, limit)
	if handshakeGotNoResponse(err) && ctx.Err() == nil {
		return nil, errNoResponse
	}
	return result, err
}

// handshakeGotNoResponse reports whether a handshake over a pipe timed out or lost its connection.
func handshakeGotNoResponse(err error) bool {
	_, unsent := errors.AsType[*httpclient.NotSentError](err)
	return unsent || errors.Is(err, demux.ErrStreamEnded) || fault.Of(err) == fault.Timeout
}

// handshakePipe opens a connection and performs the handshake, in the caller's era if the server
// supports it.
func (up *upstream) handshakePipe(ctx context.Context, c *Caller, at *site) (*sessionState, error) {
	ch, err := at.openPipe(ctx, up.sharedWith(c))
	if err != nil {
		return nil, err
	}
	e, handshake := up.era.Load().forCaller(c), up.initialize
	if e != nil && e.modern {
		handshake = up.discover
	}
	st, err := handshake(ctx, c, at, ch)
	if err == nil {
		if e == nil {
			up.setEra(&era{connectionBased: true, detectedAt: time.Now()})
		}
		return st, nil
	}
	ch.close()
	if handshakeGotNoResponse(err) && ctx.Err() == nil {
		closed := fault.Of(err) != fault.Timeout
		err = cmp.Or(at.certificateRejection(err, closed), errNoHandshake)
		// Some servers reject a caller by closing the connection. With several URLs, failover takes priority.
		if ofCaller := closed && errors.Is(err, errNoHandshake) && up.expectsCallers() && len(up.sites.all) == 1; !ofCaller {
			at.recordUnreachable(err.Error())
		}
		return nil, &httpclient.NotSentError{Err: err} // the caller's own request was not sent
	}
	return nil, err
}
