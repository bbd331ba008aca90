package raftnode

import (
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// producer assigns sequence numbers to this process's commands, so that the state machine can
// recognize a retry and apply the command only once.
//
// A producer has a random ID that is opened by a logged command, and its sequence numbers start at
// 1. Every command carries the floor: the highest sequence number up to which all commands have
// completed. The state machine can discard their results.
//
// An abandoned command counts as completed. If it reaches the log after a command that carried the
// higher floor, the state machine rejects it permanently. If it arrives earlier, it is applied
// once.
type producer struct {
	mu    sync.Mutex
	id    record.ID
	ready chan struct{} // closed once id is open
	last  uint64        // last sequence number issued
	floor uint64
	done  [fsm.MaxUnacknowledged]bool // completion flags for (floor, last], indexed by sequence modulo length

	// waiting holds proposers that are blocked on a full window, served round-robin by flow.
	// It is empty whenever the window has room.
	waiting *queue
}

func newProducer() *producer {
	return &producer{id: newID(), ready: make(chan struct{}), waiting: newQueue(MaxQueued, MaxQueuedBytes)}
}

// ticket identifies one numbered command.
type ticket struct {
	producer record.ID
	sequence uint64
	acked    uint64
}

// begin issues the next sequence number. It blocks while the producer is not open or has
// MaxUnacknowledged commands above its floor. It returns Overloaded if MaxQueued proposers are
// waiting for the window and f is the largest flow among them.
func (p *producer) begin(ctx context.Context, f flow) (ticket, error) {
	for {
		p.mu.Lock()
		ready := p.ready
		select {
		case <-ready:
		default:
			p.mu.Unlock()
			if err := waitFor(ctx, ready); err != nil {
				return ticket{}, err
			}
			continue
		}
		if p.available() > 0 {
			t := p.next()
			p.mu.Unlock()
			return t, nil
		}
		w := newPending(ctx, f, nil)
		err := p.waiting.push(w)
		p.mu.Unlock()
		if err == nil {
			err = p.awaitTicket(ctx, w)
		}
		if err != nil || w.ticket != (ticket{}) {
			return w.ticket, err
		}
	}
}

// awaitTicket blocks until w has a ticket or is evicted, or until the producer is replaced and w must
// start over.
func (p *producer) awaitTicket(ctx context.Context, w *pending) error {
	select {
	case r := <-w.result:
		return r.err
	case <-ctx.Done():
		if p.waiting.remove(w) {
			return ctx.Err()
		}
		return (<-w.result).err // w was dequeued just before the cancellation
	}
}

// available returns the number of sequence numbers available in the window.
func (p *producer) available() int { return fsm.MaxUnacknowledged - int(p.last-p.floor) }

func (p *producer) next() ticket {
	p.last++
	return ticket{producer: p.id, sequence: p.last, acked: p.floor}
}

// end marks t as completed or abandoned.
func (p *producer) end(t ticket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.producer != p.id {
		return // t belongs to a producer that has since been closed
	}
	p.done[t.sequence%fsm.MaxUnacknowledged] = true
	full := p.available() == 0
	for p.floor < p.last {
		next := &p.done[(p.floor+1)%fsm.MaxUnacknowledged]
		if !*next {
			break
		}
		*next = false
		p.floor++
	}
	if !full {
		return
	}
	for _, w := range p.waiting.take(p.available(), MaxQueuedBytes) {
		w.ticket = p.next()
		w.result <- commandResult{}
	}
}

// opened records that the state machine has opened id.
func (p *producer) opened(id record.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id != p.id {
		return
	}
	select {
	case <-p.ready:
	default:
		close(p.ready)
	}
}

// replace switches to a new ID after the state machine has closed id. It returns false if id has
// already been replaced.
func (p *producer) replace(id record.ID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.ready:
	default:
		return false
	}
	if id != p.id {
		return false
	}
	p.id, p.last, p.floor = newID(), 0, 0
	clear(p.done[:])
	p.ready = make(chan struct{})
	for _, w := range p.waiting.take(MaxQueued, MaxQueuedBytes) {
		w.result <- commandResult{} // no ticket, so the waiter starts over
	}
	return true
}

// current returns the producer's ID and whether it is open.
func (p *producer) current() (record.ID, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.ready:
		return p.id, true
	default:
		return p.id, false
	}
}

func waitFor(ctx context.Context, c <-chan struct{}) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
