// Package mcprafttest lets the suites under test run the mcpraft command in their own process. Those
// suites cannot import the command's internal packages.
//
// The package serves only this repository's tests. It is not part of the compatible Go API.
package mcprafttest

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/backup"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/node"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// App holds the streams, the environment and the network of one command.
type App = cli.App

// RecoveryReport describes the changes that a restore undoes or preserves.
type RecoveryReport = backup.RecoveryReport

// NewApp returns an App without input. The last value of a variable in env applies.
func NewApp(env []string, stdout, stderr io.Writer) *App {
	values := make(map[string]string)
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		values[name] = value
	}
	return &App{
		Stdin: strings.NewReader(""), Stdout: stdout, Stderr: stderr,
		Getenv: func(name string) string { return values[name] }, Environ: func() []string { return env },
	}
}

// Execute runs one command line and returns the exit code.
func Execute(ctx context.Context, a *App, args []string) int { return rootcmd.Execute(ctx, a, args) }

// Exit reports err as a command does, and returns the exit code.
func Exit(ctx context.Context, a *App, err error) int { return rootcmd.Exit(ctx, a, err) }

// ConfigureNode loads a node's configuration and opens its ports, as the server command does. Each
// setting is a value of --set.
func ConfigureNode(a *App, file string, settings []string) (server.Config, error) {
	c, _, err := node.Configure(a, &nodeconf.ConfigFlags{Files: []string{file}, Set: settings})
	return c, err
}

// StartSignalHandling starts the runtime's signal goroutines. Call it before a command runs in a
// synctest bubble, because those goroutines must not belong to the bubble.
func StartSignalHandling() { cli.CatchSIGPIPE()() }

// DefaultAddr returns the admin API address of a command that names no cluster.
func DefaultAddr() string { return cli.DefaultAddr }

// FindAPIToken returns the first API token in text, or an empty string.
func FindAPIToken(text string) string { return cli.APITokenPattern.FindString(text) }

// RenewToken renews a client's token as the stdio command does, and returns the expiry.
func RenewToken(ctx context.Context, admin *adminapi.Client, token string) (adminapi.Time, error) {
	return cli.RenewToken(ctx, admin, token)
}

// FreeAddrs returns n loopback addresses that are reserved until the test ends.
func FreeAddrs(t *testing.T, n int) []string {
	t.Helper()
	return clitest.FreeAddrs(t, n)
}
