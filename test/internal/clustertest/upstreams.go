package clustertest

import (
	"path/filepath"
	"slices"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// WriteCommands writes the command file of all nodes.
func (c *Cluster) WriteCommands(text string) {
	c.T.Helper()
	c.WriteFile("commands.yaml", text)
	c.Settings = append(c.Settings, "upstreams.command_file="+filepath.Join(c.Dir, "commands.yaml"))
}

// AddCommand registers a stdio upstream with the name of its command. Unless flags need another
// isolation, it has one shared process. AddCommand retries until a node has advertised the command.
func (c *Cluster) AddCommand(alias string, flags ...string) {
	c.T.Helper()
	if !slices.Contains(flags, "--isolation") && !slices.Contains(flags, "--personal-key") {
		flags = append(flags, "--isolation", "shared")
	}
	Eventually(c.T, alias+" is registered", func() bool {
		_, _, code := c.Run(append([]string{"upstreams", "add", alias, "--command", alias}, flags...)...)
		return code == 0
	})
}

// UpstreamProcess waits until an upstream has exactly one running process, and returns that process.
func (c *Cluster) UpstreamProcess(alias string) adminapi.Process {
	c.T.Helper()
	var u adminapi.Upstream
	Eventually(c.T, alias+" has one running process", func() bool {
		u = adminapi.Upstream{}
		c.RunJSON(&u, "upstreams", "show", alias)
		return len(u.Processes) == 1 && u.Processes[0].PID != 0
	})
	return u.Processes[0]
}

// Holder returns the index of the node that holds the connections to an upstream.
func (c *Cluster) Holder(alias string) int {
	c.T.Helper()
	var u adminapi.Upstream
	Eventually(c.T, "a node holds "+alias, func() bool {
		u, _, _ = c.Client().Upstream(c.T.Context(), &adminapi.UpstreamRequest{Alias: alias})
		return u.Holder != ""
	})
	return c.Index(u.Holder)
}
