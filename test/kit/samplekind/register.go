package samplekind

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Register adds NoticeKind to record.Kinds until the test ends. The test must not be parallel.
func Register(t testing.TB) {
	before := record.Kinds
	record.Kinds = append(slices.Clip(before), NoticeKind)
	t.Cleanup(func() { record.Kinds = before })
}
