package stdio

import (
	"sync/atomic"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// A Child is one running process.
type Child struct {
	Gate
	Slot *Slot
	Proc *process.Process

	claim    atomic.Pointer[claimRef]
	stopping atomic.Bool
}

// NewChild returns the child for a process that was just started under the named claim. Pass it to
// Table.Add.
func NewChild(sl *Slot, proc *process.Process, claim string, token uint64) *Child {
	c := &Child{Slot: sl, Proc: proc}
	c.draining, c.drained = make(chan struct{}), make(chan struct{})
	c.claim.Store(&claimRef{claim, token})
	return c
}

// Claim returns the name and the fencing token of the claim that c runs under.
func (c *Child) Claim() (name string, token uint64) {
	h := c.claim.Load()
	return h.name, h.token
}

// MarkStopping records that the process is being stopped on purpose, so that its exit does not
// count as a failure.
func (c *Child) MarkStopping() { c.stopping.Store(true) }

// Stopping reports whether MarkStopping was called.
func (c *Child) Stopping() bool { return c.stopping.Load() }

// stop stops the process on purpose and waits for it to exit.
func (c *Child) stop() {
	c.MarkStopping()
	c.Proc.Stop()
	c.Slot.recordExit(c)
}

// A claimRef is the claim that a process runs under: its slot's claim or a standby claim.
type claimRef struct {
	name  string
	token uint64
}

// isStandby reports whether c is a standby.
func (c *Child) isStandby() bool { return c.claim.Load().name != c.Slot.Name }
