package audit

import (
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// Limits on the write queue. If the disk stalls, the queue can still hold the events of all
// requests in flight. Beyond maxWaitingBytes, events are recorded without their arguments.
const (
	maxWaiting      = 1 << 17
	maxWaitingBytes = 64 << 20
)

// A rawEvent is the raw data for an event. The writer converts it, which keeps that work off the
// request's goroutine.
type rawEvent struct {
	ended    time.Time
	duration time.Duration

	// Fields for a client message. Nil or empty fields are unknown.
	request  *exchange.Request
	message  *mcp.Message
	bytes    int
	large    *largeMessage // replaces a message that is too large to queue
	endpoint string
	action   action
	server   string
	item     string
	role     string
	outcome  exchange.Outcome
	running  bool // the call is still running
	times    uint64
	entry    auditstore.Entry // released once the event is written

	guardrails, approval, task string // as in exchange.Message
	errorText                  string // ready to store
	tokenCheck                 string // the check that a rejected token failed

	// wanted is set if the rawEvent was created before the settings were known. It reports whether
	// the settings call for the event.
	wanted func(*rules) bool

	row      *auditstore.Row // a complete event, for anything but a client message
	saved    chan error      // if not nil, receives the result of syncing the event
	required bool            // a failed write aborts the action, so the event is not counted as lost
}

// A queue passes raw events from many goroutines to the writer.
type queue struct {
	wake chan struct{} // capacity 1

	mu    sync.Mutex
	list  []rawEvent
	bytes int    // total size of the messages in list
	lost  uint64 // dropped events that are not reported yet
}

// put adds n to the queue without blocking. It returns false if the queue is full.
func (q *queue) put(n *rawEvent) bool {
	q.mu.Lock()
	if len(q.list) >= maxWaiting {
		q.lost++
		q.mu.Unlock()
		return false
	}
	if n.message != nil && q.bytes+n.bytes > maxWaitingBytes {
		n.message = nil
	}
	if n.message != nil {
		q.bytes += n.bytes
	}
	q.list = append(q.list, *n)
	first := len(q.list) == 1
	q.mu.Unlock()
	if first {
		wait.Wake(q.wake)
	}
	return true
}

// almostFull reports whether the remaining room is needed for the requests in flight.
func (q *queue) almostFull() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.list) >= maxWaiting*3/4 || q.bytes >= maxWaitingBytes*3/4
}

// take returns all queued events and the lost count. It reuses into as the buffer for later events.
func (q *queue) take(into []rawEvent) (list []rawEvent, lost uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	list, lost = q.list, q.lost
	q.list, q.bytes, q.lost = into[:0], 0, 0
	return list, lost
}

// countLost counts n events as lost.
func (q *queue) countLost(n uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lost += n
}
