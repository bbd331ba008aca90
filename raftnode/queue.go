package raftnode

import (
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// A flow is the unit of fairness in a queue. Commands that add data have a separate flow, so that
// they do not delay the same principal's deletes and administrative changes. This also applies to a
// node, which proposes its clients' tasks and checkpoints under its own name.
type flow struct {
	actor record.Principal
	grows bool
}

func flowOf(p *fsm.Proposal) flow { return flow{actor: p.Actor, grows: fsm.Grows(p.Command)} }

// pending is an encoded command in flight to the log.
type pending struct {
	ctx     context.Context // the proposer's context
	flow    flow
	encoded []byte
	foreign bool               // forwarded by another node; must not be forwarded again
	result  chan commandResult // capacity 1
	ticket  ticket             // result of waiting for a sequence number; see producer

	next, prev *pending   // links within queuedIn
	queuedIn   *flowQueue // nil if not queued
}

func newPending(ctx context.Context, f flow, encoded []byte) *pending {
	return &pending{ctx: ctx, flow: f, encoded: encoded, result: make(chan commandResult, 1)}
}

// commandResult is the result of a pending command.
type commandResult struct {
	outcome fsm.Outcome
	index   uint64
	err     error
	unknown bool // set with err if the command may have been appended
}

// queue holds commands that are waiting for an envelope (on the leader) or a forwarded batch (on
// other nodes). It is bounded and fair. Each flow has a FIFO, and the FIFOs are
// served round-robin, so a caller that floods the node delays only itself.
type queue struct {
	maxCommands int
	maxBytes    int

	mu       sync.Mutex
	byFlow   map[flow]*flowQueue
	next     *flowQueue // next flow to serve in the ring; nil if the queue is empty
	commands int
	bytes    int
	minBatch int           // number of commands that the consumer is waiting for
	filled   chan struct{} // capacity 1; signaled when minBatch commands are queued
}

// flowQueue holds one flow's commands, oldest first.
type flowQueue struct {
	flow            flow
	commands, bytes int
	head, tail      *pending
	next, prev      *flowQueue // links within the ring
}

func newQueue(maxCommands, maxBytes int) *queue {
	return &queue{
		maxCommands: maxCommands, maxBytes: maxBytes,
		byFlow: make(map[flow]*flowQueue),
		filled: make(chan struct{}, 1),
	}
}

// push enqueues p. If the queue is full, the latest commands of the largest flow fail with
// Overloaded. push returns that error if the flow of p would be the largest.
func (q *queue) push(p *pending) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.commands >= q.maxCommands || q.bytes+len(p.encoded) > q.maxBytes {
		err := fault.New(fault.Overloaded, "%d commands (%d bytes) are queued on this node, the limit is %d (%d bytes)", q.commands, q.bytes, q.maxCommands, q.maxBytes).
			After(retryOverloaded)
		evicted := q.evictableFor(p)
		if evicted == nil {
			return err
		}
		q.unlink(evicted)
		evicted.result <- commandResult{err: err}
	}
	l := q.byFlow[p.flow]
	if l == nil {
		l = &flowQueue{flow: p.flow}
		q.byFlow[p.flow] = l
		q.join(l)
	}
	p.queuedIn, p.prev, p.next = l, l.tail, nil
	if l.tail == nil {
		l.head = p
	} else {
		l.tail.next = p
	}
	l.tail = p
	l.commands++
	l.bytes += len(p.encoded)
	q.commands++
	q.bytes += len(p.encoded)
	if q.commands >= q.minBatch {
		q.ring()
	}
	return nil
}

// evictableFor returns the latest command of the flow that holds the most of the exhausted limit. It
// returns nil if no flow holds more than the flow of p would.
func (q *queue) evictableFor(p *pending) (latest *pending) {
	most, held := len(p.encoded), func(l *flowQueue) int { return l.bytes }
	if q.commands >= q.maxCommands {
		most, held = 1, func(l *flowQueue) int { return l.commands }
	}
	if own := q.byFlow[p.flow]; own != nil {
		most += held(own)
	}
	for l, left := q.next, len(q.byFlow); left > 0; l, left = l.next, left-1 {
		if held(l) > most {
			most, latest = held(l), l.tail
		}
	}
	return latest
}

// ring wakes the queue's consumer.
func (q *queue) ring() {
	wait.Wake(q.filled)
}

// has reports whether the queue holds least or more commands. least must be positive. If has
// returns false, filled is signaled when the queue reaches that length.
func (q *queue) has(least int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.minBatch = least
	return q.commands >= least
}

// take dequeues commands round-robin across flows until the next command would not fit. It
// returns nil if the queue is empty.
func (q *queue) take(maxCommands, maxBytes int) []*pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.commands == 0 {
		return nil
	}
	batch := make([]*pending, 0, min(maxCommands, q.commands))
	size := 0
	for q.next != nil && len(batch) < maxCommands {
		p := q.next.head
		if len(batch) > 0 && size+len(p.encoded) > maxBytes {
			break
		}
		size += len(p.encoded)
		batch = append(batch, p)
		next := q.next.next
		q.unlink(p)
		if q.next != nil {
			q.next = next
		}
	}
	return batch
}

// remove removes p from the queue. It returns false if p was already dequeued.
func (q *queue) remove(p *pending) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.queuedIn == nil {
		return false
	}
	q.unlink(p)
	return true
}

// len returns the number of queued commands and their total size.
func (q *queue) len() (commands, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.commands, q.bytes
}

func (q *queue) unlink(p *pending) {
	l := p.queuedIn
	if p.prev == nil {
		l.head = p.next
	} else {
		p.prev.next = p.next
	}
	if p.next == nil {
		l.tail = p.prev
	} else {
		p.next.prev = p.prev
	}
	p.queuedIn, p.next, p.prev = nil, nil, nil
	l.commands--
	l.bytes -= len(p.encoded)
	q.commands--
	q.bytes -= len(p.encoded)
	if l.head == nil {
		q.removeFromRing(l)
	}
}

// join inserts l at the end of the ring, just before the next flow to be served.
func (q *queue) join(l *flowQueue) {
	if q.next == nil {
		l.next, l.prev = l, l
		q.next = l
		return
	}
	l.next, l.prev = q.next, q.next.prev
	l.prev.next, l.next.prev = l, l
}

func (q *queue) removeFromRing(l *flowQueue) {
	delete(q.byFlow, l.flow)
	if l.next == l {
		q.next = nil
		return
	}
	l.prev.next, l.next.prev = l.next, l.prev
	if q.next == l {
		q.next = l.next
	}
}
