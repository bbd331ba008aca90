package exchange

import (
	"cmp"
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
)

type heldError struct {
	error
	holder record.Principal
}

func (e *heldError) Unwrap() error { return e.error }

// HeldBy attaches the holder of a token to err, which rejects a request with that token. A valid signature
// or a matching hash must prove the holder. The holder is only for the audit log, and has no permissions.
func HeldBy(holder record.Principal, err error) error { return &heldError{err, holder} }

// rejectionWithHolder is like RejectionOf, and adds the holder that is attached to err.
func rejectionWithHolder(err error) *Rejection {
	held, ok := errors.AsType[*heldError](err)
	if !ok {
		return RejectionOf(err)
	}
	r := *cmp.Or(RejectionOf(err), new(Rejection))
	r.Holder = held.holder
	return &r
}
