package upstreams

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// sandboxFields maps each sandbox flag to a function that copies its field.
var sandboxFields = map[string]func(to, from *config.Sandbox){
	"sandbox":       func(to, from *config.Sandbox) { to.Level = from.Level },
	"read":          func(to, from *config.Sandbox) { to.Read = from.Read },
	"write":         func(to, from *config.Sandbox) { to.Write = from.Write },
	"allow-host":    func(to, from *config.Sandbox) { to.Network = from.Network },
	"network-mode":  func(to, from *config.Sandbox) { to.NetworkMode = from.NetworkMode },
	"allow-partial": func(to, from *config.Sandbox) { to.AllowPartial = from.AllowPartial },
}

func addSandboxFlags(cmd *cobra.Command, s *config.Sandbox) {
	f := cmd.Flags()
	f.StringVar(&s.Level, "sandbox", "", "sandbox `LEVEL` of the program: shield (no access to the node's files; the default, except on laptops), strict (only what you allow) or off")
	f.StringArrayVar(&s.Read, "read", nil, "strict sandbox: file or directory `PATH` that the program can read; repeatable")
	f.StringArrayVar(&s.Write, "write", nil, "strict sandbox: file or directory `PATH` that the program can read and write; repeatable")
	f.StringArrayVar(&s.Network, "allow-host", nil, "strict sandbox: `HOST[:PORT]` or *.DOMAIN that the program can reach through a proxy, or any; repeatable")
	f.StringVar(&s.NetworkMode, "network-mode", "", "strict sandbox: `MODE` of the proxy: enforce (the default), or observe to allow all hosts and list them in upstreams show")
	f.BoolVar(&s.AllowPartial, "allow-partial", false, "start the program even if this machine cannot enforce every restriction of the sandbox")
	levels := cobra.FixedCompletions([]string{record.SandboxOff, record.SandboxShield, record.SandboxStrict}, cobra.ShellCompDirectiveNoFileComp)
	_ = cmd.RegisterFlagCompletionFunc("sandbox", levels)
	_ = cmd.RegisterFlagCompletionFunc("require-sandbox", levels)
}

// A sandboxChange is the part of a command line that changes the sandbox of a program.
type sandboxChange struct {
	values config.Sandbox
	given  []string // names of flags
	unset  []string

	elsewhere bool // the command runs on another machine, so paths are not resolved
}

func newSandboxChange(cmd *cobra.Command, values config.Sandbox) sandboxChange {
	c := sandboxChange{values: values}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if sandboxFields[f.Name] != nil {
			c.given = append(c.given, f.Name)
		}
	})
	return c
}

func (c *sandboxChange) empty() bool { return len(c.given)+len(c.unset) == 0 }

// apply changes the sandbox of a command.
func (c *sandboxChange) apply(command *config.Command) (err error) {
	values, s := c.values, &command.Sandbox
	if values.Read, err = c.realPaths("read", values.Read); err != nil {
		return err
	}
	if values.Write, err = c.realPaths("write", values.Write); err != nil {
		return err
	}
	for _, flag := range c.unset {
		sandboxFields[flag](s, new(config.Sandbox))
	}
	if slices.Contains(c.given, "sandbox") {
		s.Level = values.Level
	}
	if s.Level != record.SandboxStrict { // the previous grants no longer apply
		*s = config.Sandbox{Level: s.Level, AllowPartial: s.AllowPartial, RequireSignalScoping: s.RequireSignalScoping}
	}
	for _, flag := range c.given {
		if s.Level != record.SandboxStrict && flag != "sandbox" && flag != "allow-partial" {
			return fault.New(fault.Invalid, "--%s applies only to a strict sandbox", flag).WithHint("add --sandbox strict")
		}
		sandboxFields[flag](s, &values)
	}
	if s.Level == record.SandboxStrict && command.Dir != "" && !grants(s, command.Dir) {
		// Many programs fail in a working directory that they cannot read.
		if strings.Contains(command.Command, "/") && !filepath.IsAbs(command.Command) {
			command.Command = filepath.Join(command.Dir, command.Command)
		}
		command.Dir = ""
	}
	return nil
}

// realPaths returns paths in the form that a policy can list.
func (c *sandboxChange) realPaths(flag string, paths []string) (resolved []string, err error) {
	if c.elsewhere {
		return paths, nil
	}
	for _, path := range paths {
		target, err := filepath.Abs(path)
		if err == nil {
			target, err = confine.GrantPath(target)
		}
		if err != nil || path == "" {
			return nil, fault.New(fault.Invalid, "invalid --%s %q: it does not exist, or you cannot access it", flag, path).WithHint("create it first, or correct the path")
		}
		resolved = append(resolved, target)
	}
	return resolved, nil
}

// grants reports whether s lets the program read dir.
func grants(s *config.Sandbox, dir string) bool {
	dir, _ = confine.GrantPath(dir)
	return slices.ContainsFunc(slices.Concat(s.Read, s.Write), func(path string) bool { return strings.HasPrefix(dir+"/", path+"/") })
}

// configLine returns the line for the sandbox in a command's configuration, after a line break.
func (c *sandboxChange) configLine() string {
	if c.empty() {
		return ""
	}
	s := c.values
	parts := []string{"level: " + cmp.Or(s.Level, record.SandboxStrict)}
	for i, list := range [][]string{s.Read, s.Write, s.Network} {
		if len(list) > 0 {
			quoted := cli.Map(list, func(item string) string { return string(mcp.Quote(item)) })
			parts = append(parts, fmt.Sprintf("%s: [%s]", []string{"read", "write", "network"}[i], strings.Join(quoted, ", ")))
		}
	}
	if s.NetworkMode != "" {
		parts = append(parts, "network_mode: "+s.NetworkMode)
	}
	if s.AllowPartial {
		parts = append(parts, "allow_partial: true")
	}
	return "\n      sandbox: {" + strings.Join(parts, ", ") + "}"
}

// showSandboxes prints how each node runs the upstream, and the hosts that its sandboxes report.
func showSandboxes(p *cli.Page, u adminapi.Upstream) {
	var nodes, hosts [][]string
	for _, s := range u.Sandboxes {
		level := s.Level
		switch {
		case level == "":
			level = "cannot run"
		case level != s.Enforced:
			level += ", partly"
		}
		if s.Level != "" && !(record.Sandbox{Enforced: s.Enforced}).Enforces(u.RequireSandbox) {
			level += " (below the required level)"
		}
		nodes = append(nodes, []string{s.Node, level, cli.FirstNonEmpty(s.Detail, "-")})
	}
	for _, process := range u.Processes {
		if process.Network == nil {
			continue
		}
		for _, h := range process.Network.Hosts {
			result := "allowed"
			if h.Denied != "" {
				result = "denied: " + h.Denied
			}
			hosts = append(hosts, []string{h.Host, process.Slot, strconv.FormatUint(h.Connections, 10), result})
		}
	}
	if len(nodes) > 0 {
		p.Line("")
		p.Table([]string{"NODE", "SANDBOX", "DETAIL"}, nodes)
	}
	if len(hosts) > 0 {
		p.Line("")
		p.Table([]string{"HOST", "PROCESS", "CONNECTIONS", "RESULT"}, hosts)
	}
}
