package keyring

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
)

// The ID of a root key in a hardware token or a KMS is derived from its name. The ID therefore does not show
// whether the key is available, or whether it was recreated. This file has the checks for both cases.

// refreshTimeout limits refreshRoots during a command, because a hung KMS must not prevent a revocation.
const refreshTimeout = 2 * time.Second

// A Trial makes every member call [KeyRing.TryHead], and returns the results.
type Trial func(ctx context.Context, head []byte, uncached bool) []TrialResult

// A TrialResult is the result of a Trial on one member.
type TrialResult struct {
	Node      string
	Responded bool
	Err       error // why the member did not respond or failed
}

// TryHead returns an error if this node could not open a ring with the given header. It caches the result, so
// an outage that starts afterward does not lock out the node.
//
// If uncached is set, the node must be able to open that ring after a restart. Otherwise, a node that is already
// locked out passes.
func (k *KeyRing) TryHead(ctx context.Context, head []byte, uncached bool) error {
	if !uncached && !k.Loaded() {
		return nil
	}
	root, _ := k.latestRoots() // an error leaves the loaded keys
	return root.TryHead(ctx, head, uncached)
}

// TestRing returns an error unless the root keys decrypt the key ring in view without cached secrets, as they must in a
// restore. It checks only a ring that is sealed for a token or KMS of this node.
func (k *KeyRing) TestRing(ctx context.Context, view *fsm.View) error {
	stored, _ := view.KeyRing()
	sealedFor, _ := seal.SealedFor(stored.Sealed)
	if !slices.ContainsFunc(k.root.Load().Roots(), func(root *seal.Root) bool { return slices.Contains(sealedFor, root.ID()) }) {
		return nil // OpenSealed reports a ring that is malformed or needs other keys
	}
	err := k.TryHead(ctx, seal.ValueHead(stored.Sealed), true)
	if err == nil {
		return nil
	}
	kind := fault.Of(err)
	if kind == fault.Integrity || kind == fault.NotFound { // these kinds would describe the view
		kind = fault.Forbidden
	}
	return fault.New(kind, "cannot open the key ring with this node's root keys: %v", err)
}

// StoredHead returns the header of the stored ring, even if this node cannot open that ring. It returns nil if
// there is no such header, or the read fails.
func (k *KeyRing) StoredHead(ctx context.Context, mode raftnode.ReadMode) []byte {
	stored, _ := readRing(ctx, k.reader, mode) // Err reports a ring that cannot be read
	return seal.ValueHead(stored.Sealed)
}

// refreshRoots makes this node's tokens and KMSs wrap a new secret, and returns the keys that failed. A root
// otherwise reuses one secret for a day, which an earlier key or version of the same name could have wrapped.
func (r *Rotation) refreshRoots(ctx context.Context) (failed []seal.KeyID) {
	roots := r.keys.root.Load().Roots()
	errs := make([]error, len(roots))
	var crew supervise.Crew
	for i, root := range roots {
		crew.Go(func() {
			if root.Renew(ctx) != nil { // the previous secret can still be usable
				errs[i] = root.Probe(ctx)
			}
		})
	}
	crew.Wait()
	r.woken.Store(true) // a probe could have found a recreated key
	for i, err := range errs {
		if err != nil {
			failed = append(failed, roots[i].ID())
		}
	}
	return failed
}

// A proposal is a sealed ring that has not been proposed yet.
type proposal struct {
	root         seal.Ring    // the keys that next is sealed for
	stored, next []byte       // sealed rings
	failed       []seal.KeyID // the result of refreshRoots before next was sealed
	revocation   bool
}

// recreated returns the root keys for which the stored ring has the entry of an earlier key.
//
// If such a key is down on this node, next could be sealed for the earlier key. That is an error, except in a
// revocation, which can rely on another root key.
func (p proposal) recreated(ctx context.Context) (ids []seal.KeyID, _ error) {
	head := seal.ValueHead(p.stored)
	for _, root := range p.root.Roots() {
		switch down := slices.Contains(p.failed, root.ID()); {
		case !slices.Contains(p.root.Recreated(head), root.ID()):
		case down && !p.revocation:
			return nil, fault.New(fault.Unavailable, "root key %v was recreated, and is not responding", root.ID()).WithHint("to see the cause, run: mcpraft keys test")
		case down, !root.OpensAll(ctx, head):
			ids = append(ids, root.ID())
		}
	}
	return ids, nil
}

// try checks that the members can open the next ring.
//
// It ignores the members whose result is unknown, unless a key was recreated and they could depend on the earlier
// key. A revocation always ignores the members that do not respond.
func (r *Rotation) try(ctx context.Context, p proposal) error {
	if len(p.root.Roots()) == 0 {
		return nil
	}
	recreated, err := p.recreated(ctx)
	if err != nil {
		return err
	}
	var problems []string
	var unknown *TrialResult
	for _, m := range r.trial(ctx, seal.ValueHead(p.next), recreated != nil) {
		switch {
		case m.Err == nil, p.revocation && !m.Responded:
		case !m.Responded:
			unknown = &m
		default:
			problems = append(problems, m.Node+" could not decrypt the new keys: "+m.Err.Error())
		}
	}
	if unknown != nil && recreated == nil && p.failed == nil { // the key could have been recreated only for this node
		recreated = p.root.Outdated(ctx, seal.ValueHead(p.stored))
	}
	switch {
	case ctx.Err() != nil:
		return fault.New(fault.Unavailable, "the members did not decrypt the new keys in time").
			WithHint("run mcpraft keys test; if the root keys are slow, add --timeout 25s, and if they are down, try each node with --addr")
	case len(problems) > 0:
		return fault.New(fault.Unavailable, "%s", strings.Join(problems, "; ")).
			WithHint("run mcpraft keys test, and make sure that the tokens or KMSs of all nodes work and hold the same key")
	case unknown == nil || recreated == nil:
		return nil
	}
	return fault.New(fault.Unavailable, "root key %v was recreated, and %s could need the earlier key: %v", recreated[0], unknown.Node, unknown.Err).
		WithHint("start that node, or remove it with mcpraft cluster remove")
}

// repair makes the stored ring open with each root key of this node that was recreated, and reports whether it
// changed the ring. Until then, a restart of all nodes could lose the ring, so repair needs no member and no
// other root key. It retains the entry of the earlier key, and therefore locks out no member.
// reconcile removes that entry when every member has the new key.
//
// While the rotation is blocked, Run polls frequently, so repair then sends requests only after a probe or a call
// of Wake.
func (r *Rotation) repair(ctx context.Context, term raftnode.Term, stored record.KeyRing) (bool, error) {
	if woken := r.woken.Swap(false); stored.Sealed == nil || !woken && r.Waiting() != nil {
		return false, nil
	}
	ids := r.keys.root.Load().Outdated(ctx, seal.ValueHead(stored.Sealed))
	if len(ids) == 0 {
		return false, nil
	}
	content, err := r.keys.open(stored)
	if err != nil {
		return false, err
	}
	r.c.Logger.Warn("a root key cannot open the key ring; resealing the key ring for it. If the key was recreated, it cannot open older backups: take a new backup", "keys", ids)
	sealed, err := r.keys.root.Load().Rewrap(ringPurpose, nil, stored.Sealed, ids)
	if err != nil {
		return false, err
	}
	_, err = r.put(ctx, uint64(term), r.c.Actor, sealed, content, stored.Revision, "sealed anew")
	return true, err
}
