package raftnode

import (
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestReadsOnAFailedNodeCanBeRetriedElsewhere(t *testing.T) {
	m := &machine{onFault: func(error) {}}
	_ = m.fail(fault.New(fault.Internal, "no space left on device"))
	if err := m.waits.wait(t.Context(), 1); fault.Of(err) != fault.Unavailable {
		t.Errorf("a waiting read got %v", err)
	}
}
