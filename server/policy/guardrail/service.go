package guardrail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

// Limits on external checks, for each guardrail and node.
const (
	maxInFlight     = 1024
	maxUserInFlight = 256

	maxPayload   = 4 << 20
	maxResponse  = maxPayload + 64<<10
	largePayload = 4 << 10 // the HTTP client needs several writes for more
)

// A service is the state of a guardrail's webhook or AuthZEN endpoint.
type service struct {
	slots   *capacity.Limiter
	breaker breaker
	failing atomic.Pointer[string] // the error of the last request; nil after a success
}

// newService returns the state for the guardrail name. node can be nil.
func newService(node *capacity.Node, name string) *service {
	return &service{slots: node.NewLimiter(capacity.Bounds{
		Limit: capacity.Checks, Of: fmt.Sprintf("guardrail %q", name), Common: maxInFlight, Reserve: maxInFlight / 4, PerUser: maxUserInFlight,
	})}
}

// acquire admits a request of user for a call to server. The caller must release slot, even after an error.
func (s *service) acquire(slot *capacity.Hold, user record.Principal, server string) error {
	return s.breaker.admit(user, s.slots.AcquireNow(slot, capacity.Holder{User: capacity.User(user), Upstream: server}, 1) != nil)
}

// errRejected marks an error that the message caused. It blocks the message even with on_error allow,
// because the sender could otherwise choose to skip the check.
var errRejected = errors.New("the message cannot be checked")

func rejection(format string, args ...any) error {
	return fmt.Errorf("%w: %w", errRejected, publicError(fmt.Sprintf(format, args...)))
}

// failure returns why the last request failed, or "". s can be nil.
func (s *service) failure() string {
	if s == nil {
		return ""
	}
	if why := s.failing.Load(); why != nil {
		return *why
	}
	return ""
}

// askService runs the external check of r.
func (in *Inspection) askService(ctx context.Context, r *Rule, p *payload) (finding, error) {
	s, ask := r.service, in.askWebhook
	if r.AuthZEN != "" {
		ask = in.askAuthZEN
	}
	size := len(p.content())
	if size > maxPayload {
		return finding{}, rejection("the message exceeds the %d bytes that its check accepts", maxPayload)
	}
	var user record.Principal
	if in.call.Caller != nil {
		user = in.call.Caller.Principal
	}
	var slot capacity.Hold
	defer slot.Release()
	if err := s.acquire(&slot, user, in.call.Server); err != nil {
		return finding{}, err
	}
	timeout := cmp.Or(r.Timeout.Std(), record.DefaultCheckTimeout)
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	f, err := ask(limited, r, p)
	switch {
	case err == nil:
	case webhook.Rejected(err):
		return f, rejection("its check rejected the message: %v", err)
	case errors.Is(err, webhook.ErrTooLarge): // a response can repeat the payload with longer escapes
		return f, rejection("the response of its check exceeds %d bytes", maxResponse)
	case ctx.Err() != nil:
		return f, rejection("the call was canceled")
	case limited.Err() != nil:
		err = fmt.Errorf("the service did not respond within %v", timeout)
	case size > largePayload && wasReset(err) && s.failure() == "":
		// A service that responds with 413 without reading the body resets the connection, which can
		// discard the response.
		return f, rejection("its check closed the connection during a message of %d bytes", size)
	}
	s.breaker.record(user, err)
	in.g.recordHealth(r, err)
	return f, err
}

func wasReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, net.ErrClosed)
}

// recordHealth updates the alarm if the service of r has started or stopped failing.
func (g *Guardrails) recordHealth(r *Rule, err error) {
	var why *string
	if err != nil {
		why = new(redact.Message(err.Error()))
	}
	if was := r.service.failing.Swap(why); (was == nil) == (why == nil) {
		return
	}
	if why != nil {
		g.c.Logger.Warn("the check of a guardrail fails", "guardrail", r.Name, "err", *why)
	}
	g.updateAlarm()
}
