package credential

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	// resealInterval is well below the grace period of a retired key.
	resealInterval = time.Hour

	// resealAfter is how long a new leader waits before it reseals anything. Resealing is not
	// urgent, and after a recovery operators check that the records are unchanged.
	resealAfter = 5 * time.Minute
)

// Reseal is the leader task for term (see raftnode.Node.LeaderTask). It reseals the secrets and the keys of
// homes' archives that are sealed with a retired cluster key, so that the key ring can drop that key.
func (c *Credentials) Reseal(ctx context.Context, term raftnode.Term) error {
	if c.sealer.Ready(ctx) != nil {
		return nil // ctx is done; a node can become leader before its keys are loaded
	}
	next := time.NewTimer(resealAfter)
	defer next.Stop()
	for wait.For(ctx, next.C) == nil {
		if err := c.resealAll(ctx, term); err != nil {
			return err
		}
		next.Reset(resealInterval)
	}
	return nil
}

func (c *Credentials) resealAll(ctx context.Context, term raftnode.Term) error {
	view, _, err := c.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	for rec, err := range view.Credentials(0, "") {
		if err != nil {
			return err
		}
		if err := c.reseal(ctx, term, &rec); err != nil {
			return err
		}
	}
	if err := c.resealArchiveKeys(ctx, term, view); err != nil {
		return err
	}
	return c.sealUpstreams(ctx, term, view, func(u *record.Upstream) bool { return len(u.SealedURLs) > 0 && !c.sealer.Current(u.SealedURLs) })
}

// reseal proposes rec sealed with the current key, if it is not already. A secret that cannot be
// decrypted is logged and left unchanged; its users get an error.
func (c *Credentials) reseal(ctx context.Context, term raftnode.Term, rec *record.Credential) error {
	change := &fsm.SealCredential{Name: rec.Name, IfRevision: rec.Revision}
	var err error
	if change.Secret, err = c.renewed(secretPurpose, rec.Name, rec.Secret); err == nil {
		change.Token, err = c.renewed(tokenPurpose, rec.Name, rec.Token)
	}
	if err != nil {
		c.c.Logger.Error("cannot decrypt a credential to reseal it with the latest key", "credential", rec.Name, "err", err)
		return nil
	}
	if change.Secret == nil && change.Token == nil {
		return nil
	}
	_, err = c.replica.Propose(ctx, raftnode.Request{Actor: c.c.Actor, Command: change, Term: uint64(term)})
	if k := fault.Of(err); k == fault.Precondition || k == fault.NotFound {
		return nil // changed concurrently; retry in the next pass
	}
	return err
}

// renewed reseals a value with the current key. It returns nil if the value is empty or already
// current.
func (c *Credentials) renewed(purpose, name string, sealed []byte) ([]byte, error) {
	if len(sealed) == 0 || c.sealer.Current(sealed) {
		return nil, nil
	}
	plain, err := c.sealer.Open(purpose, []byte(name), sealed)
	if err != nil {
		return nil, err
	}
	return c.sealer.Seal(purpose, []byte(name), plain)
}
