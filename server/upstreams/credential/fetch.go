package credential

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	endpointTimeout = 10 * time.Second       // for one request to a token endpoint
	claimAge        = 2 * endpointTimeout    // age at which a lock is taken over; the holder's request has timed out
	claimPoll       = 250 * time.Millisecond // between checks for a token from another node
	releaseTimeout  = 5 * time.Second
	defaultLifetime = 5 * time.Minute // used if the endpoint reports no lifetime
	maxLifetime     = 24 * time.Hour  // bounds how long a revoked client goes unnoticed
	maxMargin       = 30 * time.Second
)

// fetch returns the credential with a usable access token. It either waits for another node to
// store a token, or takes the lock and fetches the token itself.
func (c *Credentials) fetch(ctx context.Context, name string) (decryptedCredential, error) {
	for attempt := 1; ; {
		k, good, err := c.load(ctx, name, raftnode.Linearizable)
		if err != nil || good {
			return k, err
		}
		claim, ok, err := c.claims.Take(ctx, fsm.CredentialClaim(name), func(held record.Claim) bool {
			return time.Since(held.Acquired.Time()) > claimAge
		})
		if err != nil {
			return decryptedCredential{}, err
		}
		if ok {
			k, err := c.fetchWithLock(ctx, name, claim.Token)
			if fault.Of(err) != fault.Precondition || attempt == maxFetchAttempts {
				return k, err
			}
			attempt++
			continue
		}
		if wait.Sleep(ctx, claimPoll) != nil {
			return decryptedCredential{}, fmt.Errorf("another node is fetching an access token: %w", ctx.Err())
		}
	}
}

// maxFetchAttempts limits the fetches for a credential that changes during each of them.
const maxFetchAttempts = 3

// fetchWithLock fetches and stores a token while this node holds the lock, and then releases the
// lock.
func (c *Credentials) fetchWithLock(ctx context.Context, name string, fence uint64) (k decryptedCredential, err error) {
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		err = errors.Join(err, c.claims.Release(ctx, fsm.CredentialClaim(name), fence))
	}()
	k, good, err := c.load(ctx, name, raftnode.Any) // this node proposed the lock, so its replica is current
	if err != nil || good {
		return k, err // another node fetched a token first
	}
	view, _, err := c.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return decryptedCredential{}, err
	}
	rec, err := view.Credential(0, name)
	view.Close()
	if err != nil {
		return decryptedCredential{}, err
	}
	token, until, err := c.request(ctx, &rec)
	c.metrics.fetched(err)
	if err != nil {
		return decryptedCredential{}, err
	}
	sealed, err := c.sealer.Seal(tokenPurpose, []byte(name), []byte(token))
	if err != nil {
		return decryptedCredential{}, err
	}
	ends := record.LogTimeAt(until)
	change := &fsm.SealCredential{Name: name, IfRevision: rec.Revision, Fence: fence, Token: sealed, TokenExpires: ends}
	if _, err := c.replica.Propose(ctx, raftnode.Request{Actor: c.c.Actor, Command: change}); err != nil {
		return decryptedCredential{}, err
	}
	c.Changed([]fsm.Change{{Kind: fsm.ChangedCredential, Key: name}})
	rec.Token, rec.TokenExpires = sealed, ends
	return c.open(&rec)
}

// usedUntil returns when to replace a token that was requested at asked. life is 0 if it is unknown.
func usedUntil(asked time.Time, life time.Duration) time.Time {
	life = min(cmp.Or(life, defaultLifetime), maxLifetime)
	return asked.Add(life - min(maxMargin, life/5))
}
