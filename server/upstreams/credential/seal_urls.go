package credential

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/sealedurl"
)

// sealURLsPause is the time between two searches.
const sealURLsPause = time.Second

// SealURLs is the leader task for term. It seals the URLs that were stored below cluster version 8. It
// searches again after each change, because a write of the previous release can overlap with the rise to
// that version.
func (c *Credentials) SealURLs(ctx context.Context, term raftnode.Term) error {
	if c.sealer.Ready(ctx) != nil {
		return nil // ctx is done
	}
	for {
		view, _, err := c.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
		if err != nil {
			return err
		}
		err = c.sealUpstreams(ctx, term, view, sealedurl.Exposed)
		view.Close()
		if err != nil {
			return err
		}
		if wait.Sleep(ctx, sealURLsPause) != nil || wait.For(ctx, c.upstreamChanged) != nil {
			return nil //nolint:nilerr // ctx is done
		}
	}
}

// sealUpstreams seals the URLs of the selected upstreams with the current key. As in reseal, a failure of
// one upstream does not stop the others.
func (c *Credentials) sealUpstreams(ctx context.Context, term raftnode.Term, view *fsm.View, selected func(*record.Upstream) bool) error {
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		if !selected(&u) {
			continue
		}
		if err = sealedurl.Open(c.sealer, &u); err == nil {
			err = sealedurl.Seal(c.sealer, &u, nil)
		}
		if err != nil {
			c.c.Logger.Error("cannot seal the URLs of an upstream with the latest key", "upstream", u.Alias, "err", err)
			continue
		}
		change := &fsm.SealUpstream{Alias: u.Alias, IfRevision: u.Revision, Redacted: u.URLSecrets(), Sealed: u.SealedURLs}
		_, err = c.replica.Propose(ctx, raftnode.Request{Actor: c.c.Actor, Command: change, Term: uint64(term)})
		if k := fault.Of(err); err != nil && k != fault.Precondition && k != fault.NotFound { // otherwise it has changed
			return err
		}
	}
	return nil
}
