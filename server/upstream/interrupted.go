package upstream

import (
	"context"
	"errors"
)

// An interruptedError wraps the reason why a call's context ended, such as the end of its session.
// That reason says nothing about the upstream, which may have run the call.
type interruptedError struct{ error }

func (e *interruptedError) Unwrap() error { return e.error }

// markInterrupted wraps err if it could otherwise be mistaken for proof that the call was never
// sent.
func markInterrupted(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil || !NeverHad(err) {
		return err
	}
	return &interruptedError{err}
}

// Interrupted reports whether a call failed because its context ended, with an error whose kind
// does not show that the upstream may have run the call.
func Interrupted(err error) bool {
	_, ok := errors.AsType[*interruptedError](err)
	return ok
}
