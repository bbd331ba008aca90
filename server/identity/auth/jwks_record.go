package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/MicahParks/jwkset"
)

// maxWithdrawn is the number of withdrawn keys that a record lists.
const maxWithdrawn = 2 * maxKeySetKeys

// A keyRecord is the result of one fetch of an issuer's keys, as nodes store and exchange it
// (docs/format/issuer-keys.md).
type keyRecord struct {
	Source    string   `cbor:"1,keyasint"`           // hash of the issuer and the configured key URL
	Fetched   int64    `cbor:"2,keyasint,omitempty"` // start of the fetch in Unix ms; 0 if there was none
	Keys      []byte   `cbor:"3,keyasint,omitempty"` // the issuer's response; empty if it listed no usable key
	Withdrawn []string `cbor:"4,keyasint,omitempty"` // fingerprints, oldest first; they order records if clocks are wrong

	keys []jwkset.JWK // Keys without Withdrawn
}

// hashOf returns a hexadecimal hash of fields that contain no zero bytes.
func hashOf(fields ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(fields, "\x00")))
	return hex.EncodeToString(sum[:16])
}

func fingerprint(k jwkset.JWK) string {
	m := k.Marshal()
	return hashOf(m.KID, string(m.KTY), string(m.ALG), string(m.CRV), m.X, m.Y, m.N, m.E)
}

func (k *keyRecord) age() time.Duration { return time.Since(time.UnixMilli(k.Fetched)) }

// inFuture reports whether the fetch time shows that a clock is or was wrong.
func (k *keyRecord) inFuture() bool { return k.age() < -MaxLeeway }

// parse completes a record from a file or another node.
func (k *keyRecord) parse() (err error) {
	if len(k.Keys) > 0 {
		k.keys, err = ParseKeys(k.Keys)
	}
	*k = *k.without(nil)
	return err
}

// withdraws reports whether k lists a key of other as withdrawn.
func (k *keyRecord) withdraws(other *keyRecord) bool {
	return slices.ContainsFunc(other.keys, k.isWithdrawn)
}

func (k *keyRecord) isWithdrawn(key jwkset.JWK) bool {
	return slices.Contains(k.Withdrawn, fingerprint(key))
}

func (k *keyRecord) fingerprints() (list []string) {
	for _, key := range k.keys {
		list = append(list, fingerprint(key))
	}
	return list
}

// missingFrom returns the fingerprints of the keys that k has and other lacks.
func (k *keyRecord) missingFrom(other *keyRecord) []string {
	return except(k.fingerprints(), other.fingerprints())
}

func except(list, excluded []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(excluded, s) })
}

// without returns a copy of k in which the given keys are also withdrawn.
func (k *keyRecord) without(withdrawn []string) *keyRecord {
	next := *k
	next.Withdrawn = append(except(withdrawn, k.Withdrawn), k.Withdrawn...)
	next.keys = slices.DeleteFunc(slices.Clone(k.keys), next.isWithdrawn)
	next.Withdrawn = next.Withdrawn[max(0, len(next.Withdrawn)-maxWithdrawn):]
	return &next
}

// succeeding returns k, a response of the issuer, as the successor of old. Only such a response can
// bring a withdrawn key back.
func (k *keyRecord) succeeding(old *keyRecord) *keyRecord {
	return k.without(except(slices.Concat(old.Withdrawn, old.fingerprints()), k.fingerprints()))
}

// merge returns the record that replaces k, given the record of another node, or nil if k remains.
// stored means that k is from an earlier process, which can have missed a withdrawal.
func (k *keyRecord) merge(other *keyRecord, stored bool) *keyRecord {
	newer := other.Fetched > k.Fetched
	outdated := other.withdraws(k) && (newer || stored)
	switch {
	case other.Source != k.Source || other.age() > maxStaleKeys:
		return nil
	case (newer || outdated || k.inFuture()) && !other.inFuture() && !k.withdraws(other):
		return other.without(k.Withdrawn)
	case outdated:
		next := *k
		next.Withdrawn = append(except(k.Withdrawn, other.Withdrawn), other.Withdrawn...)
		return next.without(nil)
	}
	return nil
}
