package demux

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	// InboxSize limits the messages in an inbox. It exceeds what one read can deliver.
	InboxSize = 4096
	// InboxBytes limits the total size of an inbox, including the message being delivered.
	InboxBytes = 16 << 20
)

// An Inbox queues the messages for one call or listener. It has a separate place for the response, and
// drops other messages when it is full. Any goroutine adds messages, and one goroutine consumes
// them.
type Inbox struct {
	// AwaitsInput, if set, reports whether the call waits for its client. It must not block or call the mux.
	AwaitsInput atomic.Pointer[func() bool]

	level          int            // requested log severity; 0 if none
	isSubscription bool           // belongs to a subscriptions/listen or events/stream request
	origin         any            // see Mux.Register
	handler        RequestHandler // forwards requests to a listener's client; may be nil
	ready          chan struct{}  // capacity 1; signals new messages

	// Guarded by Mux.mu.
	hasResponse   bool
	number        uint64 // in start order
	lastCandidate uint64 // the newest call that can have caused a request in this inbox
	ticks         int    // ticks until it is woken; see scheduleWake
	older, newer  *Inbox

	mu          sync.Mutex
	messages    []*mcp.Message
	queuedBytes int // in bytes
	response    *mcp.Message
	dropped     error // why the response was dropped, or nil

	usage    *capacity.Usage // see ChargeTo
	upstream string
	memory   *capacity.Reservation // for queuedBytes; nil until they exceed a small message
}

// ChargeTo charges the messages of a call to its request u, or to nobody if u is nil. A message for which the
// request gets no memory is dropped.
func (in *Inbox) ChargeTo(u *capacity.Usage, upstream string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.memory.Release()
	in.usage, in.upstream, in.memory = u, upstream, nil
}

// reserve sets the memory for queued messages, and reports whether it was available. in.mu must be held.
func (in *Inbox) reserve(bytes int) bool {
	if in.memory == nil && in.usage != nil && bytes > capacity.Small {
		in.memory = in.usage.NewReservation(in.upstream)
	}
	return in.memory == nil || in.memory.Set(int64(bytes)) == nil
}

// NewInbox returns an empty inbox that belongs to no mux.
func NewInbox() *Inbox { return &Inbox{ready: make(chan struct{}, 1)} }

// Ready returns a channel that receives a value after messages have arrived.
func (in *Inbox) Ready() <-chan struct{} { return in.ready }

// Put queues m and reports whether there was room. An empty inbox accepts a message of any size.
func (in *Inbox) Put(m *mcp.Message) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	size := len(m.Bytes())
	if len(in.messages) >= InboxSize || in.queuedBytes > 0 && in.queuedBytes+size > InboxBytes || !in.reserve(in.queuedBytes+size) {
		return false
	}
	in.messages, in.queuedBytes = append(in.messages, m), in.queuedBytes+size
	in.Wake()
	return true
}

// ErrEventsDropped ends an event stream whose inbox is full.
var ErrEventsDropped = errors.New("the client reads its events too slowly")

// putOrFail is like Put, but ends the request if m does not fit. A later cursor would skip the event.
func (in *Inbox) putOrFail(m *mcp.Message) {
	if in.err() == nil && !in.Put(m) {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.dropped = ErrEventsDropped
		in.Wake()
	}
}

// finish stores the final message. It ignores later calls.
func (in *Inbox) finish(m *mcp.Message) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.response != nil || in.dropped != nil {
		return
	}
	if in.dropped = in.usage.HoldResult(in.upstream, int64(len(m.Bytes()))); in.dropped == nil {
		in.response = m
	}
	in.Wake()
}

func (in *Inbox) err() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.dropped
}

// Wake makes the consumer check the inbox again.
func (in *Inbox) Wake() {
	wait.Wake(in.ready)
}

// Drain passes the queued messages to take, and returns the response if it has arrived.
func (in *Inbox) Drain(take func(*mcp.Message)) *mcp.Message {
	in.mu.Lock()
	messages, reply := in.messages, in.response
	in.messages = nil
	in.mu.Unlock()
	for i, m := range messages {
		take(m)
		messages[i] = nil
		in.mu.Lock()
		in.queuedBytes -= len(m.Bytes())
		in.reserve(in.queuedBytes)
		in.mu.Unlock()
	}
	return reply
}

// result returns the response if it is a result and no message preceded it. Otherwise it returns
// nil and leaves everything for Await.
func (in *Inbox) result() *mcp.Message {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.response == nil || in.response.Kind() != mcp.KindResult || len(in.messages) > 0 {
		in.Wake()
		return nil
	}
	return in.response
}

// inboxList is a linked list of the inboxes of a stream's calls, in start order. Adding and
// removing take constant time.
type inboxList struct{ oldest, newest *Inbox }

func (l *inboxList) add(in *Inbox) {
	if in.older = l.newest; in.older == nil {
		l.oldest = in
	} else {
		in.older.newer = in
	}
	l.newest = in
}

func (l *inboxList) remove(in *Inbox) {
	if in.older == nil {
		l.oldest = in.newer
	} else {
		in.older.newer = in.newer
	}
	if in.newer == nil {
		l.newest = in.older
	} else {
		in.newer.older = in.older
	}
	in.older, in.newer = nil, nil
}
