package peerproto

import (
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// A CallResponse is the response to OpCall. It holds the error too, because a failed call also has a receipt.
type CallResponse struct {
	Message []byte          `cbor:"1,keyasint,omitempty"`
	Receipt receipt.Receipt `cbor:"2,keyasint,omitzero"`
	Fault   *callFault      `cbor:"3,keyasint,omitempty"`
}

type callFault struct {
	Kind         fault.Kind        `cbor:"1,keyasint"`
	Message      string            `cbor:"2,keyasint"`
	Hint         string            `cbor:"3,keyasint,omitempty"`
	Details      map[string]string `cbor:"4,keyasint,omitempty"`
	RetryAfterMS int64             `cbor:"5,keyasint,omitempty"`
}

// NewCallResponse returns the response for a call that ended with message or err.
func NewCallResponse(message []byte, r receipt.Receipt, err error) CallResponse {
	a := CallResponse{Message: message, Receipt: r}
	if f := fault.As(err); f != nil {
		a.Fault = &callFault{f.Kind, strings.ToValidUTF8(f.Message, ""), strings.ToValidUTF8(f.Hint, ""), f.Details, f.RetryAfter.Milliseconds()}
	}
	return a
}

// Err returns the error of the call, or nil.
func (a *CallResponse) Err() error {
	f := a.Fault
	if f == nil {
		return nil
	}
	return &fault.Error{Kind: f.Kind, Message: f.Message, Hint: f.Hint, Details: f.Details, RetryAfter: time.Duration(f.RetryAfterMS) * time.Millisecond}
}
