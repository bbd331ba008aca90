package console

import (
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	maxFailedAttempts   = 10     // failed attempts allowed per address and minute
	maxTrackedAddresses = 10_000 // addresses tracked; further addresses share one counter
)

// attempts counts failed sign-in attempts by address, in fixed one-minute windows.
type attempts struct {
	mu       sync.Mutex
	minute   int64
	failures map[string]int
}

// Admit returns an error if the address has sent too many invalid tokens in the current minute.
func (c *Console) Admit(remote string) error {
	now := time.Now()
	if c.failedAttempts.count(remote, now, 0) < maxFailedAttempts {
		return nil
	}
	return fault.New(fault.Quota, "too many failed sign-in attempts: %d invalid tokens from your address in this minute", maxFailedAttempts).
		WithHint("to print the CLI's token, run: mcpraft token show").After(now.Truncate(time.Minute).Add(time.Minute).Sub(now))
}

// Wrong records that the address sent an invalid token.
func (c *Console) Wrong(remote string) { c.failedAttempts.count(remote, time.Now(), 1) }

func (a *attempts) count(remote string, now time.Time, more int) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	if minute := now.Unix() / 60; minute != a.minute {
		a.minute, a.failures = minute, make(map[string]int)
	}
	if _, known := a.failures[remote]; !known && len(a.failures) >= maxTrackedAddresses {
		remote = ""
	}
	if more > 0 {
		a.failures[remote] += more
	}
	return a.failures[remote]
}
