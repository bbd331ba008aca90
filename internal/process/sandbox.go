package process

import (
	"context"
	"fmt"
	"io/fs"
	"regexp"
	"sync"

	"github.com/mcpraft/mcpraft/internal/confine"
	"github.com/mcpraft/mcpraft/internal/egress"
	"github.com/mcpraft/mcpraft/internal/outbound"
)

// Plan returns the sandbox in which Start would run c, or the reason why c cannot run.
func (r *Runner) Plan(c *Command) (confine.Plan, error) { return r.launcher.Plan(&c.Sandbox) }

// SandboxWarnings describes how the sandboxes of l change the behavior of c.
func (c *Command) SandboxWarnings(l *confine.Launcher) []string {
	env, _ := c.environment() // on error, the command does not start
	return l.Warnings(c.Path, env, &c.Sandbox)
}

// start starts the child in its sandbox, and serves the sandbox's proxy until stop is called.
func (p *Process) start(c *Command) (stop func(), err error) {
	for _, warning := range c.SandboxWarnings(p.runner.launcher) {
		p.log.Say("mcpraft: " + warning)
	}
	sandbox, err := p.runner.launcher.Start(p.cmd, &c.Sandbox)
	if _, ok := err.(*fs.PathError); ok { //nolint:errorlint // errors that wrap one are already explained
		err = explain(p.cmd, err)
	}
	if err != nil {
		return nil, err
	}
	p.level = sandbox.Plan.Level
	if detail := sandbox.Plan.Detail(); detail != "" {
		p.log.Say(fmt.Sprintf("mcpraft: sandbox level %s: %s", p.level, detail))
	} else if p.level != confine.Off {
		p.log.Say(fmt.Sprintf("mcpraft: sandbox level %s", p.level))
	}
	if sandbox.Proxy == nil {
		return sandbox.Close, nil
	}
	hosts, _ := egress.ParseHosts(c.Hosts) // validated by prepare
	p.proxy = egress.New(egress.Config{
		Hosts:   hosts,
		Observe: c.Sandbox.Network == confine.Observed,
		Dial:    outbound.Guard{AllowPrivate: p.runner.c.AllowPrivate, Private: p.runner.c.Private}.Dial,
		Report: func(e egress.Event) {
			p.log.Say("mcpraft: " + describeConnections(e))
			if c.OnConnections != nil {
				c.OnConnections(e)
			}
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() { p.proxy.Serve(ctx, sandbox.Proxy) })
	return func() {
		cancel()
		serving.Wait()
		sandbox.Close()
	}, nil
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

// denial matches the errors that programs print when a sandbox denies them a file or a socket.
var denial = regexp.MustCompile(`(?i)EACCES|EPERM|EAI_AGAIN|permission denied|not permitted|no new privileges|name resolution`)

// sandboxNote returns a suffix for the reason why the child exited, if the sandbox may be the cause.
func (p *Process) sandboxNote(reason string) string {
	for _, e := range p.Connections() {
		if e.Reason != "" {
			return fmt.Sprintf(" (the sandbox denied a connection to %s)", e.Destination)
		}
	}
	if p.level != confine.Off && denial.MatchString(reason) {
		return fmt.Sprintf(" (the sandbox may be the cause: its level is %s)", p.level)
	}
	return ""
}
