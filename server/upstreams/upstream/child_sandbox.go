package upstream

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/egress"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// A HostUse counts the connections to one host that the sandbox of a process denied or observed.
type HostUse struct {
	Host        string `cbor:"1,keyasint"`
	Connections uint64 `cbor:"2,keyasint"`
	Denied      string `cbor:"3,keyasint,omitempty"` // the reason; "" if the connections were allowed
}

// A ProcessNetwork describes the use of a sandbox's proxy by one process.
type ProcessNetwork struct {
	Hosts []HostUse `cbor:"1,keyasint,omitempty"`
}

func hostUseOf(e egress.Event) HostUse {
	return HostUse{Host: e.Destination, Connections: e.Count, Denied: e.Reason}
}

// networkOf returns nil if there are no events.
func networkOf(events []egress.Event) *ProcessNetwork {
	if len(events) == 0 {
		return nil
	}
	n := new(ProcessNetwork)
	for _, e := range events {
		n.Hosts = append(n.Hosts, hostUseOf(e))
	}
	return n
}

// runnable returns the upstream's command, and reports whether this node can run it: it defines the command, has
// its program, and enforces the sandbox level that the upstream requires. Placement checks the same, but with an
// older view of this node.
func (up *upstream) runnable() (process.Command, bool) {
	command, ok := up.ups.hosting.programs.Command(&up.rec)
	if !ok {
		return command, false
	}
	return command, up.ups.hosting.checkCommand(&up.rec, &command) == nil
}

// checkCommand returns why this node must not start command for u, or nil.
func (h *Hosting) checkCommand(u *record.Upstream, command *process.Command) error {
	plan, err := h.runner.Plan(command)
	if err != nil {
		return fault.New(fault.Invalid, "%v", err)
	}
	sandbox := record.Sandbox{Command: u.Command, Level: string(plan.Level), Enforced: string(plan.Enforced), Detail: plan.Detail()}
	if sandbox.Enforces(u.RequireSandbox) {
		return nil
	}
	self := record.Member{Node: h.self, Commands: []string{u.Command}, Sandboxes: []record.Sandbox{sandbox}}
	return record.Requirement{Command: u.Command, Sandbox: u.RequireSandbox}.SandboxError([]record.Member{self}, false)
}

// cannotStart reports whether the slot has no process, and this node cannot start one. The claim should then go
// to another node.
func (up *upstream) cannotStart(sl *stdio.Slot) bool {
	if sl.Status().PID != 0 {
		return false
	}
	_, ok := up.runnable()
	return !ok
}

// reportDenials reports the connections that the sandbox denies to the process for k.
func (up *upstream) reportDenials(command *process.Command, k sessionKey) {
	command.OnConnections = func(e egress.Event) {
		if e.Reason == "" {
			return
		}
		up.metrics.connectionsDenied(e.Count)
		up.ups.hosting.denied(up.rec.Alias, k.principal, hostUseOf(e))
	}
}
