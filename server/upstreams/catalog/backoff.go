package catalog

import (
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// nextAttempt precedes the retry time in a slice's error text. Operators read it, and the next
// leader parses it to honor a Retry-After that its predecessor received.
const nextAttempt = "; next attempt after "

// failureText formats text as a slice's error, in at most limit bytes. If err requires a longer
// delay than any ordinary retry, the result ends with the time of the next attempt.
func failureText(text string, err error, limit int) string {
	var suffix string
	if wait := mcp.Backoff(err, 0); wait > lastRetry {
		suffix = nextAttempt + time.Now().Add(wait).UTC().Format(time.RFC3339)
	}
	return printable(text, limit-len(suffix)) + suffix
}

// inheritedDelay returns what remains of a delay that an earlier leader recorded.
func (w *watcher) inheritedDelay(ctx context.Context) time.Duration {
	old, err := w.storedListing(ctx)
	if err != nil || old == nil || old.Upstream != w.record.Revision {
		return 0
	}
	return recordedDelay(old)
}

func recordedDelay(s *record.Slice) time.Duration {
	i := strings.LastIndex(s.Error, nextAttempt)
	if i < 0 {
		return 0
	}
	next, err := time.Parse(time.RFC3339, strings.TrimSuffix(s.Error[i+len(nextAttempt):], partialSuffix))
	if err != nil {
		return 0
	}
	return min(time.Until(next), mcp.MaxBackoff)
}
