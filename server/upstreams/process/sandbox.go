package process

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/server/upstreams/process/egress"
)

// Plan returns the sandbox in which Start would run c, or the reason why c cannot run: its program is missing,
// or this machine cannot enforce its sandbox.
func (r *Runner) Plan(c *Command) (confine.Plan, error) {
	if err := c.checkProgram(); err != nil {
		return confine.Plan{}, err
	}
	return r.launcher.Plan(&c.Sandbox)
}

// SandboxWarnings describes how the sandboxes of l change the behavior of c.
func (c *Command) SandboxWarnings(l *confine.Launcher) []string {
	env, _ := c.Environment() // on error, the command does not start
	return l.Warnings(c.Path, env, &c.Sandbox)
}

// absolutePath matches an absolute path within an argument or a variable.
var absolutePath = regexp.MustCompile(`/[^\s"',:;&=()]*`)

// namedPaths returns everything in c that looks like an absolute path, except in a user's key.
func (c *Command) namedPaths() (used []string) {
	for _, text := range slices.Concat([]string{c.Path, c.Dir}, c.Args, c.Env, c.EnvFiles) {
		if c.PersonalEnv != "" && strings.HasPrefix(text, c.PersonalEnv+"=") {
			continue
		}
		used = append(used, absolutePath.FindAllString(text, -1)...)
		if i := strings.Index(text, "/"); i >= 0 {
			used = append(used, text[i:]) // a path can also contain the separators
		}
	}
	for _, name := range c.Pass {
		used = append(used, absolutePath.FindAllString(os.Getenv(name), -1)...)
	}
	return used
}

// start starts the child in its sandbox, and serves the sandbox's proxy until stop is called.
func (p *Process) start(c *Command) (stop func(), err error) {
	for _, warning := range c.SandboxWarnings(p.runner.launcher) {
		p.log.Say("mcpraft: " + warning)
	}
	hosts, _ := egress.ParseHosts(c.Hosts) // validated by prepare
	c.Sandbox.LoopbackHosts = hosts.HasLoopback()
	p.volumesChanged = p.runner.checks.watchVolumes(c)
	sandbox, err := p.runner.launcher.Start(p.cmd, &c.Sandbox)
	if _, ok := err.(*fs.PathError); ok { //nolint:errorlint // errors that wrap one are already explained
		err = explain(p.cmd, err)
	}
	if err != nil {
		return nil, err
	}
	p.plan = sandbox.Plan
	p.advise = sandbox.Advice
	p.exposesSecret = p.runner.checks.watchSecrets(c, sandbox)
	p.dirs = sandbox.Dirs()
	if in := c.Sandbox.Installation; in.Writable {
		p.dirs = append(p.dirs, in.Dir)
	}
	if detail := sandbox.Plan.Detail(); detail != "" {
		p.log.Say(fmt.Sprintf("mcpraft: sandbox level %s: %s", p.plan.Level, detail))
	} else if p.plan.Level != confine.Off {
		p.log.Say(fmt.Sprintf("mcpraft: sandbox level %s", p.plan.Level))
	}
	if limits := p.plan.Limits(); limits != "" {
		p.log.Say("mcpraft: in this sandbox, " + limits)
	}
	if sandbox.Proxy == nil {
		return sandbox.Close, nil
	}
	p.proxy = p.newProxy(c, hosts)
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() { p.proxy.Serve(ctx, sandbox.Proxy) })
	return func() {
		cancel()
		serving.Wait()
		sandbox.Close()
	}, nil
}

func (p *Process) newProxy(c *Command, hosts egress.Hosts) *egress.Proxy {
	guard := outbound.Guard{AllowPrivate: p.runner.c.AllowPrivate, Private: p.runner.c.Private}
	return egress.New(egress.Config{
		Hosts:   hosts,
		Observe: c.Sandbox.Network == confine.Observed,
		Dial: func(ctx context.Context, destination string) (net.Conn, error) {
			guard := guard
			guard.AllowPrivate = guard.AllowPrivate || slices.Contains(c.Registries, destination)
			guard.DenyLocal = c.Sandbox.Network == confine.Proxied && !hosts.Names(destination)
			return guard.Dial(ctx, destination)
		},
		Lookup: guard.Lookup,
		Direct: func(port uint16, loopback bool) bool {
			isOwn := loopback && p.plan.HasOwnLoopback() && listensOn(p.PID(), port)
			return isOwn || slices.Contains(c.Sandbox.Ports, port)
		},
		Report: func(e egress.Event) {
			p.log.Say("mcpraft: " + describeConnections(e))
			if c.OnConnections != nil {
				c.OnConnections(e)
			}
		},
	})
}

func describeConnections(e egress.Event) string {
	what := "a connection"
	if e.Count > 1 {
		what = fmt.Sprintf("%d more connections", e.Count)
	}
	if e.Reason == "" {
		return fmt.Sprintf("the sandbox observed %s to %s", what, e.Destination)
	}
	return fmt.Sprintf("the sandbox denied %s to %s: %s", what, e.Destination, e.Reason)
}

// Connections returns the connections that the child's sandbox has denied or observed.
func (p *Process) Connections() []egress.Event {
	if p.proxy == nil {
		return nil
	}
	return p.proxy.Totals()
}

// denialLines is the number of last lines of output in which a denial is likely to explain an exit.
// It is enough for the end of a stack trace and for the errors that follow from the denial.
const denialLines = 24

// sandboxNote returns a suffix for the reason why the child exited, if the sandbox may be the cause.
func (p *Process) sandboxNote(reason string) string {
	lines := p.log.words()
	lines = append(lines[max(len(lines)-denialLines, 0):], reason)
	if p.advise != nil {
		if advice := p.advise(strings.Join(lines, "\n")); advice != "" {
			return fmt.Sprintf(" (the sandbox may be the cause: its level is %s; %s)", p.plan.Level, advice)
		}
	}
	for _, e := range p.Connections() {
		if e.Reason != "" {
			return fmt.Sprintf(" (the sandbox denied a connection to %s; check sandbox.network and upstreams.allow_private)", e.Destination)
		}
	}
	return ""
}

// maxDeniedPaths limits the result of DeniedPaths.
const maxDeniedPaths = 16

// DeniedPaths describes the paths in the Template of c and in its secret variables that the sandbox denies.
func (r *Runner) DeniedPaths(c *Command, secrets map[string]string) (descriptions []string) {
	add := func(text, variable string) {
		for _, description := range r.launcher.DeniedPaths(&c.Sandbox, text, variable) {
			if len(descriptions) < maxDeniedPaths && !slices.Contains(descriptions, description) {
				descriptions = append(descriptions, description)
			}
		}
	}
	for _, arg := range c.Template.Args {
		add(arg, "")
	}
	for _, name := range slices.Sorted(maps.Keys(c.Template.Env)) {
		add(c.Template.Env[name], "")
	}
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		add(secrets[name], name)
	}
	return descriptions
}
