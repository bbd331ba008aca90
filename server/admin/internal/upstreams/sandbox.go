package upstreams

import (
	"context"
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// requestedLevel returns the sandbox level that r requires, or "". An update that omits the field retains
// it, so that an API client written before the field existed cannot remove a requirement.
func requestedLevel(r *adminapi.PutUpstreamRequest, old *record.Upstream) string {
	switch {
	case r.RequireSandbox == record.SandboxOff:
		return ""
	case r.RequireSandbox != "" || r.IfMatch == 0 || r.Transport != record.TransportStdio:
		return r.RequireSandbox
	}
	return old.RequiredLevel()
}

// requiredSandbox returns the sandbox requirement to store with r. old is the zero value for a new upstream.
func requiredSandbox(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest, old *record.Upstream) (string, error) {
	level := requestedLevel(r, old)
	// The runner of a package never falls back.
	isFixedCommand := r.Transport == record.TransportStdio && r.Package == ""
	if level != "" || !isFixedCommand {
		return level, nil
	}
	if mayFallBack(old) && old.Command == r.Command {
		return "", nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return "", err
	}
	defer view.Close()
	if view.Meta().ClusterVersion >= fsm.SandboxWaiversSince {
		return record.SandboxUnlessWaived, nil
	}
	// The nodes of the previous release enforce only a level.
	waived, err := isWaivedEverywhere(view, r.Command)
	if err != nil || waived {
		return "", err
	}
	return record.SandboxShield, nil
}

// mayFallBack reports whether u runs a fixed command also on a node that has no sandbox for it. Only an upstream
// from before fsm.SandboxWaiversSince does.
func mayFallBack(u *record.Upstream) bool {
	return u.Transport == record.TransportStdio && u.Package == nil && u.RequireSandbox == ""
}

// isWaivedEverywhere reports whether a member has the command, and all such members have waived its sandbox.
func isWaivedEverywhere(view *fsm.View, command string) (bool, error) {
	found := false
	for m, err := range view.Members() {
		if err != nil {
			return false, err
		}
		sandbox, ok := m.Sandbox(command)
		if !ok {
			continue
		}
		if sandbox.Level != record.SandboxOff || sandbox.FellBack() {
			return false, nil
		}
		found = true
	}
	return found, nil
}

// explainImpliedLevel corrects the hint of an error from runnable, if requiredSandbox has chosen the level of u.
func explainImpliedLevel(err error, r *adminapi.PutUpstreamRequest, u, old *record.Upstream) error {
	isImplied := u.RequiredLevel() != requestedLevel(r, old)
	if err == nil || !isImplied || fault.As(err).Details[record.DetailSandbox] == "" {
		return err
	}
	return fault.As(err).WithHint("%s; before cluster version %d, every node that has the command needs that setting",
		record.WaiverHint(r.Command), fsm.SandboxWaiversSince)
}

// AddUnsandboxed adds a warning for each upstream in status that runs without a sandbox on a node, although its
// command has not waived the sandbox.
func AddUnsandboxed(ctx context.Context, c *operation.Call, status *adminapi.ClusterStatus) error {
	view, _, err := c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	nodes := make(map[string][]string) // that have fallen back, by command
	for m, err := range view.Members() {
		if err != nil {
			return err
		}
		for _, sandbox := range m.Sandboxes {
			if sandbox.FellBack() {
				nodes[sandbox.Command] = append(nodes[sandbox.Command], m.Node)
			}
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	for _, alias := range status.Upstreams {
		u, err := operation.Optional(view.Upstream(0, alias))
		if err != nil {
			return err
		}
		if mayFallBack(&u) && len(nodes[u.Command]) > 0 {
			status.Attention = append(status.Attention, unsandboxedProblem(&u, nodes[u.Command]))
		}
	}
	return nil
}

func unsandboxedProblem(u *record.Upstream, nodes []string) adminapi.Problem {
	detail := fmt.Sprintf("on %s, its processes can read the node's keys and all users' files", strings.Join(nodes, ", "))
	p := adminapi.UpstreamProblem(u.Alias, "can run without a sandbox", detail)
	p.Level = adminapi.ProblemWarn
	p.Kind = adminapi.ProblemUpstreamSandbox
	p.NextStep = fmt.Sprintf("To accept that, set %s in upstreams.commands.%s. To use only nodes with Landlock, run: mcpraft upstreams set %s --require-sandbox shield",
		record.SandboxWaiver, u.Command, u.Alias)
	return p
}

// sandboxesOf returns how each member that has the command of u runs it.
func sandboxesOf(view *fsm.View, u *record.Upstream) (list []adminapi.Sandbox, err error) {
	need := record.Requirement{Command: u.Command, Sandbox: u.RequireSandbox}
	for m, err := range view.Members() {
		if err != nil {
			return nil, err
		}
		if s, ok := need.SandboxOn(&m); ok {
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
