package custody

import (
	"bytes"
	"context"
	"errors"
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
	resealPollInterval = 50 * time.Millisecond
)

var errRingOutdated = errors.New("works, but cannot decrypt the key ring")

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
			failing = append(failing, k.c.Roots.Entries[i].Name+" is not usable: "+formatError(err, "to retry, run: mcpraft keys test"))
		}
	}
	if len(failing) == len(found) && len(found) > 0 {
		failing = append(failing, "the node keeps running, but could not start again")
	}
	if len(failing) > 0 {
		k.c.Node.Raise(raftnode.AlarmRootKey, strings.Join(failing, "; "))
		return false
	}
	k.c.Node.Clear(raftnode.AlarmRootKey)
	return true
}

// probeKey returns an error if this node could not start again with only the root key e. If the key was
// recreated, it waits until the key ring and the data keys are resealed for the new key.
func (k *Custody) probeKey(ctx context.Context, e rootkey.Entry) error {
	if err := e.Probe(ctx); err != nil {
		return err
	}
	k.c.Rotation.Wake()
	select {
	case k.probePassed <- struct{}{}:
	default:
	}
	root := rootkey.Set{Entries: []rootkey.Entry{e}}.Ring()
	if !awaitReseal(ctx, root, func() []byte { return k.c.Ring.Report().Head }) {
		return fault.New(fault.Forbidden, "the key %w", errRingOutdated).
			WithHint("if the key was recreated, give every node the same key, and run mcpraft keys test again; do not restart this node before the test passes")
	}
	if keys := k.c.Node.DataKeys(); keys != nil && !awaitReseal(ctx, root, func() []byte { return keys.Report().Head }) {
		return fault.New(fault.Forbidden, "the key works, but cannot decrypt this node's data keys").
			WithHint("fix the problems that mcpraft status reports, and run mcpraft keys test again; do not restart this node before the test passes")
	}
	return nil
}

// awaitReseal reports whether the header that head returns is not outdated for root, or is replaced with such a
// header within resealTimeout.
func awaitReseal(ctx context.Context, root seal.Ring, head func() []byte) bool {
	var deadline time.Time
	for checked := head(); len(root.Outdated(ctx, checked)) > 0; checked = head() {
		if deadline.IsZero() {
			deadline = time.Now().Add(resealTimeout)
		}
		for bytes.Equal(checked, head()) {
			if time.Now().After(deadline) || !wait(ctx, resealPollInterval, nil, nil) {
				return false
			}
		}
	}
	return true
}
