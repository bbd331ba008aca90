package server

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/process"
	"github.com/mcpraft/mcpraft/raftnode"
)

func TestAProcessIsOfTheCommandAsItIsWhenItStarts(t *testing.T) {
	path := "old"
	c := newCommands(func() map[string]process.Command { return map[string]process.Command{"files": {Path: path}} }, process.NewRunner(process.Config{}), slog.New(slog.DiscardHandler))
	path = "new"
	if command, ok := c.get("files"); !ok || command.Path != "new" {
		t.Errorf("the command is %+v, %t before the next look", command, ok)
	}
	if names := c.names(); !slices.Equal(names, []string{"files"}) {
		t.Errorf("names = %v", names)
	}
}

func TestAMemberTellsItsCommands(t *testing.T) {
	m := memberOf(&raftnode.MemberStatus{Record: record.Member{Commands: []string{"files", "notes"}}})
	if !slices.Equal(m.Commands, []string{"files", "notes"}) {
		t.Errorf("commands = %v", m.Commands)
	}
}
