package exchange

import (
	"errors"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Denial is the reason why a policy rejected a request. It is for operators: the client often
// receives an error that does not reveal whether the item exists.
type Denial uint8

// The reasons for a denial. Their names appear in the API and in audit events.
const (
	NotDenied       Denial = iota
	DeniedRole             // no role allows the request
	DeniedScope            // a role allows it, but the token lacks a scope
	DeniedHidden           // the tool is hidden, or its definition is not approved
	DeniedRateLimit        // a rate limit rejected it
	DeniedBlock            // the user or client is blocked
	DeniedToken            // the token was rejected
	DeniedGuardrail        // a guardrail blocked it
	DeniedApproval         // it has no approval

	NumDenials // the number of values
)

var denials = [NumDenials]string{"", "role", "scope", "hidden", "rate_limit", "block", "token", "guardrail", "approval"}

func (d Denial) String() string { return denials[d] }

type deniedError struct {
	error
	denial Denial
}

func (e *deniedError) Unwrap() error { return e.error }

// Deny attaches d to err without changing what the client receives. It returns nil if err is nil.
func Deny(d Denial, err error) error {
	if err == nil {
		return nil
	}
	return &deniedError{err, d}
}

// DenialOf returns the reason why err is a denial, or NotDenied.
func DenialOf(err error) Denial {
	if e, ok := errors.AsType[*deniedError](err); ok {
		return e.denial
	}
	switch {
	case errors.Is(err, mcp.ErrRateLimited):
		return DeniedRateLimit
	case RejectionOf(err) != nil:
		return DeniedToken
	}
	return NotDenied
}
