package confine

import (
	"os"
	"strings"
)

// socketTable lists the Unix sockets of the node's network namespace.
const socketTable = "/proc/net/unix"

// socketInReadPath returns a Unix socket that p grants only for reading, or "" if there is none. Before
// abiUnixSockets, Landlock lets a program connect to every socket that it can find.
func (p *Policy) socketInReadPath() string {
	if len(p.Read) == 0 {
		return ""
	}
	table, err := os.ReadFile(socketTable)
	if err != nil {
		return p.Read[0] // it could hold one
	}
	readable := newExclusion(p.Read)
	other := newExclusion(p.Write, p.Protected.Secret)
	checked := make(map[string]bool)
	for line := range strings.Lines(string(table)) {
		_, name, hasPath := strings.Cut(strings.TrimSuffix(line, "\n"), " /")
		if !hasPath || checked[name] {
			continue
		}
		checked[name] = true
		target, _ := resolve("/" + name)
		if target != "" && readable.covers(target) && !other.covers(target) {
			return target
		}
	}
	return ""
}
