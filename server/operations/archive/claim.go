package archive

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot"
)

const (
	claimName = "backup"
	// claimAge is the age at which a claim is taken over even if its holder may be alive.
	// Concurrent backups are harmless, because backup names are unique.
	claimAge       = 6 * time.Hour
	releaseTimeout = 10 * time.Second
	queryTimeout   = 5 * time.Second
)

// withClaim runs work while holding the cluster-wide backup claim.
func (b *Backups) withClaim(ctx context.Context, work func(snapshot.Backups) error) (err error) {
	if !b.working.CompareAndSwap(false, true) {
		return fault.New(fault.Conflict, "node %s is already running a backup operation", b.c.Node).WithHint("try again when it finishes")
	}
	defer b.working.Store(false)
	backups, err := b.backups(ctx)
	if err != nil {
		return err
	}
	claims := raftnode.Claims{Replica: b.replica, Actor: b.c.Actor, Node: b.c.Node, Process: b.c.Process}
	claim, ok, err := claims.Take(ctx, claimName, func(held record.Claim) bool { return b.holderStopped(ctx, held) })
	if err != nil {
		return err
	}
	if !ok {
		return fault.New(fault.Conflict, "node %s has been running a backup operation since %s", claim.Node, claim.Acquired.Time().Format(time.RFC3339)).
			WithHint("try again when it finishes")
	}
	defer func() {
		// Skip the release if ctx is done, because the cluster may have no leader until this leader
		// task returns. The next contender detects that the claim is unused.
		if ctx.Err() == nil {
			ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
			defer cancel()
			err = errors.Join(err, claims.Release(ctx, claimName, claim.Token))
		}
	}()
	return work(backups)
}

// holderStopped reports whether the claim's holder appears to have stopped working. A node that
// lost leadership partway through may have been unable to release the claim.
func (b *Backups) holderStopped(ctx context.Context, claim record.Claim) bool {
	if claim.Process == b.c.Process || time.Since(claim.Acquired.Time()) > claimAge {
		return true // too old, or left over from earlier work by this process
	}
	if b.queryWorking == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	working, err := b.queryWorking(ctx, claim.Node)
	return err == nil && !working
}

// propose applies a command only if term is current. A term of 0 means any term.
func (b *Backups) propose(ctx context.Context, term uint64, c fsm.Command) error {
	_, err := b.replica.Propose(ctx, raftnode.Request{Actor: b.c.Actor, Term: term, Command: c})
	return err
}
