package membership

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

func TestAMemberTellsItsCommands(t *testing.T) {
	m := memberOf(&raftnode.MemberStatus{Record: record.Member{Commands: []string{"files", "notes"}}})
	if !slices.Equal(m.Commands, []string{"files", "notes"}) {
		t.Errorf("commands = %v", m.Commands)
	}
}
