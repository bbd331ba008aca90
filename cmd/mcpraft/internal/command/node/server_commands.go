package node

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
	"github.com/mcpraft/mcpraft/internal/process"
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
	fixed map[string]process.Command
	file  string   // "" if not configured
	pass  []string // variables that every command inherits
	log   *slog.Logger

	read time.Time // modification time of the file when it was read
	size int64
	all  map[string]process.Command
}

func newCommandSet(u *config.Upstreams, log *slog.Logger) *commandSet {
	b := &commandSet{file: u.CommandFile, pass: devnode.PassedVariables(), log: log}
	b.fixed = processesOf(u.Commands, b.pass)
	b.all = b.fixed
	return b
}

func processesOf(commands map[string]config.Command, pass []string) map[string]process.Command {
	m := make(map[string]process.Command, len(commands))
	for name, c := range commands {
		c.PassEnv = slices.Concat(pass, c.PassEnv)
		m[name] = c.Process()
	}
	return m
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
		b.all, b.read, b.size = b.fixed, time.Time{}, 0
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
	b.all = processesOf(more, b.pass)
	maps.Copy(b.all, b.fixed)
	return b.all
}

func (b *commandSet) logError(err error) {
	b.log.Error("cannot load the command file; ignoring it", "file", b.file, "error", err)
}
