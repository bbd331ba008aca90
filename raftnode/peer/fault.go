package peer

import (
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// Size limits for an error sent between nodes. The sender truncates anything longer.
const (
	maxFaultText    = 1024 // bytes each for the message and the hint
	maxFaultDetails = 8
	maxDetailText   = 128 // bytes per key or value
)

// wireFault is the wire form of a fault.Error. It omits the cause.
type wireFault struct {
	Kind         fault.Kind        `cbor:"1,keyasint"`
	Message      string            `cbor:"2,keyasint"`
	Hint         string            `cbor:"3,keyasint,omitempty"`
	Details      map[string]string `cbor:"4,keyasint,omitempty"`
	RetryAfterMS uint32            `cbor:"5,keyasint,omitempty"`
}

// toWire converts err to its wire form, truncated to the limits.
func toWire(err error) *wireFault {
	e := fault.As(err)
	w := &wireFault{
		Kind:         e.Kind,
		Message:      safetext.Truncate(e.Message, maxFaultText, ""),
		Hint:         safetext.Truncate(e.Hint, maxFaultText, ""),
		RetryAfterMS: uint32(min(max(e.RetryAfter, 0), time.Hour).Milliseconds()),
	}
	for _, key := range slices.Sorted(maps.Keys(e.Details)) {
		if len(w.Details) == maxFaultDetails {
			break
		}
		if w.Details == nil {
			w.Details = make(map[string]string)
		}
		w.Details[safetext.Truncate(key, maxDetailText, "")] = safetext.Truncate(e.Details[key], maxDetailText, "")
	}
	return w
}

// fault converts w to an error. An unknown kind becomes Internal, because the caller cannot draw
// any conclusion from it.
func (w *wireFault) fault() *fault.Error {
	kind := w.Kind
	if !kind.Known() {
		kind = fault.Internal
	}
	return &fault.Error{
		Kind:       kind,
		Message:    w.Message,
		Hint:       w.Hint,
		Details:    w.Details,
		RetryAfter: time.Duration(w.RetryAfterMS) * time.Millisecond,
	}
}

func encodeFault(err error) []byte {
	b, encErr := record.Encode(toWire(err))
	if encErr != nil {
		return nil // unreachable: every field of wireFault can be encoded
	}
	return b
}

// decodeFault decodes an error response from a peer.
func decodeFault(b []byte) *fault.Error {
	var w wireFault
	if err := record.DecodeMessage(b, &w); err != nil {
		return fault.New(fault.Internal, "cannot decode the error from the other node: %w", err)
	}
	return w.fault()
}
