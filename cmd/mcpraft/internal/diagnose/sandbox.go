package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/commands"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const (
	sandboxAdvice = "see docs/guides/sandbox.md"
	waiverAdvice  = "except on a laptop or under mcpraft dev, a new upstream runs there only if the command sets " + record.SandboxWaiver + "; " + sandboxAdvice
)

// checkSandbox reports what the node enforces. It asks a running node if it can, because a service
// manager can restrict the node more than this process. files are the node's configuration files.
func checkSandbox(ctx context.Context, a *cli.App, loaded *config.Loaded, files []string, ask bool) *Section {
	e := &Section{Name: "sandbox"}
	if ask {
		if status := runningSandbox(ctx, a, &loaded.Config); status != nil {
			e.sandbox("the running node", status)
			return e
		}
	}
	subject := "this machine"
	support := confine.Detect()
	if unit, ok := serviceUnit(ctx, files); ok {
		subject = serviceName
		support = unit.Limit(support)
	}
	launcher := confine.NewLauncher(loaded.Config.SandboxDir())
	launcher.Assume(support)
	status := commands.StatusOf(support)
	fromFile, _ := config.ReadCommands(loaded.Config.Upstreams.CommandFile) // the node also ignores a bad file
	for name, command := range loaded.Processes(fromFile, confine.Protected{}) {
		plan, err := launcher.Plan(&command.Sandbox)
		s := adminapi.Sandbox{Command: name, Level: string(plan.Level), Enforced: string(plan.Enforced), Detail: plan.Detail()}
		if err != nil {
			s = adminapi.Sandbox{Command: name, Detail: err.Error()}
		}
		status.Commands = append(status.Commands, s)
		if command.Sandbox.Untrusted {
			status.Runners = append(status.Runners, name)
		}
	}
	slices.SortFunc(status.Commands, func(a, b adminapi.Sandbox) int { return strings.Compare(a.Command, b.Command) })
	e.sandbox(subject, status)
	return e
}

// runningSandbox queries the node configured by c. It returns nil if that fails.
func runningSandbox(ctx context.Context, a *cli.App, c *config.Config) *adminapi.SandboxStatus {
	client, err := bootstrapClient(a, c)
	if err != nil {
		return nil
	}
	defer client.Close()
	status, _, _ := client.Status(ctx, &adminapi.StatusRequest{Consistency: adminapi.Any})
	return status.Sandbox
}

// sandbox adds the findings for one node, which subject names.
func (e *Section) sandbox(subject string, s *adminapi.SandboxStatus) {
	switch {
	case s.LandlockABI == 0:
		e.OK("%s cannot sandbox stdio servers: %s", subject, s.Problem) // each affected command has a finding
	case s.NamespaceProblem != "":
		e.OK("%s can sandbox stdio servers, with Landlock ABI %d and without network namespaces", subject, s.LandlockABI)
	default:
		e.OK("%s can sandbox stdio servers, with Landlock ABI %d and network namespaces", subject, s.LandlockABI)
	}
	for _, c := range s.Commands {
		switch {
		case c.Level == "":
			e.fail(sandboxAdvice, "%s cannot run command %s: %s", subject, c.Command, c.Detail)
		case c.Level == record.SandboxOff && !c.Complete():
			e.warn(waiverAdvice, "%s has no sandbox for command %s: %s", subject, c.Command, c.Detail)
		case !c.Complete():
			e.warn(sandboxAdvice, "%s enforces level %s only partly for command %s: %s", subject, c.Level, c.Command, c.Detail)
		case c.Level != record.SandboxOff && signalGap(s) != "":
			e.OK("%s enforces level %s for command %s, but %s", subject, c.Level, c.Command, signalGap(s))
		case c.Level != record.SandboxOff:
			e.OK("%s enforces level %s for command %s", subject, c.Level, c.Command)
		}
		runsPackages := c.Level == string(confine.Strict) && slices.Contains(s.Runners, c.Command)
		if runsPackages && s.PackageGap != "" {
			e.warn(s.Remedy, "%s runs the packages of runner %s, but they %s", subject, c.Command, s.PackageGap)
		}
	}
}

// sandboxes summarizes the sandboxes of all nodes. It returns "" if no command asks for one.
func (view ClusterView) sandboxes() string {
	var states []string
	nodes := make(map[string][]string) // by state
	for _, m := range view.Members {
		if m.Sandbox == nil || len(m.Sandbox.Commands) == 0 {
			continue
		}
		state := sandboxState(m.Sandbox)
		if nodes[state] == nil {
			states = append(states, state)
		}
		nodes[state] = append(nodes[state], m.Node)
	}
	return strings.Join(cli.Map(states, func(state string) string { return fmt.Sprintf(state, strings.Join(nodes[state], ", ")) }), "; ")
}

// sandboxState returns a format that describes s, with one verb for the names of nodes.
func sandboxState(s *adminapi.SandboxStatus) string {
	switch {
	case s.LandlockABI == 0:
		return "off on %s (" + strings.ReplaceAll(s.Problem, "%", "%%") + ")"
	case slices.ContainsFunc(s.Commands, func(c adminapi.Sandbox) bool { return c.Level == "" }):
		return "a command cannot run on %s (see mcpraft doctor)"
	case slices.ContainsFunc(s.Commands, func(c adminapi.Sandbox) bool { return !c.Complete() }):
		return "incomplete on %s (see mcpraft doctor)"
	case signalGap(s) != "":
		return "enforced on %s (without signal scoping, which needs Linux 6.12)"
	}
	return "enforced on %s"
}

func signalGap(s *adminapi.SandboxStatus) string {
	return confine.Support{ABI: s.LandlockABI}.SignalGap()
}
