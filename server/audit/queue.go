package audit

import (
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/trail"
)

// Bounds of what waits for the disk. When it stands still a node has room for the rows of the
// requests that run. Beyond maxWaitingBytes rows lack the arguments.
const (
	maxWaiting      = 1 << 17
	maxWaitingBytes = 64 << 20
)

// A note is what a row is made of, away from the goroutine of the request.
type note struct {
	ended time.Time
	took  time.Duration

	// Of a message of a client. What is nil or empty is not known.
	request  *exchange.Request
	message  *mcp.Message
	bytes    int
	large    *large // in the place of a message that is too large to wait
	endpoint string
	action   action
	server   string
	item     string
	role     string
	outcome  exchange.Outcome
	began    bool // it has not ended yet
	times    uint64

	// wanted is set if the settings were not known yet, and decides when they are.
	wanted func(*rules) bool

	row   *trail.Row // of something else: it is complete
	saved chan error // hears when the row is on the disk; nil: nobody waits
	again bool       // if it cannot be written nothing has happened: it counts for none that is missing
}

// A queue takes notes from many goroutines to the one that writes.
type queue struct {
	wake chan struct{} // capacity 1

	mu    sync.Mutex
	list  []note
	bytes int    // of messages in list
	lost  uint64 // notes that had no room, and no row tells of them yet
}

// put does not block. False: there was no room.
func (q *queue) put(n *note) bool {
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
		select {
		case q.wake <- struct{}{}:
		default:
		}
	}
	return true
}

// take gives all notes, and leaves the memory of into for the next ones.
func (q *queue) take(into []note) (list []note, lost uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	list, lost = q.list, q.lost
	q.list, q.bytes, q.lost = into[:0], 0, 0
	return list, lost
}

// lose counts rows that were not written.
func (q *queue) lose(n uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lost += n
}
