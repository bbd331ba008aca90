package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// UnsetVariableHint is the hint for an unexpectedly empty value.
const UnsetVariableHint = "check for an unset shell variable"

// EmptyRemedy is the annotation of a flag that states what to do instead of giving it an empty value.
const EmptyRemedy = "empty_remedy"

// An App holds the I/O streams, environment and global flags that all commands use. One App runs
// one command line.
type App struct {
	// Abort reports an error and ends the process, for work that cannot be interrupted. It is nil if
	// the command shares its process.
	Abort func(error)

	// Log is set by a command that writes a log to Stderr, so that later messages have the same format.
	Log *slog.Logger

	Stdin   io.Reader
	Stdout  io.Writer // only the command's result
	Stderr  io.Writer // everything else
	Getenv  func(string) string
	Environ func() []string // all variables as "NAME=value", for the configuration
	Flags   GlobalFlags
	MidLine bool              // standard output does not end in a newline
	Issuers map[string]string // issuer URLs by name; see askRules

	// Dial and Listen replace TCP in tests. Dial applies to the admin API and the MCP sessions of
	// App.Target, and Listen to the ports of a node and of a login. Nil means TCP.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Listen func(addr string) (net.Listener, error)

	Installed string // the path at which a node on this machine has its configuration; see InstalledConfig

	names    nameCache
	fromInit initEvidence
}

// OpenPort listens on a TCP address.
func (a *App) OpenPort(addr string) (net.Listener, error) {
	if a.Listen != nil {
		return a.Listen(addr)
	}
	return net.Listen("tcp", addr)
}

// GlobalFlags holds the global flags. An empty string means unset, in which case the environment,
// the context and the default apply, in that order.
type GlobalFlags struct {
	Addr    string        // admin API of any node: host:port or URL
	Token   string        // bearer token for Addr
	Context string        // name of a saved context
	Output  Format        // output format
	layout  layout        // table layout for lists
	NoColor bool          // plain text even on a terminal
	Timeout time.Duration // per request, and per command other than a server
}

// UsageError converts err to an Invalid fault whose hint points to the help of cmd. It returns nil
// and fault.Error values unchanged.
func UsageError(cmd *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*fault.Error](err); ok {
		return err
	}
	return fault.New(fault.Invalid, "%s: %s", cmd.CommandPath(), err.Error()).
		WithHint("for flags and examples, run: %s --help", cmd.CommandPath())
}

// An ExitCode is an error that makes the process exit with that code and no message. Commands
// return it when their output already describes the problem.
type ExitCode int

// ExitDegraded means that the command completed and found a problem, as doctor and status can.
const ExitDegraded ExitCode = 8

func (c ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }
