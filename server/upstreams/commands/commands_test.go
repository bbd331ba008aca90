package commands

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

func TestAProcessIsOfTheCommandAsItIsWhenItStarts(t *testing.T) {
	path := "/bin/sh"
	c := New(func() map[string]process.Command { return map[string]process.Command{"files": {Path: path}} }, process.NewRunner(process.Config{}), slog.New(slog.DiscardHandler))
	path = "/no/such/program"
	if command, ok := c.Get("files"); !ok || command.Path != "/no/such/program" {
		t.Errorf("the command is %+v, %t before the next look", command, ok)
	}
	if names := c.Names(); !slices.Equal(names, []string{"files"}) {
		t.Errorf("names = %v", names)
	}
	if !c.Poll() || len(c.Names()) != 0 || c.Sandboxes()[0].Detail != "the program /no/such/program does not exist" {
		t.Errorf("without the program, the offer is %v, %+v", c.Names(), c.Sandboxes())
	}
}
