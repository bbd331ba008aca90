package commands

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

func TestAProcessIsOfTheCommandAsItIsWhenItStarts(t *testing.T) {
	path := "old"
	c := New(func() map[string]process.Command { return map[string]process.Command{"files": {Path: path}} }, process.NewRunner(process.Config{}), slog.New(slog.DiscardHandler))
	path = "new"
	if command, ok := c.Get("files"); !ok || command.Path != "new" {
		t.Errorf("the command is %+v, %t before the next look", command, ok)
	}
	if names := c.Names(); !slices.Equal(names, []string{"files"}) {
		t.Errorf("names = %v", names)
	}
}
