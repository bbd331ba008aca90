package custody

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rootkey"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A probe that finds a recreated key waits for the reseal.
const (
	resealTimeout      = 5 * time.Second
	checksPerReseal    = 4 // extends the timeout for a slow KMS
	resealPollInterval = 50 * time.Millisecond
)

var errResealPending error = fault.New(fault.Unavailable, "the key was recreated, and the key ring is still sealed for the earlier key too").
	WithHint("to see what the leader waits for, run: mcpraft keys show")

// watchRoots probes the root keys periodically, so that a lost key is detected before the next restart. It also
// probes them when the key ring changes, because another node could have found a recreated key. This node would
// otherwise continue to seal for the earlier key.
func (k *Custody) watchRoots(ctx context.Context) {
	for {
		ring, pause := k.c.Ring.Report(), probeEvery
		if !k.probe(ctx) {
			pause = probeFailing
		}
		if !wait(ctx, pause, ring.Replaced, nil) {
			return
		}
	}
}

// probe tests all root keys concurrently and reports whether all of them work.
func (k *Custody) probe(ctx context.Context) bool {
	select {
	case k.probing <- struct{}{}:
		defer func() { <-k.probing }()
	case <-ctx.Done():
		return false
	}
	found := make([]error, len(k.c.Roots.Entries))
	var crew supervise.Crew
	for i, e := range k.c.Roots.Entries {
		crew.Go(func() { found[i] = k.probeKey(ctx, e) })
	}
	if crew.Wait(); ctx.Err() != nil {
		return false
	}
	k.mu.Lock()
	k.probed, k.probeErrs = time.Now(), found
	k.mu.Unlock()
	var failing []string
	for i, err := range found {
		if err != nil {
			state := " is not usable: "
			if opensAfterRestart(err) {
				state = ": "
			}
			failing = append(failing, k.c.Roots.Entries[i].Name+state+formatError(err, "to retry, run: mcpraft keys test"))
		}
	}
	if len(found) > 0 && !slices.ContainsFunc(found, opensAfterRestart) {
		failing = append(failing, "the node keeps running, but could not start again")
	}
	if len(failing) > 0 {
		k.c.Node.Raise(raftnode.AlarmRootKey, strings.Join(failing, "; "))
		return false
	}
	k.c.Node.Clear(raftnode.AlarmRootKey)
	return true
}

// probeKey tests the root key e. If e is in a token or a KMS, it must also decrypt its entries in the key ring and
// the data keys. If it was recreated, probeKey waits until both are sealed only for the new key.
func (k *Custody) probeKey(ctx context.Context, e rootkey.Entry) error {
	if err := e.Probe(ctx); err != nil {
		return err
	}
	k.c.Rotation.Wake()
	select {
	case k.probePassed <- struct{}{}:
	default:
	}
	root := e.Root()
	if root == nil {
		return nil
	}
	const noRestart = "do not restart this node before mcpraft keys test passes"
	ring := awaitReseal(ctx, func() []byte { return k.c.Ring.StoredHead(ctx) }, func(head []byte) error {
		err := root.Check(ctx, head)
		if err == nil && slices.Contains(k.c.Roots.Ring().Recreated(head), root.ID()) {
			return errResealPending
		}
		return err
	})
	if errors.Is(ring, seal.ErrOutdated) {
		return fault.New(fault.Forbidden, "cannot decrypt the key ring: %w", ring).
			WithHint("if the key was recreated, make sure that every node has the same key; " + noRestart)
	}
	if keys := k.c.Node.DataKeys(); keys != nil {
		disk := awaitReseal(ctx, func() []byte { return keys.Report().Head }, func(head []byte) error { return root.Check(ctx, head) })
		if disk != nil {
			return fault.New(fault.Forbidden, "cannot decrypt this node's data keys: %v", disk).
				WithHint("fix the problems that mcpraft status reports; " + noRestart)
		}
	}
	return ring
}

// awaitReseal returns the result of check for the header that head returns. If a reseal would fix the error, it
// waits for a new header and checks again. A header without an entry for the key passes, because the key is new.
func awaitReseal(ctx context.Context, head func() []byte, check func(head []byte) error) error {
	var deadline time.Time
	for {
		began, checked := time.Now(), head()
		err := check(checked)
		if fault.Of(err) == fault.NotFound {
			return nil
		}
		if !errors.Is(err, seal.ErrOutdated) && !errors.Is(err, errResealPending) {
			return err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(resealTimeout + checksPerReseal*time.Since(began))
		}
		for bytes.Equal(checked, head()) {
			if time.Now().After(deadline) || !wait(ctx, resealPollInterval, nil, nil) {
				return err
			}
		}
	}
}

// opensAfterRestart reports whether a root key with the given probe result would let this node start again.
func opensAfterRestart(err error) bool { return err == nil || errors.Is(err, errResealPending) }

// preventsRevocation reports whether the results of a probe show that this node has a recreated root key that cannot
// decrypt the key ring, and no other key. The new keys could then be sealed only for a key that no longer exists.
func preventsRevocation(found []error) bool {
	return !slices.ContainsFunc(found, opensAfterRestart) &&
		slices.ContainsFunc(found, func(err error) bool { return errors.Is(err, seal.ErrOutdated) })
}
