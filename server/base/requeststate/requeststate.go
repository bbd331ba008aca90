// Package requeststate seals the request state of a server before a client receives it.
//
// A server can store a call's arguments in its state, and act on them in the next round. A client that could
// send that state with other arguments would skip every rule that reads the arguments. An envelope opens only
// for the same caller, item and arguments, and names the instance that has to receive the next round. The format
// is specified in docs/format/ids.md.
package requeststate

import (
	"encoding/base64"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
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

// A Sealer seals and opens envelopes. It is safe for concurrent use.
type Sealer struct{ keys Keys }

// New returns a Sealer.
func New(keys Keys) *Sealer { return &Sealer{keys} }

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
	if !Is(text) || strings.ContainsAny(text, "\r\n") { // the decoder ignores line breaks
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
