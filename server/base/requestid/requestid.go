// Package requestid generates the IDs that identify requests in a process's log. An ID consists of
// a random prefix, chosen at startup, and a counter.
package requestid

import (
	"crypto/rand"
	"encoding/hex"
	"strconv"
	"sync/atomic"
)

// MaxBytes is the maximum length of a client-supplied ID.
const MaxBytes = 64

// A Source generates IDs. It is safe for concurrent use.
type Source struct {
	prefix string
	last   atomic.Uint64
}

// NewSource returns a Source with a random prefix.
func NewSource() *Source {
	var b [4]byte
	_, _ = rand.Read(b[:]) // never fails
	return &Source{prefix: hex.EncodeToString(b[:]) + "-"}
}

// Next returns a new unique ID.
func (s *Source) Next() string {
	return s.prefix + strconv.FormatUint(s.last.Add(1), 36)
}

// Of returns the client's chosen ID if it consists of 1 to MaxBytes characters from [A-Za-z0-9._-].
// Otherwise it returns a new ID.
func (s *Source) Of(chosen string) string {
	if chosen == "" || len(chosen) > MaxBytes {
		return s.Next()
	}
	for i := range len(chosen) {
		c := chosen[i]
		if (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && c != '.' && c != '_' && c != '-' {
			return s.Next()
		}
	}
	return chosen
}
