package raftnode

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm"
)

const (
	pacedRate  = 100             // confirmations per second for one PacedReader
	pacedBurst = 10              // burst size
	pacedLimit = 3 * time.Second // maximum wait for a confirmation
)

// A PacedReader performs linearizable reads that unauthenticated clients can trigger, such as
// confirming that a token does not exist. It limits the rate of requests to the leader regardless
// of the number of readers. Readers wait for the next confirmation and share it, and never fall
// back to stale state.
type PacedReader struct {
	replica Replica
	pace    *rate.Limiter

	lock    chan struct{} // capacity 1; a lock whose wait can be canceled
	tickets atomic.Uint64 // issued to readers in arrival order
	covered uint64        // guarded by lock; the replica is current for tickets up to this one
}

// NewPacedReader returns a PacedReader that reads from replica.
func NewPacedReader(replica Replica) *PacedReader {
	return &PacedReader{replica: replica, pace: rate.NewLimiter(pacedRate, pacedBurst), lock: make(chan struct{}, 1)}
}

// Read returns a view that reflects every write acknowledged before the call. The caller must close
// the view. Read returns the same errors as a linearizable Node.Read and waits at most three
// seconds.
func (p *PacedReader) Read(ctx context.Context) (*fsm.View, error) {
	ctx, cancel := context.WithTimeout(ctx, pacedLimit)
	defer cancel()
	if err := p.catchUp(ctx, p.tickets.Add(1)); err != nil {
		return nil, err
	}
	view, _, err := p.replica.Read(ctx, ReadOptions{Mode: Any})
	return view, err
}

// catchUp blocks until a linearizable read that began after ticket was issued has succeeded.
func (p *PacedReader) catchUp(ctx context.Context, ticket uint64) error {
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	case <-ctx.Done():
		return errNotConfirmed()
	}
	if ticket <= p.covered {
		return nil
	}
	if p.pace.Wait(ctx) != nil {
		return errNotConfirmed()
	}
	waiting := p.tickets.Load()
	view, _, err := p.replica.Read(ctx, ReadOptions{Mode: Linearizable})
	if err != nil {
		return err
	}
	view.Close()
	p.covered = waiting
	return nil
}
