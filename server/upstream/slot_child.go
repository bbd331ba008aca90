package upstream

import (
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/process"
)

// A child is one running process. It implements link.
type child struct {
	of     *children
	slot   *slot
	hold   atomic.Pointer[hold]
	proc   *process.Process
	ending atomic.Bool // the gateway is stopping it on purpose
}

// A hold is the claim that a process runs under: its slot's claim or a standby claim.
type hold struct {
	claim string
	token uint64
}

// standby reports whether c is a standby.
func (c *child) standby() bool { return c.hold.Load().claim != c.slot.name }
