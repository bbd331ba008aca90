package arch

import (
	"slices"
	"testing"
)

// directoryOrder lists the directories from the highest to the lowest. A package imports only from its own
// directory and from the directories after it. The package server itself comes before its parts.
var directoryOrder = []string{
	"packaging", "cmd",
	"server", "server/admin", "server/operations", "server/calls", "server/observability", "server/identity", "server/policy",
	"server/upstreams", "server/adminapi", "server/base",
	"raftnode", "snapshot", "wal", "fsm", "internal",
}

// position returns the index in directoryOrder of the named package, or -1.
func position(name string) int {
	return slices.IndexFunc(directoryOrder, func(dir string) bool { return name == dir || dir != "server" && under(name, dir) })
}

func TestImportsPointDown(t *testing.T) {
	for _, p := range packages(t) {
		if p.isTest() {
			continue
		}
		if position(p.name()) < 0 {
			t.Errorf("%s is in an unknown directory: move it into one of %v", p.name(), directoryOrder)
		}
		for _, name := range p.ownImports() {
			if position(name) < position(p.name()) {
				t.Errorf("%s imports %s from a higher directory: accept an interface, or move one of them; the order is %v", p.name(), name, directoryOrder)
			}
		}
	}
}
