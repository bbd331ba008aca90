package scripttest

import (
	"os"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
)

// Who builds a lost key server again gives its key the name that it had, and so its id.
func TestARootKeyIsMadeAgainUnderItsName(t *testing.T) {
	t.Parallel()
	n := newKeyedNode(t, clitest.FreeAddrs(t, 3))
	flags := slices.Concat(n.rootProgram("first"), n.kit(), sets("encryption.mode=encrypt"))
	stop := startServer(t, n.file, flags...)
	n.makeToken()
	ring, _ := n.heads()
	stop()

	t.Log("while the node is stopped, with the kit; and then the quorum is lost, too")
	n.rootProgram("second")
	runJSON(t, new(any), slices.Concat([]string{"keys", "recover", "--kit", n.path("kit"), "--config", n.file}, flags)...)
	runJSON(t, new(any), slices.Concat([]string{"offline", "force-new-cluster", "--yes", "--config", n.file}, flags)...)
	if _, err := os.Stat(n.path("data/" + nodeconf.RecoveredFile)); err != nil {
		t.Fatalf("the new directory lacks what opens its key ring: %v", err)
	}
	stop = startServer(t, n.file, flags...)
	defer func() { stop() }()
	n.until("what keys recover left is gone", func() bool { _, err := os.Stat(n.path("data/" + nodeconf.RecoveredFile)); return err != nil })
	if now, _ := n.heads(); now == ring {
		t.Fatal("what opened the key ring is gone, and the ring is sealed as it was")
	}

	t.Log("while it runs")
	n.ask(new(any), "keys", "test")
	ring, disk := n.heads()
	n.rootProgram("third")
	n.ask(new(any), "keys", "test")
	n.until("ring and data keys are sealed anew", func() bool { r, d := n.heads(); return r != ring && d != disk })
	stop()
	stop = startServer(t, n.file, flags...)
	n.ask(new(any), "token", "ls")
}
