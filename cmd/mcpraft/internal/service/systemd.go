package service

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
)

// systemd manages a user unit. The unit file stays in dir and systemd links to it, so the manager
// finds it even if the shell has another XDG_CONFIG_HOME.
type systemd struct{ unit, dir string }

func systemctl(ctx context.Context, args ...string) error {
	return run(ctx, append([]string{"systemctl", "--user"}, args...)...)
}

func (systemd) Check(ctx context.Context) error { return systemctl(ctx, "show", "--property=Version") }

func (s systemd) File() string { return filepath.Join(s.dir, s.unit) }

func (s systemd) LogCommand() string { return "journalctl --user-unit " + s.unit }

const unitFormat = `# Written by mcpraft setup. To change it, run: systemctl --user edit %s
[Unit]
Description=mcpraft, a gateway for MCP servers
StartLimitIntervalSec=0

[Service]
Type=notify
ExecStart=%s
%sRestart=on-failure
RestartSec=5s
# The node outlives a stdio server that runs out of memory, and stops its servers itself.
OOMPolicy=continue
KillMode=mixed

[Install]
WantedBy=default.target
`

func (s systemd) Definition(command, env []string) []byte {
	quote := func(word string) string { return strconv.Quote(strings.ReplaceAll(word, "%", "%%")) }
	words := []string{quote(command[0])}
	for _, arg := range command[1:] {
		words = append(words, quote(strings.ReplaceAll(arg, "$", "$$"))) // systemd expands variables only in arguments
	}
	var variables strings.Builder
	for _, variable := range env {
		fmt.Fprintf(&variables, "Environment=%s\n", quote(variable))
	}
	return fmt.Appendf(nil, unitFormat, s.unit, strings.Join(words, " "), &variables)
}

func (s systemd) Start(ctx context.Context, restart bool) error {
	if err := systemctl(ctx, "enable", s.File()); err != nil { // also reloads the unit
		return err
	}
	if restart {
		return systemctl(ctx, "restart", s.unit)
	}
	return systemctl(ctx, "start", s.unit)
}

func (s systemd) Wake(ctx context.Context) error {
	return systemctl(ctx, "start", "--no-block", s.unit)
}

func (s systemd) Stop(ctx context.Context) error {
	// Linking makes the other commands succeed for a unit that an interrupted run did not register.
	for _, args := range [][]string{{"link", s.File()}, {"stop", s.unit}, {"disable", s.unit}} {
		if err := systemctl(ctx, args...); err != nil {
			return err
		}
	}
	_ = systemctl(ctx, "reset-failed", s.unit) // succeeds only if the unit had failed
	return nil
}
