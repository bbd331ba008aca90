package arch

import (
	"slices"
	"strings"
	"testing"
)

// directoryOrder lists the top-level directories from the highest to the lowest. A directory imports only
// from the directories after it.
var directoryOrder = []string{"packaging", "cmd", "server", "raftnode", "snapshot", "wal", "trail", "fsm", "internal"}

// A dependency is an import of one package by another.
type dependency struct{ from, to string }

// upwardImports lists the exceptions to directoryOrder, each with its reason.
var upwardImports = map[dependency]string{
	{"server/internal/admin/connectpage", "cmd/mcpraft/clientfile"}: "the portal shares the CLI's install links, and a released package cannot move",
	{"internal/processrelay", "server/mcp"}:                         "it relays MCP messages for the CLI and for the policy model",
	{"internal/processrelay", "server/pipe"}:                        "it uses the node's WebSocket transport",
	{"internal/serverentry", "fsm/record"}:                          "the CLI and the server both convert registry entries to records",
	{"internal/samplekind", "fsm/record"}:                           "the tests of several directories share this sample of a record kind",
}

func TestDirectoriesImportInOneDirection(t *testing.T) {
	position := func(name string) int {
		top, _, _ := strings.Cut(name, "/")
		return slices.Index(directoryOrder, top)
	}
	used := make(map[dependency]bool)
	for _, p := range packages(t) {
		if under(p.name(), "test") || under(p.name(), "jepsen") {
			continue
		}
		if position(p.name()) < 0 {
			t.Errorf("%s is in an unknown directory: add it to directoryOrder and to ARCHITECTURE.md", p.name())
		}
		for _, imp := range p.Imports {
			if name, ours := strings.CutPrefix(imp, module+"/"); ours && position(name) < position(p.name()) {
				d := dependency{p.name(), name}
				if used[d] = true; upwardImports[d] == "" {
					t.Errorf("%s imports %s from a higher directory: move one of them; the order is %v", d.from, d.to, directoryOrder)
				}
			}
		}
	}
	for d := range upwardImports {
		if !used[d] {
			t.Errorf("%s no longer imports %s: remove the exception from upwardImports", d.from, d.to)
		}
	}
}
