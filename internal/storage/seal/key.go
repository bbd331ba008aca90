package seal

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A KeyID identifies a key without revealing it. The ID is derived from the key, so a miscopied key
// has a different ID. Its text form is 16 lowercase hexadecimal digits.
type KeyID [8]byte

func (id KeyID) String() string { return hex.EncodeToString(id[:]) }

// ParseKeyID parses the text form of a KeyID.
func ParseKeyID(s string) (id KeyID, err error) {
	if len(s) != 2*len(id) {
		return id, fault.New(fault.Invalid, "invalid key ID %q: has %d characters, must be %d hexadecimal digits", s, len(s), 2*len(id))
	}
	if _, err := hex.Decode(id[:], []byte(s)); err != nil {
		return KeyID{}, fault.New(fault.Invalid, "invalid key ID %q: %v", s, err)
	}
	return id, nil
}

// MarshalText returns the text form of id, which is also used in JSON.
func (id KeyID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

func (id *KeyID) UnmarshalText(b []byte) (err error) {
	*id, err = ParseKeyID(string(b))
	return err
}

// A Key is an immutable secret key. It prints as its ID; the secret appears only in key files. Two
// keys are equal if their IDs are equal.
type Key struct {
	id      KeyID
	cipher  Cipher
	created time.Time
	secret  func() []byte // a func, so that no fmt verb can print it, even in a nested Key
}

// NewKey returns a new random AES-GCM key.
func NewKey() (Key, error) { return AESGCM.NewKey() }

// NewKey returns a new random key for c, which must not be None.
func (c Cipher) NewKey() (Key, error) {
	var secret [keyBytes]byte
	rand.Read(secret[:])
	return newKey(c, time.Now(), secret)
}

func newKey(c Cipher, created time.Time, secret [keyBytes]byte) (Key, error) {
	if c == None || int(c) >= len(cipherNames) {
		return Key{}, fault.New(fault.Invalid, "cannot create a key for cipher %v", c).WithHint("use aes_gcm or chacha20_poly1305")
	}
	id, err := derive(secret[:], nil, "id "+c.String())
	if err != nil {
		return Key{}, err
	}
	return Key{id: KeyID(id[:8]), cipher: c, created: created.UTC().Truncate(time.Second), secret: func() []byte { return secret[:] }}, nil
}

// ID returns the ID of k.
func (k Key) ID() KeyID { return k.id }

// Cipher returns the cipher with which k seals small values and wraps object keys.
func (k Key) Cipher() Cipher { return k.cipher }

// Created returns the creation time of k in UTC, truncated to the second.
func (k Key) Created() time.Time { return k.created }

// After returns k with a creation time that is later than that of all other keys. A key file seals with
// its latest key, so a new key would otherwise be unused if it has the same second or a slower clock.
func (k Key) After(others []Key) Key {
	for _, other := range others {
		if !k.created.After(other.created) {
			k.created = other.created.Add(time.Second)
		}
	}
	return k
}

// Due reports whether k is at least the given number of days old at now and should be rotated. It
// returns false if days is 0.
func (k Key) Due(now time.Time, days int) bool {
	return days > 0 && !now.Before(k.created.AddDate(0, 0, days))
}

// String returns a description of k that contains only its ID.
func (k Key) String() string { return "key " + k.id.String() }

// GoString returns the same text as String.
func (k Key) GoString() string { return k.String() }

// line returns k as a line of a key file.
func (k Key) line() string {
	return fmt.Sprintf("%s %s %s %s", k.id, k.cipher, k.created.Format(time.RFC3339), hex.EncodeToString(k.secret()))
}

// parseKey parses the output of line. Its errors never quote the secret.
func parseKey(line string) (Key, error) {
	f := strings.Fields(line)
	if len(f) != 4 {
		return Key{}, fault.New(fault.Invalid, "a key must have 4 fields {id, cipher, created, secret}, but this line has %d", len(f))
	}
	id, err := ParseKeyID(f[0])
	if err != nil {
		return Key{}, err
	}
	c, err := ParseCipher(f[1])
	if err != nil {
		return Key{}, err
	}
	created, err := time.Parse(time.RFC3339, f[2])
	if err != nil {
		return Key{}, fault.New(fault.Invalid, "key %v has the invalid creation time %q: must be a time such as 2026-05-12T14:02:10Z", id, f[2])
	}
	var secret [keyBytes]byte
	if len(f[3]) != 2*len(secret) {
		return Key{}, fault.New(fault.Invalid, "the secret of key %v has %d characters, must be %d hexadecimal digits", id, len(f[3]), 2*len(secret))
	}
	if _, err := hex.Decode(secret[:], []byte(f[3])); err != nil {
		return Key{}, fault.New(fault.Invalid, "the secret of key %v is not hexadecimal", id)
	}
	k, err := newKey(c, created, secret)
	if err != nil {
		return Key{}, err
	}
	if k.id != id {
		return Key{}, fault.New(fault.Integrity, "key %v does not match its ID: the computed ID is %v", id, k.id).
			WithHint("restore the line from a copy of the key file; it was modified or copied incorrectly")
	}
	return k, nil
}
