package commands

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// StatusOf describes a node that has support and no commands.
func StatusOf(support confine.Support) *adminapi.SandboxStatus {
	return &adminapi.SandboxStatus{
		LandlockABI:      support.ABI,
		Problem:          support.Problem,
		NamespaceProblem: support.NamespaceProblem,
		PackageGap:       support.PackageGap(),
		Remedy:           support.Remedy,
	}
}

// SandboxStatus returns what this node can enforce and how it runs its commands.
func (c *Commands) SandboxStatus(node string) *adminapi.SandboxStatus {
	status := StatusOf(confine.Detect())
	for _, runner := range c.Runners() {
		status.Runners = append(status.Runners, runner.Command)
	}
	for _, sandbox := range c.Sandboxes() {
		status.Commands = append(status.Commands, adminapi.SandboxOf(node, sandbox))
	}
	return status
}

// RegisterSandboxMetrics registers the gauge of commands whose sandbox is weaker than configured.
func (c *Commands) RegisterSandboxMetrics(r prometheus.Registerer) {
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "mcpraft_sandbox_unenforced_commands",
		Help: "Commands whose sandbox level this node does not fully enforce. They run with a weaker sandbox, or do not run on this node.",
	}, func() (n float64) {
		for _, sandbox := range c.Sandboxes() {
			if !adminapi.SandboxOf("", sandbox).Complete() {
				n++
			}
		}
		return n
	}))
}
