package upstreams

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// requiredSandbox returns the sandbox requirement to store. An update that omits the field retains
// it, so that an API client written before the field existed cannot remove a requirement.
func requiredSandbox(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) (string, error) {
	switch {
	case r.RequireSandbox == record.SandboxOff:
		return "", nil
	case r.RequireSandbox != "" || r.IfMatch == 0 || r.Transport != record.TransportStdio:
		return r.RequireSandbox, nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return "", err
	}
	defer view.Close()
	u, err := view.Upstream(0, r.Alias)
	if fault.Of(err) == fault.NotFound {
		return "", nil // the write itself will fail
	}
	return u.RequireSandbox, err
}

// sandboxesOf returns how each member that has the command runs it.
func sandboxesOf(view *fsm.View, command string) (list []adminapi.Sandbox, err error) {
	for m, err := range view.Members() {
		if err != nil {
			return nil, err
		}
		if s, ok := m.Sandbox(command); ok {
			list = append(list, adminapi.SandboxOf(m.Node, s))
		}
	}
	return list, nil
}

func networkOf(n *upstream.ProcessNetwork) *adminapi.ProcessNetwork {
	if n == nil {
		return nil
	}
	shown := new(adminapi.ProcessNetwork)
	for _, h := range n.Hosts {
		shown.Hosts = append(shown.Hosts, adminapi.HostUse(h))
	}
	return shown
}
