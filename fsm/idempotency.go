package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on stored idempotency keys.
const (
	IdempotencyTTL             = 24 * time.Hour // in log time
	MaxIdempotencyPerPrincipal = 10_000
	MaxIdempotency             = 1_000_000 // per scope
)

// Idempotency describes a request that has an Idempotency-Key. Keys are scoped to the proposal's
// Actor.
type Idempotency struct {
	Route string   `cbor:"1,keyasint"` // method and route pattern, at most 128 bytes
	Key   string   `cbor:"2,keyasint"` // at most 128 bytes
	Hash  BodyHash `cbor:"3,keyasint"` // hash of the request body
}

// A BodyHash is the SHA-256 of a request body.
type BodyHash [sha256.Size]byte

// UnmarshalCBOR decodes a byte string of exactly 32 bytes.
func (h *BodyHash) UnmarshalCBOR(data []byte) error { return record.DecodeFixed(h[:], data) }

func (i *Idempotency) validate() error {
	if err := record.ValidText("route of the idempotency key", i.Route, 128); err != nil {
		return err
	}
	return record.ValidText("idempotency key", i.Key, 128)
}

// An IdempotencyID identifies a stored idempotency key within a scope.
type IdempotencyID [sha256.Size]byte

// UnmarshalCBOR decodes a byte string of exactly 32 bytes.
func (id *IdempotencyID) UnmarshalCBOR(data []byte) error { return record.DecodeFixed(id[:], data) }

// id returns a hash of the principal, route and key, none of which can contain NUL.
func (i *Idempotency) id(actor record.Principal) IdempotencyID {
	b := make([]byte, 0, 256)
	b = appendPart(b, actor.Issuer)
	b = appendPart(b, actor.Subject)
	b = appendPart(b, i.Route)
	b = append(b, i.Key...)
	return sha256.Sum256(b)
}

// A storedOutcome records the outcome of an accepted command that had an Idempotency-Key.
type storedOutcome struct {
	ID        IdempotencyID    `cbor:"1,keyasint"`
	Principal record.Principal `cbor:"2,keyasint"`
	Hash      BodyHash         `cbor:"3,keyasint"`
	Expires   record.LogTime   `cbor:"4,keyasint"`
	Outcome   Outcome          `cbor:"5,keyasint"`
}

var idempotency = table[storedOutcome]{
	key: func(scope record.Scope, r *storedOutcome) []byte {
		return idempotencyKey(scope, r.ID)
	},
	indexes: func(scope record.Scope, r *storedOutcome) [][]byte {
		return [][]byte{append(expiryKey(scope, r.Expires), r.ID[:]...)}
	},
}

// expiryKey returns the prefix of the index keys for records that expire at the given time.
func expiryKey(scope record.Scope, at record.LogTime) []byte {
	return binary.BigEndian.AppendUint64(tableIdempotencyByExpiry.key(scope), uint64(at))
}

func idempotencyKey(scope record.Scope, id IdempotencyID) []byte {
	return append(tableIdempotency.key(scope), id[:]...)
}

func idempotencyCountKey(scope record.Scope) []byte { return tableIdempotencyCount.key(scope) }

func idempotencyCountOfKey(scope record.Scope, p record.Principal) []byte {
	return textIndex(tableIdempotencyCountByUser, scope, p.Subject, p.Issuer)
}

// applyOnce applies a command that has an Idempotency-Key, or returns its earlier outcome. Only
// accepted commands are recorded. A rejected command changed nothing, so the caller may retry with
// the same key.
func (t *tx) applyOnce(p *Proposal) Outcome {
	id := p.Idempotency.id(p.Actor)
	old := idempotency.get(t, idempotencyKey(t.scope, id))
	if old != nil && old.Expires > t.now {
		return old.replay(p.Idempotency)
	}
	if old == nil {
		if o, ok := t.idempotencyQuota(p.Actor); !ok {
			return o
		}
	}
	o := t.apply(p.Command)
	if o.Kind != 0 {
		return o
	}
	old = idempotency.get(t, idempotencyKey(t.scope, id)) // reread: a sweep may have removed its own key
	if old == nil {
		t.addCount(idempotencyCountKey(t.scope), 1)
		t.addCount(idempotencyCountOfKey(t.scope, p.Actor), 1)
	}
	idempotency.put(t, old, &storedOutcome{id, p.Actor, p.Idempotency.Hash, t.now.Add(IdempotencyTTL), o})
	return o
}

// EarlierOutcome returns the outcome that a repeated request would replay, with Replayed set. It returns the zero
// value if the request is new, and an error if its key was used for another request.
func (v *View) EarlierOutcome(scope record.Scope, actor record.Principal, request *Idempotency) (Outcome, error) {
	var old storedOutcome
	found, err := v.read(idempotencyKey(scope, request.id(actor)), &old)
	if err != nil || !found || old.Expires <= v.meta.LogTime {
		return Outcome{}, err
	}
	outcome := old.replay(request)
	return outcome, outcome.Err()
}

// replay returns the outcome for a request that has the key of s.
func (s *storedOutcome) replay(request *Idempotency) Outcome {
	if s.Hash != request.Hash {
		return reject(fault.Mismatch, "idempotency key %s was used for another request; use a new key", quote(request.Key))
	}
	outcome := s.Outcome
	outcome.Replayed = true
	return outcome
}

func (t *tx) idempotencyQuota(actor record.Principal) (Outcome, bool) {
	if t.count(idempotencyCountOfKey(t.scope, actor)) >= MaxIdempotencyPerPrincipal {
		return reject(fault.Quota, "the principal has reached its limit of %d idempotency keys per 24 hours", MaxIdempotencyPerPrincipal), false
	}
	if t.count(idempotencyCountKey(t.scope)) >= MaxIdempotency {
		return reject(fault.Quota, "the cluster has reached its limit of %d idempotency keys per 24 hours", MaxIdempotency), false
	}
	return Outcome{}, true
}

// SweepIdempotency removes the listed idempotency keys that have expired and skips the rest. The
// outcome carries Counts.
type SweepIdempotency struct {
	Keys []IdempotencyID `cbor:"1,keyasint"`
}

func (*SweepIdempotency) kind() kind { return kindSweepIdempotency }

func (c *SweepIdempotency) validate() error { return validItems(len(c.Keys)) }

func (c *SweepIdempotency) apply(t *tx) Outcome {
	var n Counts
	for _, id := range c.Keys {
		old := idempotency.get(t, idempotencyKey(t.scope, id))
		if old == nil || old.Expires > t.now {
			n.Skipped++
			continue
		}
		idempotency.remove(t, old)
		t.addCount(idempotencyCountKey(t.scope), -1)
		t.addCount(idempotencyCountOfKey(t.scope, old.Principal), -1)
		n.Changed++
	}
	return acceptCounts(t, n)
}

func (*SweepIdempotency) rejections() []rejection { return nil }
