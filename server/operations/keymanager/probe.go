package keymanager

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A probe that finds a recreated key waits for the reseal.
const (
	resealTimeout      = 5 * time.Second
	checksPerReseal    = 4 // extends the timeout for a slow KMS
	resealPollInterval = 50 * time.Millisecond
)

const maxTestRounds = 3

var errResealPending error = fault.New(fault.Unavailable, "the key was recreated, and the key ring is still sealed for the earlier key too").
	WithHint("to see what the leader waits for, run: mcpraft keys show")

// watchRoots probes the root keys periodically, so that a lost key is detected before the next restart. It also
// probes them when the key ring changes, because another node could have found a recreated key. This node would
// otherwise continue to seal for the earlier key.
func (k *Manager) watchRoots(ctx context.Context) {
	for previous := k.ring.Report().Head; ; {
		ring := k.ring.Report()
		replaced := previous != nil && !bytes.Equal(previous, ring.Head)
		previous = ring.Head
		k.probe(ctx, replaced)
		// Any caller's failed probe shortens the pause, so that the alarm clears soon after the key works again.
		if !awaitEither(ctx, probeEvery-probeFailing, ring.Replaced, k.probeFailed) || !awaitEither(ctx, probeFailing, ring.Replaced, nil) {
			return
		}
	}
}

// probe tests all root keys concurrently and reports whether all of them work. If renew is set, each token and KMS
// must also wrap a new secret.
func (k *Manager) probe(ctx context.Context, renew bool) bool {
	select {
	case k.probing <- struct{}{}:
		defer func() { <-k.probing }()
	case <-ctx.Done():
		return false
	}
	found := make([]error, len(k.c.Roots.Entries))
	var crew supervise.Crew
	for i, e := range k.c.Roots.Entries {
		crew.Go(func() {
			if found[i] = k.probeKey(ctx, e, renew); ctx.Err() == nil { // recorded now, because another key could hang
				k.mu.Lock()
				defer k.mu.Unlock()
				k.probeErrs[i], k.probedHeads[i] = found[i], k.ring.Report().Head
			}
		})
	}
	if crew.Wait(); ctx.Err() != nil {
		return false
	}
	k.mu.Lock()
	k.probed = time.Now()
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
		k.node.Raise(raftnode.AlarmRootKey, strings.Join(failing, "; "))
		wait.Wake(k.probeFailed)
		return false
	}
	k.node.Clear(raftnode.AlarmRootKey)
	return true
}

// ProbeKeys probes the root keys, and reports whether they decrypt the stored key ring without cached secrets. If a
// key was recreated, it first waits for the reseal.
func (k *Manager) ProbeKeys(ctx context.Context) bool {
	k.probe(ctx, false) // one working key is enough
	return k.ring.TryHead(ctx, k.ring.StoredHead(ctx, raftnode.Any), true) == nil
}

