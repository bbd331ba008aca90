package strictyaml

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// An Error describes the first problem in a file.
type Error struct {
	Position
	Message string
	Hint    string // what to write instead; may be empty

	kind error // one of the Err variables, or nil
}

// Errors for which a caller can give a better hint.
var (
	ErrUnknownAlias   = errors.New("the value starts with *, which YAML reads as an alias, and no anchor has that name")
	ErrItemNotMapping = errors.New("an item of a list is not a mapping")
)

// Unwrap returns one of the Err variables, or nil.
func (e *Error) Unwrap() error { return e.kind }

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Message) }

// Fault converts an error from this package to an Invalid fault that names the file.
func Fault(file string, err error) *fault.Error {
	f := fault.New(fault.Invalid, "%s, %v", file, err)
	if e, ok := errors.AsType[*Error](err); ok {
		f.Hint = e.Hint
	}
	return f
}

// A Position is a place in a file. Lines and columns count from 1, and columns count characters.
type Position struct{ Line, Column int }

func (p Position) errorf(hint, format string, args ...any) *Error {
	return &Error{Position: p, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// name returns the path of n for a message.
func (n *Node) name() string { return cmp.Or(n.Path, "the file") }
