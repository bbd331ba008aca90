package condition

import (
	"errors"
	"fmt"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// An Error explains why a condition cannot be evaluated for a request.
type Error struct {
	// Reason can be shown to the client. It names arguments and types, but never quotes a value.
	Reason string

	// Mistyped reports whether the client has used a wrong type or a name in another case. It is false
	// for a missing argument, for null, and for a value that has the type in the tool's schema.
	Mistyped bool

	cause error // can quote a value or the condition; may be nil
}

func (e *Error) Error() string {
	if e.cause == nil {
		return e.Reason
	}
	return fmt.Sprintf("%s: %.300v", e.Reason, e.cause)
}

func errorf(format string, args ...any) *Error { return &Error{Reason: fmt.Sprintf(format, args...)} }

// explain converts the error of an evaluation.
func (p *program) explain(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if len(p.args) == 0 {
		return &Error{Reason: "the condition has failed", cause: err}
	}
	return &Error{Reason: "the condition cannot use the value of args." + strings.Join(p.args, " or args."), cause: err}
}

// mustBe returns the error for a value that is not what the condition or the schema expects.
func mustBe(v ref.Val, expected any) ref.Val {
	a, ok := v.(*argument)
	if !ok {
		return types.NewErr("a value has type %s, but must be %v", v.Type().TypeName(), expected)
	}
	e := errorf("%s must be %v", a.path(), expected)
	e.Mistyped = !a.declared && a.Val != types.NullValue
	return types.WrapErr(e)
}

// wrongCase returns the error for a member whose name the server could read as another name.
func wrongCase(a *argument, other string) *Error {
	e := errorf("the name of %s differs only in case from %s", a.path(), other)
	e.Mistyped = true
	return e
}