// probeKey tests the root key e. If e is in a token or a KMS, it must also decrypt its entries in the key ring and
// the data keys. If it was recreated, probeKey waits until both are sealed only for the new key.
func (k *Manager) probeKey(ctx context.Context, e rootkey.Entry, renew bool) error {
	test := e.Probe
	if renew && e.Root() != nil {
		test = e.Root().Renew
	}
	if err := test(ctx); err != nil {
		return err
	}
	k.rotation.Wake()
	wait.Wake(k.probePassed)
	root := e.Root()
	if root == nil {
		return nil
	}
	const noRestart = "do not restart this node before mcpraft keys test passes"
	ring := awaitReseal(ctx, func() []byte { return k.ring.StoredHead(ctx, raftnode.Any) }, func(head []byte) error {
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
	if keys := k.node.DataKeys(); keys != nil {
		disk := awaitReseal(ctx, func() []byte { return keys.Report().Head }, func(head []byte) error { return root.Check(ctx, head) })
		if errors.Is(disk, seal.ErrOutdated) {
			return fault.New(fault.Forbidden, "cannot decrypt this node's data keys: %v", disk).
				WithHint("fix the problems that mcpraft status reports; " + noRestart)
		}
		if disk != nil {
			return disk
		}
	}
	return ring
}

// awaitReseal returns the result of check for the header that head returns. If a reseal would fix the error, it
// checks again when the header changes, and once more at the timeout in case the KMS had failed intermittently. A
// header without an entry for the key passes, because the key is new.
func awaitReseal(ctx context.Context, head func() []byte, check func(head []byte) error) error {
	var deadline time.Time
	for {
		began, checked := time.Now(), head()
		err := check(checked)
		if fault.Of(err) == fault.NotFound {
			return nil
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(resealTimeout + checksPerReseal*time.Since(began))
		}
		if !needsReseal(err) || !began.Before(deadline) {
			return err
		}
		for bytes.Equal(checked, head()) && time.Now().Before(deadline) {
			if wait.Sleep(ctx, resealPollInterval) != nil {
				return err
			}
		}
	}
}

// missingRootKey describes why roots could not open the key ring or the data keys at the next start, or returns "".
// For these two it compares only key IDs, because probeKey tests the keys themselves.
func (k *Manager) missingRootKey(ctx context.Context, roots seal.Ring) string {
	check := func(subject string, ids []seal.KeyID) string {
		if len(ids) == 0 || slices.ContainsFunc(ids, roots.Has) {
			return ""
		}
		ids = slices.DeleteFunc(slices.Clone(ids), func(id seal.KeyID) bool { return k.c.Roots.Kit != nil && id == k.c.Roots.Kit.ID() })
		return fmt.Sprintf("%s not sealed for any root key of this node (add one of the keys %v to the key file, "+
			"or to keys.root and restart the node; remove no key until this test passes)", subject, ids)
	}
	var recovered, ring, disk string
	file, err := os.ReadFile(k.c.Recovered) // exists only between keys recover and the reseal
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return formatError(err, "make the file readable by the user that runs the node")
	}
	if file != nil {
		info, _ := seal.Inspect(bytes.NewReader(file)) // openRecovered reports a malformed file
		recovered = cmp.Or(check(k.c.Recovered+" is", info.Keys), k.openRecovered(ctx, roots, file))
	}
	if file == nil || !k.ring.Loaded() { // otherwise the file opens the key ring
		ring = check("the key ring is", k.ring.StoredSealedFor(ctx))
	}
	if keys := k.node.DataKeys(); keys != nil {
		disk = check("the data keys are", keys.Report().SealedFor)
	}
	return cmp.Or(recovered, ring, disk)
}

// openRecovered describes why roots could not open the file left by keys recover after a restart, or returns "".
func (k *Manager) openRecovered(ctx context.Context, roots seal.Ring, file []byte) string {
	err := roots.TryHead(ctx, file, true)
	if err == nil {
		_, err = roots.OpenObject(k.c.RecoveredContext, file)
	}
	if err == nil {
		return ""
	}
	return formatError(fmt.Errorf("cannot decrypt %s: %v", k.c.Recovered, err), //nolint:errorlint // drops the hint of err
		"stop this node, and run mcpraft keys recover again")
}

// opensAfterRestart reports whether a root key with the given probe result would let this node start again.
func opensAfterRestart(err error) bool { return err == nil || errors.Is(err, errResealPending) }

// needsReseal reports whether a reseal could fix the given probe result.
func needsReseal(err error) bool {
	return errors.Is(err, seal.ErrOutdated) || errors.Is(err, errResealPending)
}

// preventsRevocation reports whether this node has a recreated root key that cannot decrypt the key ring in use, and
// no other key. The new keys could then be sealed only for a key that no longer exists. k.mu must be held.
func (k *Manager) preventsRevocation() bool {
	if !k.ring.Loaded() || slices.ContainsFunc(k.probeErrs, opensAfterRestart) {
		return false
	}
	for i, err := range k.probeErrs {
		if errors.Is(err, seal.ErrOutdated) && bytes.Equal(k.probedHeads[i], k.ring.Report().Head) {
			return true
		}
	}
	return false
}

// latestHead waits until the local replica has the cluster's latest key ring, and returns its header. It returns nil
// if the node has no token or KMS, or the leader does not respond.
func (k *Manager) latestHead(ctx context.Context) []byte {
	if len(k.c.Roots.Ring().Roots()) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return k.ring.StoredHead(ctx, raftnode.Linearizable)
}

// testNodes makes every member probe its root keys.
func (k *Manager) testNodes(ctx context.Context) []adminapi.NodeKeys {
	return repeatAfterReseal(func() []byte { return k.latestHead(ctx) }, func() []adminapi.NodeKeys {
		nodes, _ := k.queryResponding(ctx, keysRequest{Test: true})
		return nodes
	})
}

// repeatAfterReseal returns the result of test. A probe can cause a reseal after other members have checked the
// earlier header, so it repeats the test if the header changed. It stops at a failure that a reseal cannot
// fix, because the test would fail again, and a hung key or member would delay each round.
func repeatAfterReseal(head func() []byte, test func() []adminapi.NodeKeys) (nodes []adminapi.NodeKeys) {
	after := head()
	for range maxTestRounds {
		before := after
		if nodes = test(); slices.ContainsFunc(nodes, failsAfterReseal) {
			break
		}
		if after = head(); bytes.Equal(before, after) {
			break
		}
	}
	return nodes
}

func failsAfterReseal(n adminapi.NodeKeys) bool {
	return n.Problem != "" || slices.ContainsFunc(n.Roots, func(r adminapi.RootKey) bool { return r.Problem != "" && !r.Recreated })
}
