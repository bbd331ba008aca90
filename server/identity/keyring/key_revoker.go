package keyring

import (
	"bytes"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// KeyRevoker returns the value for fsm.Merge.Keys. It seals key rings for root, which must therefore have the
// root keys of the restored node.
func KeyRevoker(root seal.Ring) fsm.KeyRevoker { return keyRevoker{root} }

type keyRevoker struct{ root seal.Ring }

// Revoked also counts a key that later has dropped, because a ring retains a revoked key only for Grace.
func (r keyRevoker) Revoked(restored, later record.KeyRing) (bool, error) {
	before, err := openRing(r.root, restored)
	if err != nil {
		return false, err
	}
	after, err := openRing(r.root, later)
	return slices.ContainsFunc(before.Keys, func(k ringKey) bool {
		accepts := func(other ringKey) bool { return bytes.Equal(other.MAC, k.MAC) && !other.expired() }
		return !k.expired() && k.Created <= later.Updated && !slices.ContainsFunc(after.Keys, accepts)
	}), err
}

func (r keyRevoker) Revoke(stored record.KeyRing, now record.LogTime) (record.KeyRing, error) {
	content, err := openRing(r.root, stored)
	if err == nil {
		err = content.revoke(now)
	}
	if err != nil {
		return record.KeyRing{}, err
	}
	sealed, err := sealRing(r.root, content)
	return record.KeyRing{Sealed: sealed}, err
}
