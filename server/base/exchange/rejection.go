package exchange

import (
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Rejection explains to an operator why a token was rejected. It reveals the node's
// configuration, so it must not be sent to the caller. Its strings are bounded and escaped, and
// never contain the token.
type Rejection struct {
	Reason   string `json:"reason"`             // the check that failed, such as "audience"
	Issuer   string `json:"issuer,omitempty"`   // the issuer's name in the configuration
	Subject  string `json:"subject,omitempty"`  // set only if the signature is valid
	Found    string `json:"found"`              // the value in the token
	Expected string `json:"expected,omitempty"` // the values that the node accepts

	Holder record.Principal `json:"-"` // see HeldBy; set only in a Message, where it can be the only field
}

// A RejectedError attaches a Rejection to the error that the caller receives.
type RejectedError struct {
	Err error
	Rejection
}

// RejectionOf returns the Rejection that is attached to err, or nil.
func RejectionOf(err error) *Rejection {
	if e, ok := errors.AsType[*RejectedError](err); ok {
		return &e.Rejection
	}
	return nil
}

// Error returns the text of Err, without the Rejection.
func (e *RejectedError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *RejectedError) Unwrap() error { return e.Err }
