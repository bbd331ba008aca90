package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/internal/confine"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// sandboxStatus returns what this node can enforce and how it runs its commands. It returns nil if
// the node is not set up for sandboxes.
func (s *Server) sandboxStatus() *adminapi.SandboxStatus {
	if s.c.Gateway.SandboxDir == "" {
		return nil
	}
	support := confine.Detect()
	status := &adminapi.SandboxStatus{LandlockABI: support.ABI, Problem: support.Problem, NamespaceProblem: support.NamespaceProblem}
	for _, sandbox := range s.commands.sandboxes() {
		status.Commands = append(status.Commands, adminapi.SandboxOf(s.c.Node.Node, sandbox))
	}
	return status
}

// registerSandboxMetrics registers the gauge of commands whose sandbox is weaker than configured.
func (s *Server) registerSandboxMetrics() {
	s.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "mcpraft_sandbox_unenforced_commands",
		Help: "Commands whose sandbox level this node does not fully enforce. They run with a weaker sandbox, or do not run on this node.",
	}, func() (n float64) {
		for _, sandbox := range s.commands.sandboxes() {
			if !adminapi.SandboxOf("", sandbox).Complete() {
				n++
			}
		}
		return n
	}))
}
