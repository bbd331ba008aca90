package cli

import (
	"encoding/json"
	"fmt"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A FieldPatch holds the fields that a command changes, by their JSON names. A nil value resets a field.
type FieldPatch map[string]any

// SetIf adds a field to p if its flag was given.
func (p FieldPatch) SetIf(field string, value any, given bool) {
	if given {
		p[field] = value
	}
}

// Encode returns p as the patch of a request.
func (p FieldPatch) Encode() (adminapi.MergePatch, error) {
	text, err := json.Marshal(p)
	if err != nil {
		return "", fmt.Errorf("cannot encode the changed fields: %w", err)
	}
	return adminapi.MergePatch(text), nil
}

// maxConflictRetries limits how often RetryConflicts repeats a change.
const maxConflictRetries = 32

// RetryConflicts calls change, which reads an object and then writes it, and calls it again if another client
// wrote the object in between. It is for changes that a patch cannot express, such as creating an object or adding
// to a list. It does not retry if the user required a revision, which ifRevision then holds.
func RetryConflicts(ifRevision uint64, change func() error) error {
	for retries := 0; ; retries++ {
		err := change()
		if !isConcurrentChange(err) || ifRevision != 0 || retries == maxConflictRetries {
			return err
		}
	}
}

// isConcurrentChange reports whether err rejects a write because its object has another revision, or exists already.
func isConcurrentChange(err error) bool {
	if fault.Of(err) == fault.Conflict {
		return fault.As(err).Details["revision"] != ""
	}
	return fault.Of(err) == fault.Precondition
}
