package guardrail

import (
	"fmt"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	failuresToOpen = 5               // consecutive failures that open the circuit breaker
	openFor        = 5 * time.Second // after which one request of each user tests the service
	maxFailedUsers = 10_000
)

// A breaker limits the requests to a service. A timeout or a 500 can be an outage, or the effect of one
// user's arguments. An open breaker therefore stops only the users whose own check has failed, and any
// success closes it. The zero value is a closed breaker.
type breaker struct {
	mu       sync.Mutex
	failures int                            // since the last success
	last     error                          // the last failure
	retryAt  map[record.Principal]time.Time // for the users with such a failure
}

// admit returns an error if a request must not be sent. full means that it got no slot.
func (b *breaker) admit(user record.Principal, full bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if full {
		if b.failures < failuresToOpen { // the load is the cause, and a user can produce it
			return rejection("too many of its checks are in flight; call again in 1 s, or when earlier calls have ended")
		}
		return fmt.Errorf("too many checks are already in flight: %w", b.last)
	}
	if at, failed := b.retryAt[user]; failed && b.failures >= failuresToOpen {
		if time.Now().Before(at) {
			return fmt.Errorf("the service is not contacted for %v after repeated failures: %w", openFor, b.last)
		}
		b.retryAt[user] = time.Now().Add(openFor)
	}
	return nil
}

// record counts the outcome of a request.
func (b *breaker) record(user record.Principal, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.last = err; err == nil {
		b.failures, b.retryAt = 0, nil
		return
	}
	if b.retryAt == nil || len(b.retryAt) == maxFailedUsers {
		b.retryAt = make(map[record.Principal]time.Time)
	}
	b.failures++
	b.retryAt[user] = time.Now().Add(openFor)
}
