package keyring

import (
	"context"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
)

// open unseals the record. A node with a newer key file could have sealed it, so open rereads the key
// files if the record is sealed for other root keys. It does so first, because a hardware token or a KMS
// can hang while this node still accepts revoked keys. It switches to the files' keys only if the record
// uses one of their new keys, because a new root key must not be used until every node has it.
func (k *KeyRing) open(stored record.KeyRing) (ring, error) {
	loaded := *k.root.Load()
	if k.reread == nil || sealedAsWanted(stored, loaded.Wanted()) {
		return openRing(loaded, stored)
	}
	files, again := k.reread()
	sealedFor, _ := seal.SealedFor(stored.Sealed) // openRing reports a malformed record
	if again == nil && slices.ContainsFunc(without(sealedFor, loaded.Openers()), files.Has) {
		r, err := openRing(files, stored)
		if err == nil {
			k.root.Store(&files)
		}
		return r, err
	}
	r, err := openRing(loaded, stored)
	if err != nil && again != nil {
		return r, fmt.Errorf("%w; rereading the key file also failed: %v", err, again) //nolint:errorlint // the kind is that of the first
	}
	return r, err
}

// hasNewKey reports whether files contains a key that loaded lacks.
func hasNewKey(files, loaded seal.Ring) bool {
	return len(without(files.Openers(), loaded.Openers())) > 0
}

// latestRoots returns the root keys, including keys that were added to the key files after they were
// loaded. If the files could hold a later key that this node cannot use, it returns the loaded keys and
// an error.
func (k *KeyRing) latestRoots() (seal.Ring, error) {
	loaded := *k.root.Load()
	if k.reread == nil {
		return loaded, nil
	}
	files, err := k.reread()
	if err != nil || !hasNewKey(files, loaded) {
		return loaded, err
	}
	for _, key := range loaded.Recipients() {
		if !files.Has(key.ID()) {
			return loaded, fault.New(fault.Conflict, "a key file has a new key, but no longer contains key %v", key.ID()).
				WithHint("restore the previous file, and add a key with mcpraft keys generate FILE --add")
		}
	}
	return files, nil
}

// StoredSealedFor returns the IDs of the root keys that can open the stored ring. It also works on a node that
// lacks these keys, and returns nil if the cluster has no ring yet.
func (k *KeyRing) StoredSealedFor(ctx context.Context) []seal.KeyID {
	stored, _ := readRing(ctx, k.reader, raftnode.Any) // Err reports a ring that cannot be read
	sealedFor, err := seal.SealedFor(stored.Sealed)
	if err != nil {
		return nil
	}
	return sealedFor
}

// Member describes the root keys of this node, except for its name. It reads the key files.
func (k *KeyRing) Member() Member {
	loaded := k.root.Load()
	latest, err := k.latestRoots()
	union := func(a, b []seal.KeyID) []seal.KeyID { return slices.Concat(a, without(b, a)) }
	return Member{Opens: union(loaded.Openers(), latest.Openers()), Replaced: union(loaded.Replaced(), latest.Replaced()), Unsafe: err}
}
