package keyring

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// A Member describes the root keys of a cluster member.
type Member struct {
	Node     string
	Opens    []seal.KeyID // the keys that work, including those that the member gets by rereading its key files
	Replaced []seal.KeyID // the keys for which the same key file has a later key
	Unsafe   error        // why a revocation could leave new keys sealed for a replaced key
	Err      error        // why the member's keys are unknown
}

// Members queries the root keys of every cluster member.
type Members func(ctx context.Context) []Member

// oneFile reports whether root seals only for a single key from a key file.
func oneFile(root seal.Ring) bool { return len(root.Wanted()) == 1 && len(root.Recipients()) == 1 }

// rootsFor returns this node's root keys, to seal the next ring for. It returns an error if that could
// lock out a member. former is the sealed ring being replaced, or nil for the first ring.
func (r *Rotation) rootsFor(ctx context.Context, former []byte) (seal.Ring, error) {
	return checkRoots(*r.keys.root.Load(), former, func() []Member { return r.members(ctx) })
}

// rootsForUpdate is like rootsFor, but does not let a new key file delay a change to the ring's content.
// A ring that is sealed for a single key retains that key until every member has the new file.
func (r *Rotation) rootsForUpdate(ctx context.Context, former []byte) (seal.Ring, error) {
	root, err := r.rootsFor(ctx, former)
	if err != nil && former != nil && !seal.IsForAll(former) {
		id, _ := seal.SealedBy(former) // cannot fail: the ring was already opened
		if key, ok := root.Find(id); ok {
			return seal.NewRing(key), nil
		}
	}
	return root, err
}

// rootsForRevocation is like rootsFor, but assumes that a replaced root key was stolen. It therefore
// uses the latest keys of the key files, and returns an error if a member has a later key.
//
// A failed member must not prevent a revocation, so members that do not respond are ignored. The exception
// is an exchange of a key that this node lacks for one that it has, because that could be a step back.
func (r *Rotation) rootsForRevocation(ctx context.Context, former []byte) (seal.Ring, error) {
	root, err := r.keys.latestRoots()
	if err != nil {
		return root, err
	}
	for _, key := range root.Recipients() {
		if slices.Contains(root.Replaced(), key.ID()) {
			return root, fault.New(fault.Unavailable, "root key %v was replaced in one key file, but is the latest key of another", key.ID()).
				WithHint("find that file with mcpraft keys test, run mcpraft keys generate FILE --add for it, and copy it to every node")
		}
	}
	members := r.members(ctx)
	for _, m := range members {
		if m.Unsafe != nil {
			return root, fault.New(fault.Unavailable, "%s: %v", m.Node, m.Unsafe).WithHint("fix the cause on that node, and run the command again")
		}
	}
	had, _ := seal.SealedFor(former) // cannot fail: the ring was already opened
	if len(without(root.Wanted(), had)) == 0 || len(without(had, append(root.Openers(), root.Wanted()...))) == 0 {
		members = slices.DeleteFunc(members, func(m Member) bool { return m.Err != nil })
	}
	root, err = checkRoots(root, former, func() []Member { return members })
	if err != nil {
		return root, err
	}
	return root, noneReplaced(members, root.Wanted())
}

// checkRoots returns root if the ring that replaces former can be sealed for it. It calls members only if
// a root key would lose access.
func checkRoots(root seal.Ring, former []byte, members func() []Member) (seal.Ring, error) {
	var had []seal.KeyID
	if former != nil {
		var err error
		if had, err = seal.SealedFor(former); err != nil {
			return root, err
		}
	}
	answering := root.Answering()
	leaves := without(had, answering)
	if len(leaves) == 0 {
		return root, nil
	}
	for _, id := range leaves {
		if slices.Contains(root.Wanted(), id) {
			return root, fault.New(fault.Unavailable, "root key %v currently opens the key ring, but is not responding", id).WithHint("to see the cause, run: mcpraft keys test")
		}
	}
	all := members()
	if err := noneReplaced(all, without(answering, had)); err != nil {
		return root, err
	}
	return root, allOpen(all, root, answering, leaves)
}

// without returns the IDs that are not in omit.
func without(ids, omit []seal.KeyID) []seal.KeyID {
	return slices.DeleteFunc(slices.Clone(ids), func(id seal.KeyID) bool { return slices.Contains(omit, id) })
}

// noneReplaced returns an error if a member's key file has replaced one of the root keys in ids.
func noneReplaced(members []Member, ids []seal.KeyID) error {
	for _, m := range members {
		for _, id := range ids {
			if slices.Contains(m.Replaced, id) {
				return fault.New(fault.Unavailable, "cannot seal the key ring for root key %v: the key file of %s has a later key", id, m.Node).
					WithHint("%s", shareKeysHint(m.Node))
			}
		}
	}
	return nil
}

// shareKeysHint does not advise replacing a file, which could hold the only copy of a disk's root key.
func shareKeysHint(from string) string {
	return "add the missing lines of the key file of " + from + " to the key file of every other node, and restart the nodes one at a time"
}

// allOpen returns an error unless every member has at least one of next, which are keys of root. leaves
// lists the keys being removed.
func allOpen(members []Member, root seal.Ring, next, leaves []seal.KeyID) error {
	var locked []string
	files := root.Recipients()
	extended := len(files) == 1 && len(without(leaves, root.Replaced())) < len(leaves)
	hint := "add one of these keys to keys.root on each listed node, and restart the node"
	for _, m := range members {
		switch {
		case m.Err != nil:
			return fault.New(fault.Unavailable, "cannot remove %v from the key ring until every member has reported its root keys: %v", leaves, m.Err).
				WithHint("start that node, or remove it with mcpraft cluster remove")
		case len(without(next, m.Opens)) == len(next):
			locked = append(locked, m.Node)
		case extended && slices.Contains(m.Opens, files[0].ID()):
			hint = shareKeysHint(m.Node)
		}
	}
	if len(locked) == 0 {
		return nil
	}
	return fault.New(fault.Unavailable, "cannot remove %v from the key ring: %s would have none of the root keys %v", leaves, strings.Join(locked, ", "), next).
		WithHint("%s", hint)
}

// sealedAsWanted reports whether the ring is sealed for exactly the given keys.
func sealedAsWanted(stored record.KeyRing, ids []seal.KeyID) bool {
	has, err := seal.SealedFor(stored.Sealed)
	return err != nil || seal.SameKeys(has, ids)
}

// Reseal opens the stored key ring with root, typically by using a recovery kit, and returns the
// same content sealed for root.
func Reseal(root seal.Ring, stored record.KeyRing) (record.KeyRing, error) {
	opened, err := openRing(root, stored)
	if err != nil {
		return record.KeyRing{}, err
	}
	sealed, err := sealRing(root, opened)
	return record.KeyRing{Sealed: sealed}, err
}
