package guardrail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/redact"
)

// Limits on external checks, for each guardrail and node.
const (
	maxInFlight = 256
	maxPayload  = 4 << 20
	maxResponse = maxPayload + 64<<10

	failuresToOpen = 5               // consecutive failures that open the circuit breaker
	openFor        = 5 * time.Second // after which one request tests the service
)

// A service is the state of a guardrail's webhook or AuthZEN endpoint.
type service struct {
	breaker  *gobreaker.CircuitBreaker[finding]
	inFlight atomic.Int32
	failing  atomic.Pointer[string] // the error of the last request; nil after a success
}

func newService() *service {
	return &service{breaker: gobreaker.NewCircuitBreaker[finding](gobreaker.Settings{
		Timeout:     openFor,
		ReadyToTrip: func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= failuresToOpen },
		IsExcluded:  func(err error) bool { return errors.Is(err, errAbandoned) },
	})}
}

// errAbandoned means that the call ended during its check, which is no fault of the service.
var errAbandoned = errors.New("the call was canceled")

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
	if len(p.content()) > maxPayload {
		return finding{}, publicError(fmt.Sprintf("the message exceeds the %d bytes that its check accepts", maxPayload))
	}
	defer s.inFlight.Add(-1)
	if s.inFlight.Add(1) > maxInFlight {
		return finding{}, fmt.Errorf("%d checks are already in flight", maxInFlight)
	}
	f, err := s.breaker.Execute(func() (finding, error) {
		timeout := cmp.Or(r.Timeout.Std(), record.DefaultCheckTimeout)
		limited, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		f, err := ask(limited, r, p)
		switch {
		case err != nil && ctx.Err() != nil:
			return f, errAbandoned
		case err != nil && limited.Err() != nil:
			err = fmt.Errorf("the service did not respond within %v", timeout)
		}
		in.g.recordHealth(r, err)
		return f, err
	})
	if errors.Is(err, gobreaker.ErrOpenState) || errors.Is(err, gobreaker.ErrTooManyRequests) {
		err = fmt.Errorf("the service is not contacted for %v after repeated failures: %s", openFor, s.failure())
	}
	return f, err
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
