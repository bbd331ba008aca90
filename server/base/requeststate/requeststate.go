// Package requeststate seals the request state of a server before a client receives it.
//
// A server can store a call's arguments in its state, and act on them in the next round. A client that could
// send that state with other arguments would skip every rule that reads the arguments. An envelope opens only
// for the same caller, item and arguments, and names the instance that has to receive the next round. The format
// is specified in docs/format/ids.md.
//
// Create a [Sealer] with [New], and call [Sealer.Run].
package requeststate

import (
	"context"
	"encoding/base64"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

const (
	prefix  = "mcpraft-state-1."
	purpose = "server state"
)

// Contents is the plaintext of an envelope.
type Contents struct {
	State    []byte            `cbor:"1,keyasint,omitempty"` // the requestState as JSON; nil if there is none
	Instance *receipt.Instance `cbor:"2,keyasint,omitempty"`
	Claimed  bool              `cbor:"3,keyasint,omitempty"` // the call runs once, and its claim admits the next round
	Rounds   int               `cbor:"4,keyasint,omitempty"` // that the claim has admitted
}

// Keys seals values for all nodes.
type Keys interface {
	Seal(purpose string, aad, plain []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
}

// A Sealer seals and opens envelopes. It is safe for concurrent use. A nil Sealer is never enabled.
type Sealer struct {
	keys     Keys
	version  func() uint32
	lifetime time.Duration
	lastOld  atomic.Pointer[time.Time] // when this node last saw the cluster version of an earlier release
}

// New returns a Sealer. version returns the cluster version, and lifetime is how long a call waits for input.
func New(keys Keys, version func() uint32, lifetime time.Duration) *Sealer {
	s := &Sealer{keys: keys, version: version, lifetime: lifetime}
	s.observe()
	return s
}

// Run records the end of a rolling upgrade. It returns then, or when ctx is done.
func (s *Sealer) Run(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for s.observe(); !s.Enabled(); s.observe() {
		if wait.For(ctx, tick.C) != nil {
			return
		}
	}
}

func (s *Sealer) observe() {
	if v := s.version(); v > 1 && v < fsm.ReceiptsSince { // a new cluster starts at version 1
		s.lastOld.Store(new(time.Now()))
	}
}

// Enabled reports whether every node can open an envelope.
func (s *Sealer) Enabled() bool { return s != nil && s.version() >= fsm.ReceiptsSince }

// Required reports whether every state that was issued without an envelope has expired.
func (s *Sealer) Required() bool {
	return s.Enabled() && (s.lastOld.Load() == nil || time.Since(*s.lastOld.Load()) > s.lifetime+time.Second)
}

// Seal returns the envelope for c. binding identifies the call.
func (s *Sealer) Seal(binding record.ID, c *Contents) (string, error) {
	plain, err := record.Encode(c)
	if err != nil {
		return "", err
	}
	sealed, err := s.keys.Seal(purpose, binding[:], plain)
	return prefix + base64.RawURLEncoding.EncodeToString(sealed), err
}

// Is reports whether text has the form of an envelope.
func Is(text string) bool { return strings.HasPrefix(text, prefix) }

// Open reports whether text is an envelope that was sealed with binding.
func (s *Sealer) Open(binding record.ID, text string) (c Contents, ok bool) {
	if s == nil || !Is(text) || strings.ContainsAny(text, "\r\n") { // the decoder ignores line breaks
		return c, false
	}
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(text[len(prefix):])
	if err != nil {
		return c, false
	}
	plain, err := s.keys.Open(purpose, binding[:], sealed)
	ok = err == nil && record.DecodeMessage(plain, &c) == nil
	return c, ok
}
