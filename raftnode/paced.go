package raftnode

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm"
)

const (
	pacedRate  = 100             // confirmations a second that one PacedReader asks for
	pacedBurst = 10              // of them without a pause
	pacedLimit = 3 * time.Second // that a reader waits for one
)

// A PacedReader makes linearizable reads that any stranger can cause, such as the proof that
// a token does not exist. However many ask, the leader is asked at a fixed rate at most: they
// wait for the next confirmation and share it. None of them gets an older state instead.
type PacedReader struct {
	replica Replica
	pace    *rate.Limiter

	turn    chan struct{} // capacity 1: a lock that can be waited for with a context
	tickets atomic.Uint64 // given to readers in the order in which they came
	covered uint64        // under turn: the replica has caught up for the readers up to this ticket
}

// NewPacedReader makes one that reads from replica.
func NewPacedReader(replica Replica) *PacedReader {
	return &PacedReader{replica: replica, pace: rate.NewLimiter(pacedRate, pacedBurst), turn: make(chan struct{}, 1)}
}

// Read is a view that reflects every write acknowledged before the call. The caller closes it.
// It fails as a linearizable Node.Read does, after three seconds at most.
func (p *PacedReader) Read(ctx context.Context) (*fsm.View, error) {
	ctx, cancel := context.WithTimeout(ctx, pacedLimit)
	defer cancel()
	if err := p.catchUp(ctx, p.tickets.Add(1)); err != nil {
		return nil, err
	}
	view, _, err := p.replica.Read(ctx, ReadOptions{Mode: Any})
	return view, err
}

// catchUp returns once a linearizable read has succeeded that began after ticket was given.
func (p *PacedReader) catchUp(ctx context.Context, ticket uint64) error {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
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
