package auth

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
)

// forAllSince is the cluster version from which the ring may be sealed for several root keys, a token, a
// KMS or a kit: nodes of release ae578aa open it with one key of a key file only.
const forAllSince = 2

// Openers says for each member of the cluster which root keys it has, or why that is not known.
type Openers func(ctx context.Context) (map[string][]seal.KeyID, error)

// oneFile reports whether root seals for one key of a key file, and for nothing else.
func oneFile(root seal.Ring) bool { return len(root.Wanted()) == 1 && len(root.Recipients()) == 1 }

// rootsFor are the keys that the next ring is sealed for: those of this node, if no member is locked out
// by that. former is the sealed ring that it replaces; nil if it is the first.
func (r *Rotation) rootsFor(ctx context.Context, version uint32, former []byte) (seal.Ring, error) {
	root := *r.c.Keys.root.Load()
	if oneFile(root) && !seal.IsForAll(former) {
		return root, nil // who lacks a key that was added to the file reads the file again
	}
	var had []seal.KeyID
	if former != nil {
		var err error
		if had, err = seal.SealedFor(former); err != nil {
			return root, err
		}
	}
	if version < forAllSince {
		return oneKeyOf(root, had)
	}
	answering := root.Answering()
	leaves := slices.DeleteFunc(had, func(id seal.KeyID) bool { return slices.Contains(answering, id) })
	if len(leaves) == 0 {
		return root, nil
	}
	for _, id := range leaves {
		if slices.Contains(root.Wanted(), id) {
			return root, fault.New(fault.Unavailable, "root key %v opens it now and does not answer", id).WithHint("mcpraft keys test says why")
		}
	}
	return root, r.allOpen(ctx, answering, leaves)
}

// oneKeyOf is what a cluster with nodes of the release before can use: the key that it has. A new cluster has
// none and waits for its version, so that no backup holds a ring which only one of its root keys opens.
func oneKeyOf(root seal.Ring, had []seal.KeyID) (seal.Ring, error) {
	for _, id := range had {
		if key, ok := root.Find(id); ok {
			return seal.NewRing(key), nil
		}
	}
	return root, errVersion()
}

func errVersion() error {
	return fault.New(fault.Unavailable, "any root key beside one key file needs cluster version %d", forAllSince).
		WithHint("upgrade all nodes; the version is then raised by itself")
}

// allOpen reports why the ring must not be sealed for next alone, when some keys leave.
func (r *Rotation) allOpen(ctx context.Context, next, leaves []seal.KeyID) error {
	if r.c.Openers == nil {
		return nil
	}
	members, err := r.c.Openers(ctx)
	if err != nil {
		return fault.New(fault.Unavailable, "it keeps %v until every member has said which root keys it has: %v", leaves, err).
			WithHint("start that node, or remove it with mcpraft cluster remove")
	}
	locked := slices.DeleteFunc(slices.Sorted(maps.Keys(members)), func(node string) bool {
		return slices.ContainsFunc(next, func(id seal.KeyID) bool { return slices.Contains(members[node], id) })
	})
	if len(locked) == 0 {
		return nil
	}
	return fault.New(fault.Unavailable, "it keeps %v: %s would have none of the root keys %v", leaves, strings.Join(locked, ", "), next).
		WithHint("add one of them to keys.root there, and restart")
}

// outdated reports whether a root key of this node no longer opens a ring that is sealed for it. While the ring
// must stay as it is the looks are many, and nobody is asked.
func (r *Rotation) outdated(ctx context.Context, stored record.KeyRing) bool {
	if r.waiting.Load() != nil {
		return false
	}
	ids := r.c.Keys.root.Load().Outdated(ctx, seal.ValueHead(stored.Sealed))
	if len(ids) > 0 {
		r.c.Logger.Warn("a root key does not open the key ring, which is sealed for it anew; if the key was made again, it opens no older backup: take one", "keys", ids)
	}
	return len(ids) > 0
}

// sealedAsWanted reports whether a ring is sealed for exactly these keys.
func sealedAsWanted(stored record.KeyRing, ids []seal.KeyID) bool {
	has, err := seal.SealedFor(stored.Sealed)
	return err != nil || seal.SameKeys(has, ids)
}

// Reseal is a key ring with the same content, sealed for root, which opens it: with a kit, as a rule.
func Reseal(root seal.Ring, stored record.KeyRing) (record.KeyRing, error) {
	opened, err := openRing(root, stored)
	if err != nil {
		return record.KeyRing{}, err
	}
	sealed, err := sealRing(root, opened)
	return record.KeyRing{Sealed: sealed}, err
}
