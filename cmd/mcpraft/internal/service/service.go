// Package service runs a program as a service of the current user, under systemd or launchd. Call
// New, and then Manager.Check.
package service

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// A Manager controls one service. Each method can be repeated after an interruption.
type Manager interface {
	// Check returns an error if the user's service manager does not respond.
	Check(ctx context.Context) error

	// File returns the path at which the caller stores the definition.
	File() string

	// Definition describes a service that runs command with the variables in env (NAME=VALUE).
	Definition(command, env []string) []byte

	// Start starts the service now and at every login. A running service continues unless restart
	// is set.
	Start(ctx context.Context, restart bool) error

	// Wake starts an installed service without waiting for it, and changes none of its settings.
	Wake(ctx context.Context) error

	// Stop stops and unregisters the service. The caller then removes File.
	Stop(ctx context.Context) error

	// LogCommand returns a command line that shows the service's log.
	LogCommand() string
}

// Laptop is the name of the service that mcpraft setup installs.
const Laptop = "mcpraft-laptop"

// New returns this system's manager for the named service. dir is a private directory of the service.
func New(name, home, dir string) Manager {
	if runtime.GOOS == "darwin" {
		return launchd{label: name, home: home, dir: dir, uid: os.Getuid()}
	}
	return systemd{unit: name + ".service", dir: dir}
}

// commandTimeout limits one command of the service manager. It covers stopping and starting a service.
const commandTimeout = 3 * time.Minute

// run runs a command. An error includes the first line of its output.
func run(ctx context.Context, command ...string) error {
	limited, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(limited, command[0], command[1:]...)
	if runtime.GOOS == "linux" && os.Getenv("XDG_RUNTIME_DIR") == "" { // systemctl needs it, and MCP clients do not pass it on
		cmd.Env = append(os.Environ(), fmt.Sprint("XDG_RUNTIME_DIR=/run/user/", os.Getuid()))
	}
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	if text, _, _ = strings.Cut(text, "\n"); text == "" {
		text = err.Error()
	}
	return fault.New(fault.Unavailable, "%s: %s", shell.Join(command...), text)
}
