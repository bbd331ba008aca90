package node

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// ReapCommand is the hidden subcommand that kills the child processes of a node
// that was killed.
const ReapCommand = "reap-children"

func newReapCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     ReapCommand,
		Hidden:  true,
		Short:   "Kill a node's child processes when the node is killed (internal)",
		Example: `  mcpraft ` + ReapCommand + ` < PIPE`,
		RunE: func(*cobra.Command, []string) error {
			process.Reap(a.Stdin)
			return nil
		},
	}
}

// reaper returns the command line for ReapCommand, or nil if this binary cannot be located.
func reaper(log *slog.Logger) []string {
	self, err := os.Executable()
	if err != nil {
		log.Warn("cannot start the process reaper: descendants of child processes will keep running if this node is killed", "error", err)
		return nil
	}
	return []string{self, ReapCommand}
}

// A commandSet holds the stdio commands from the configuration and from the command file, which it
// reloads on change. It is not safe for concurrent use.
type commandSet struct {
	loaded    *config.Loaded
	file      string            // "" if not configured
	pass      []string          // variables that every command inherits
	protected confine.Protected // paths that the configuration does not name
	log       *slog.Logger

	read     time.Time // modification time of the file when it was read; zero if there is no file
	size     int64
	fromFile map[string]config.Command
	all      map[string]process.Command
}

func newCommandSet(a *cli.App, loaded *config.Loaded, log *slog.Logger) *commandSet {
	b := &commandSet{loaded: loaded, file: loaded.Config.Upstreams.CommandFile, pass: devnode.PassedVariables(), protected: protectedPaths(a), log: log}
	b.load(nil)
	return b
}

// packageEnvironment is the environment file of the packaged service, which can hold secrets.
const packageEnvironment = "/etc/default/mcpraft"

// protectedPaths returns this binary, and the places outside the configuration where tokens of the
// cluster are commonly stored. A place that does not exist is omitted, because protecting it would
// keep programs from creating files next to it.
func protectedPaths(a *cli.App) (p confine.Protected) {
	contexts, _ := a.ConfigDir()
	devState, _ := a.StateDir()
	for _, path := range []string{contexts, devState, packageEnvironment, a.Getenv("MCPRAFT_TOKEN_FILE"), a.Getenv("CREDENTIALS_DIRECTORY")} {
		if _, err := os.Stat(path); err == nil {
			p.Secret = append(p.Secret, path)
		}
	}
	if self, err := os.Executable(); err == nil {
		p.ReadOnly = []string{self}
	}
	return p
}

func (b *commandSet) load(fromFile map[string]config.Command) {
	b.fromFile, b.all = fromFile, b.loaded.Processes(fromFile, b.protected)
	node := &b.loaded.Config
	// Roots name directories on the client's machine. Any other node can have a proxy on loopback.
	personal := node.Node.Laptop || os.Getenv(devnode.NodeVariable) != ""
	sameMachine := personal && node.Listen.LocalClients()
	for name, c := range b.all {
		c.Pass, c.PassRoots = slices.Concat(b.pass, c.Pass), c.PassRoots || sameMachine
		c.Sandbox.Optional = c.Sandbox.Optional || personal && c.Sandbox.Untrusted // their user can run any program
		c.Sandbox.Exempt = personal
		c.SharedDisk = personal
		if node.Node.Laptop {
			c.Pass = append(c.Pass, "HOME")
		}
		b.all[name] = c
	}
}

// current returns the current commands. The configuration overrides the file for commands of the
// same name. An invalid file leaves the commands unchanged.
func (b *commandSet) current() map[string]process.Command {
	if b.file == "" {
		return b.all
	}
	info, err := os.Stat(b.file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if !b.read.IsZero() {
			b.read, b.size = time.Time{}, 0
			b.load(nil)
		}
		return b.all
	case err != nil:
		b.logError(err)
		return b.all
	case info.ModTime().Equal(b.read) && info.Size() == b.size:
		return b.all
	}
	b.read, b.size = info.ModTime(), info.Size()
	more, err := config.ReadCommands(b.file)
	if err != nil {
		b.logError(err)
		return b.all
	}
	b.load(more)
	return b.all
}

func (b *commandSet) logError(err error) {
	b.log.Error("cannot load the command file; ignoring it", "file", b.file, "error", err)
}
