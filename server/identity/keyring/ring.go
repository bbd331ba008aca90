package keyring

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// Durations in the lifecycle of a key.
const (
	DefaultRotation = 90 * 24 * time.Hour // how long a key is the current key
	Grace           = 7 * 24 * time.Hour  // how long a retired key still verifies and opens
	Settle          = time.Minute         // how long a new key is distributed before it is used
)

const (
	ringVersion = 1
	ringPurpose = "key ring" // purpose for sealing under the root keys
	macKeyBytes = 32
	maxRingKeys = 32
)

// revoked is the Retired time of a revoked key. It is in 1970, so the key has expired by any clock.
const revoked record.LogTime = 1

// A ring is the decrypted content of record.KeyRing. It is encoded as a version byte followed by
// CBOR (docs/format/key-ring.md).
type ring struct {
	Keys []ringKey `cbor:"1,keyasint"` // sorted by ID

	// Kit and Verified record the most recently verified recovery kit and the time of verification.
	// They are set only in a ring that is sealed for a kit.
	Kit      []byte         `cbor:"2,keyasint,omitempty"`
	Verified record.LogTime `cbor:"3,keyasint,omitempty"`
}

// A ringKey is one key generation. It starts as upcoming (Used is 0), becomes current, and is then
// retired (Retired is not 0). A retired key is retained for Grace, and beyond that while any value
// is sealed under it. A key that hashed API tokens is retained as long as those tokens exist, but
// only to verify their hashes.
type ringKey struct {
	ID      uint32         `cbor:"1,keyasint"` // sequential, starting at 1
	MAC     []byte         `cbor:"2,keyasint"` // macKeyBytes long
	Sealer  []byte         `cbor:"3,keyasint"` // seal.Key in text form; empty if hashesOnly
	Created record.LogTime `cbor:"4,keyasint"`
	Used    record.LogTime `cbor:"5,keyasint,omitempty"` // 0 while upcoming
	Retired record.LogTime `cbor:"6,keyasint,omitempty"` // 0 until retired; see also revoked
}

// hashesOnly reports whether k is retained only to verify API token hashes.
func (k *ringKey) hashesOnly() bool { return len(k.Sealer) == 0 }

// sealsAny reports whether used contains the ID of the key that k seals with.
func (k *ringKey) sealsAny(used map[seal.KeyID]bool) bool {
	sealers, _ := seal.ParseKeys(k.Sealer) // a key that does not parse opens nothing
	return slices.ContainsFunc(sealers, func(s seal.Key) bool { return used[s.ID()] })
}

func newRingKey(id uint32, now record.LogTime) (ringKey, error) {
	sealer, err := seal.NewKey()
	if err != nil {
		return ringKey{}, err
	}
	k := ringKey{ID: id, MAC: make([]byte, macKeyBytes), Sealer: seal.FormatKeys(sealer), Created: now}
	rand.Read(k.MAC)
	return k, nil
}

func encodeRing(r ring) ([]byte, error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	body, err := record.Encode(r)
	if err != nil {
		return nil, err
	}
	return append([]byte{ringVersion}, body...), nil
}

func decodeRing(data []byte) (ring, error) {
	if len(data) == 0 {
		return ring{}, fault.New(fault.Integrity, "the key ring is empty")
	}
	if data[0] != ringVersion {
		return ring{}, fault.New(fault.Unsupported, "unsupported key ring version %d: this binary supports version %d", data[0], ringVersion)
	}
	var r ring
	if err := record.Decode(data[1:], &r); err != nil {
		return ring{}, fault.New(fault.Integrity, "cannot decode the key ring: %w", err)
	}
	return r, r.validate()
}

// validate returns the first error in r. A valid ring has exactly one current key and at most one
// upcoming key, which must be last.
func (r *ring) validate() error {
	bad := func(format string, args ...any) error {
		return fault.New(fault.Integrity, "invalid key ring: "+format, args...)
	}
	if n := len(r.Keys); n == 0 || n > maxRingKeys {
		return bad("it has %d keys, must have 1 to %d", n, maxRingKeys)
	}
	current := 0
	for i, k := range r.Keys {
		switch {
		case k.ID == 0 || i > 0 && k.ID <= r.Keys[i-1].ID:
			return bad("key IDs are not in ascending order")
		case len(k.MAC) != macKeyBytes:
			return bad("key %d has %d bytes, must have %d", k.ID, len(k.MAC), macKeyBytes)
		case k.Used == 0 && (i != len(r.Keys)-1 || k.Retired != 0):
			return bad("key %d is not in use and not the last", k.ID)
		case k.Retired == revoked && current != 0:
			return bad("key %d is revoked and newer than the current key", k.ID)
		case k.hashesOnly() && k.Retired == 0:
			return bad("key %d cannot seal and is not retired", k.ID)
		case k.Used != 0 && k.Retired == 0:
			current++
		}
	}
	if current != 1 {
		return bad("%d keys are in use, must be 1", current)
	}
	return nil
}

// current returns the current key. r must be valid.
func (r *ring) current() *ringKey {
	return &r.Keys[slices.IndexFunc(r.Keys, func(k ringKey) bool { return k.Used != 0 && k.Retired == 0 })]
}

// upcoming returns the key that will be used next, or nil.
func (r *ring) upcoming() *ringKey {
	if last := &r.Keys[len(r.Keys)-1]; last.Used == 0 {
		return last
	}
	return nil
}

