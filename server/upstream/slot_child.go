package upstream

import (
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/process"
)

// A child is one running process.
type child struct {
	slot *slot
	proc *process.Process

	hold   atomic.Pointer[hold]
	ending atomic.Bool
}

// newChild returns the child for a process that was just started under the named claim. Pass it to
// slotTable.adopt.
func newChild(sl *slot, proc *process.Process, claim string, token uint64) *child {
	c := &child{slot: sl, proc: proc}
	c.hold.Store(&hold{claim, token})
	return c
}

// claim returns the name and the fencing token of the claim that c runs under.
func (c *child) claim() (name string, token uint64) {
	h := c.hold.Load()
	return h.claim, h.token
}

// markStopping records that the process is being stopped on purpose, so that its exit does not
// count as a failure.
func (c *child) markStopping() { c.ending.Store(true) }

// stopping reports whether markStopping was called.
func (c *child) stopping() bool { return c.ending.Load() }

// stop stops the process on purpose and waits for it to exit.
func (c *child) stop() {
	c.markStopping()
	c.proc.Stop()
	c.slot.gone(c)
}

// A hold is the claim that a process runs under: its slot's claim or a standby claim.
type hold struct {
	claim string
	token uint64
}

// standby reports whether c is a standby.
func (c *child) standby() bool { return c.hold.Load().claim != c.slot.name }
