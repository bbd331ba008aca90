package auth

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
)

// The ID of a root key in a hardware token or a KMS is derived from its name. The ID therefore does not show
// whether the key is available, or whether it was recreated. This file has the checks for both cases.

// retainsEntriesSince is the first cluster version in which every leader checks the members before it removes
// the earlier entry of a recreated key. A leader of release 0.5 removes it immediately.
const retainsEntriesSince = 6

const refreshTimeout = 5 * time.Second

// A Trial makes every member call [KeyRing.TryHead], and returns the results.
type Trial func(ctx context.Context, head []byte, uncached bool) []TrialResult

// A TrialResult is the result of a Trial on one member.
type TrialResult struct {
	Node      string
	Responded bool
	Err       error // why the member did not respond or failed; fault.Unsupported if it ignored the request
}

// A Probe makes every member test its root keys. It reports whether all members responded and all keys work.
type Probe func(ctx context.Context) bool

// TryHead returns an error if this node could not open a ring with the given header. It caches the result, so
// an outage that starts afterward does not lock out the node.
//
// If uncached is set, the node must be able to open that ring after a restart. Otherwise, a node that is
// already locked out passes.
func (k *KeyRing) TryHead(head []byte, uncached bool) error {
	root, _ := k.latestRoots() // an error leaves the loaded keys
	if uncached {
		if err := root.Uncached().OpensHead(head); err != nil {
			return err
		}
	} else if !k.Loaded() {
		return nil
	}
	return root.OpensHead(head)
}

// try checks that the members can open next, which is sealed for root and replaces former.
//
// It ignores the members whose result is unknown, unless a key was recreated and they could depend on the earlier
// key. A revocation always ignores the members that do not respond.
func (r *Rotation) try(ctx context.Context, root seal.Ring, former, next []byte, revocation bool) error {
	if r.c.Trial == nil || len(root.Roots()) == 0 {
		return nil
	}
	var problems []string
	var unknown *TrialResult
	recreated := root.Recreated(former)
	for _, m := range r.c.Trial(ctx, seal.ValueHead(next), recreated != nil) {
		switch {
		case m.Err == nil, revocation && !m.Responded:
		case !m.Responded, fault.Of(m.Err) == fault.Unsupported:
			unknown = &m
		default:
			problems = append(problems, m.Node+" could not decrypt the new keys: "+m.Err.Error())
		}
	}
	if len(problems) > 0 {
		return fault.New(fault.Unavailable, "%s", strings.Join(problems, "; ")).
			WithHint("run mcpraft keys test, and repair the root keys that fail; if none fails, make sure that the nodes' tokens or KMSs hold the same key")
	}
	if unknown != nil && recreated == nil { // the key could have been recreated only for this node
		limited, cancel := context.WithTimeout(ctx, refreshTimeout)
		defer cancel()
		recreated = root.Outdated(limited, seal.ValueHead(former))
	}
	if unknown == nil || recreated == nil {
		return ctx.Err()
	}
	hint := "start that node, or remove it with mcpraft cluster remove"
	if unknown.Responded {
		hint = "upgrade that node"
	}
	return fault.New(fault.Unavailable, "root key %v was recreated, and %s has not confirmed that it has the new key: %v", recreated[0], unknown.Node, unknown.Err).
		WithHint("%s", hint)
}

// refreshRoots probes the roots in ids. A root otherwise reuses one secret for a day, which an earlier key of the
// same name could have wrapped. A failed probe is an error only if former shows that the key was recreated.
func refreshRoots(ctx context.Context, root seal.Ring, former []byte, ids []seal.KeyID) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	roots := root.Roots()
	errs := make([]error, len(roots))
	var crew supervise.Crew
	for i, remote := range roots {
		if slices.Contains(ids, remote.ID()) {
			crew.Go(func() { errs[i] = remote.Probe(ctx) })
		}
	}
	crew.Wait()
	for i, err := range errs {
		if id := roots[i].ID(); err != nil && slices.Contains(root.Recreated(former), id) {
			return fault.New(fault.Unavailable, "root key %v was recreated, and does not work on this node: %v", id, err).
				WithHint("run mcpraft keys test, and repair the root keys that fail")
		}
	}
	return nil
}

// repair makes the stored ring open with each root key of this node that was recreated, and reports whether it
// changed the ring. Until then, a restart of all nodes could lose the ring, so repair waits for no member and no
// other root key. It retains the ring's content and entries, and therefore locks out no member. reconcile removes
// the earlier entry when every member has the new key.
//
// While the rotation is blocked, Run polls frequently, so repair then sends requests only after a call of Wake.
func (r *Rotation) repair(ctx context.Context, term raftnode.Term, version uint32, stored record.KeyRing) (bool, error) {
	if woken := r.woken.Swap(false); stored.Sealed == nil || !woken && r.Waiting() != nil {
		return false, nil
	}
	ids := r.c.Keys.root.Load().Outdated(ctx, seal.ValueHead(stored.Sealed))
	if len(ids) == 0 {
		return false, nil
	}
	content, err := r.c.Keys.open(stored)
	if err != nil {
		return false, err
	}
	r.c.Logger.Warn("a root key cannot open the key ring; resealing the key ring for it. If the key was recreated, it cannot open older backups: take a new backup", "keys", ids)
	// When a node of release 0.5 becomes the leader, it replaces both entries with its cached secret. Only a
	// probe ensures that a key that still exists has wrapped that secret.
	retain := version >= retainsEntriesSince || r.c.Probe == nil || r.c.Probe(ctx)
	sealed, err := r.c.Keys.root.Load().Rewrap(ringPurpose, nil, stored.Sealed, ids, retain)
	if err != nil {
		return false, err
	}
	_, err = r.put(ctx, uint64(term), r.c.Actor, sealed, content, stored.Revision, "sealed anew")
	return true, err
}
