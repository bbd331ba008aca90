package homes

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

func TestLocateNamesTheHomeBeforeAndAfterAChange(t *testing.T) {
	nodeHome, ownHome, dir := t.TempDir(), t.TempDir(), t.TempDir()
	t.Setenv("HOME", nodeHome)
	commandHome := filepath.Join(dir, "home", "notes")
	hiding := confine.Protected{Secret: []string{nodeHome}}
	for name, c := range map[string]struct {
		command   process.Command
		old, kept string
	}{
		"shield":      {process.Command{Sandbox: confine.Policy{Level: confine.Shield}}, nodeHome, ""},
		"hidden HOME": {process.Command{Sandbox: confine.Policy{Level: confine.Shield, Protected: hiding}}, commandHome, ""},
		"strict":      {process.Command{Sandbox: confine.Policy{Level: confine.Strict}}, commandHome, ""},
		"off":         {process.Command{Sandbox: confine.Policy{Level: confine.Off}}, nodeHome, nodeHome},
		"own HOME":    {process.Command{Sandbox: confine.Policy{Level: confine.Shield}, Env: []string{"HOME=" + ownHome}}, ownHome, ownHome},
	} {
		c.command.Sandbox.Home = "notes"
		s := &Store{c: Config{Dir: dir}}
		s.command = func(context.Context, *record.Upstream) (process.Command, bool) { return c.command, true }
		change := Change{Old: record.Upstream{Alias: "notes", Transport: record.TransportStdio, Command: "notes"}}
		change.Next = change.Old
		change.Next.Files = record.FilesKeep
		if got := s.locate(t.Context(), change); got.OldHome != c.old || got.NextHome != c.kept {
			t.Errorf("%s: got %+v, want %q and then %q", name, got, c.old, c.kept)
		}
		change.Next.NodeHome = true
		if got, want := s.locate(t.Context(), change), (Location{OldHome: c.old, NextHome: c.old, Binds: true}); got != want {
			t.Errorf("%s, in the node's home: got %+v, want %+v", name, got, want)
		}
	}
}
