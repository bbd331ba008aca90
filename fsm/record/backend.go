package record

import (
	"fmt"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Backend is where the record of a session is kept, and so what the session survives. Numbers are for ever; a
// higher one survives more. Zero means that nobody has chosen.
type Backend uint8

const (
	BackendMemory     Backend = 1 // in one process: nothing
	BackendNode       Backend = 2 // on the disk of one node: its restart
	BackendReplicated Backend = 3 // in the log: the loss of any minority of the nodes
)

var backends = [...]string{BackendMemory: "memory", BackendNode: "node", BackendReplicated: "replicated"}

// Backends lists the backends, the weakest first.
func Backends() []Backend { return []Backend{BackendMemory, BackendNode, BackendReplicated} }

// String is the name of b; that of zero is empty.
func (b Backend) String() string {
	if int(b) < len(backends) {
		return backends[b]
	}
	return fmt.Sprintf("backend(%d)", uint8(b))
}

// ParseBackend reads the name of a backend; an empty one is zero.
func ParseBackend(name string) (Backend, error) {
	for b, known := range backends {
		if known == name {
			return Backend(b), nil
		}
	}
	return 0, fault.New(fault.Invalid, "the session backend %.40q is not one of memory, node, replicated", name)
}

func (p *problems) backend(field string, b Backend) {
	if b > BackendReplicated {
		p.add(field, "%d is unknown", uint8(b))
	}
}