// add appends an upcoming key.
func (r *ring) add(now record.LogTime) error {
	if len(r.Keys) == maxRingKeys {
		return fault.New(fault.Quota, "the key ring has reached its limit of %d keys; API tokens or sessions still need key %d", maxRingKeys, r.Keys[0].ID).
			WithHint("replace the oldest API tokens (mcpraft token ls), and end the oldest sessions (mcpraft sessions ls)")
	}
	k, err := newRingKey(r.Keys[len(r.Keys)-1].ID+1, now)
	if err == nil {
		r.Keys = append(r.Keys, k)
	}
	return err
}

// revoke makes a new key current without a delay, and expires all other keys.
func (r *ring) revoke(now record.LogTime) error {
	if err := r.add(now); err != nil {
		return err
	}
	for i := range r.Keys {
		k := &r.Keys[i]
		k.Used = cmp.Or(k.Used, now)
		if i < len(r.Keys)-1 {
			k.Retired = revoked
		}
	}
	return nil
}

// retainedFrom returns the start of the grace period of the retired key at index i. A revoked key is
// retained as long as any other key: values that it sealed can still be in flight to the log, and MACs
// must still find the records that it indexed.
func (r *ring) retainedFrom(i int) record.LogTime {
	if r.Keys[i].Retired == revoked {
		return r.Keys[i+1].Used // the current key follows every retired key
	}
	return r.Keys[i].Retired
}

// firstRing returns the initial ring of a cluster. Its key becomes current immediately, because no
// other key is in use.
func firstRing(now record.LogTime) (ring, error) {
	k, err := newRingKey(1, now)
	k.Used = now
	return ring{Keys: []ringKey{k}}, err
}

// A policy defines the key rotation schedule.
type policy struct {
	rotation, grace, activationDelay time.Duration
}

// step applies the changes to r that are due at now, and returns the time until the next change.
// hashed reports whether an API token needs the key with the given ID. sealed returns the keys that
// values are sealed under; step calls it only for a key whose grace period is over.
func (p policy) step(r *ring, now record.LogTime, hashed func(id uint32) bool, sealed func() (map[seal.KeyID]bool, error)) (changed bool, wait time.Duration, err error) {
	next := now.Add(p.rotation)
	due := func(t record.LogTime) bool {
		if t > now {
			next = min(next, t)
		}
		return t <= now
	}
	switch upcoming := r.upcoming(); {
	case upcoming == nil && due(r.current().Used.Add(p.rotation)):
		if err := r.add(now); err != nil {
			return false, 0, err
		}
		changed = true
		due(now.Add(p.activationDelay))
	case upcoming != nil && due(upcoming.Created.Add(p.activationDelay)):
		r.current().Retired, upcoming.Used = now, now
		changed = true
	}
	kept := r.Keys[:0]
	for i, k := range r.Keys {
		needed := k.Retired == 0 || !due(r.retainedFrom(i).Add(p.grace))
		if !needed && !k.hashesOnly() {
			used, err := sealed()
			if err != nil {
				return false, 0, err
			}
			needed = k.sealsAny(used)
		}
		switch {
		case needed:
		case !hashed(k.ID):
			changed = true
			continue
		case !k.hashesOnly():
			k.Sealer, changed = nil, true
		}
		kept = append(kept, k)
	}
	r.Keys = kept
	return changed, next.Sub(now), nil
}

// openRing opens and decodes the replicated record.
func openRing(root seal.Ring, stored record.KeyRing) (ring, error) {
	plain, err := root.Open(ringPurpose, nil, stored.Sealed)
	if fault.Of(err) == fault.Forbidden && (seal.IsForAll(stored.Sealed) || !oneFile(root)) {
		err = fault.New(fault.Forbidden, "cannot open the cluster's key ring with this node's root keys: %w", err).
			WithStep(fault.StepConfigure).
			WithHint("add a root key from a ready node to keys.root; if all root keys are lost, stop the node and run `mcpraft keys recover --kit FILE`, or add --kit FILE to a restore")
	} else if fault.Of(err) == fault.Forbidden {
		err = fault.New(fault.Forbidden, "cannot open the cluster's key ring with this node's auth.key_file: %w", err).
			WithHint("every node needs the same key file: copy it from a node that is ready")
	}
	if err != nil {
		return ring{}, err
	}
	return decodeRing(plain)
}

// sealRing encodes and seals r for the replicated record.
func sealRing(root seal.Ring, r ring) ([]byte, error) {
	plain, err := encodeRing(r)
	if err != nil {
		return nil, err
	}
	by := root.SealForAll
	if oneFile(root) {
		by = root.Seal
	}
	sealed, err := by(ringPurpose, nil, plain)
	if err != nil {
		return nil, fmt.Errorf("cannot seal the key ring: %w", err)
	}
	return sealed, nil
}

// Opens returns nil if the root keys open the stored key ring, or an error that describes what is
// missing.
func Opens(root seal.Ring, stored record.KeyRing) error {
	_, err := openRing(root, stored)
	return err
}

// NewRing returns a key ring with new keys, sealed for root, to replace a ring that can no longer
// be opened. Everything that the old ring signed, hashed or sealed becomes invalid.
func NewRing(root seal.Ring, now record.LogTime) (record.KeyRing, error) {
	first, err := firstRing(now)
	if err != nil {
		return record.KeyRing{}, err
	}
	sealed, err := sealRing(root, first)
	return record.KeyRing{Sealed: sealed}, err
}
