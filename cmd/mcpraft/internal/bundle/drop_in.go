package bundle

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// The drop-in that allows the namespaces of packages is a link, so that it follows an upgrade of mcpraft. Its name
// sorts before the operator's drop-ins, which thus take precedence.
const (
	dropInLink   = "/etc/systemd/system/" + unit + ".d/00-mcpraft-packages.conf"
	dropInSample = "/usr/share/mcpraft/samples/mcpraft-packages.conf"
)

// Changes to the drop-in.
const (
	dropInAdded   = "added"
	dropInRemoved = "removed"
)

// hasRunner reports whether a node with the configuration c runs packages.
func hasRunner(c *config.Config) bool {
	fromFile, _ := config.ReadCommands(c.Upstreams.CommandFile) // the node also ignores a bad file
	commands := slices.Collect(maps.Values(c.Upstreams.Commands))
	commands = slices.AppendSeq(commands, maps.Values(fromFile))
	return slices.ContainsFunc(commands, func(command config.Command) bool { return len(command.Packages) > 0 })
}

// dropInChange returns the change that gives the service the drop-in exactly if c has a runner, or "" if none is
// needed. Any other file under the link's name is the operator's choice.
func (m *machine) dropInChange(c *config.Config) (string, error) {
	if !hasRunner(c) {
		target, _ := os.Readlink(m.dropIn) // on error, setup has not created it
		if target == m.dropInSample {
			return dropInRemoved, nil
		}
		return "", nil
	}
	if _, err := os.Lstat(m.dropIn); !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if _, err := os.Stat(m.dropInSample); err != nil {
		return "", fault.New(fault.Precondition, "cannot allow the namespaces that packages need: %v; nothing was changed", err).
			WithHint("reinstall the deb or rpm of this release, which has that file")
	}
	return dropInAdded, nil
}

// changeDropIn applies a result of dropInChange. A unit's restrictions change only with a restart.
func (m *machine) changeDropIn(change string) error {
	if change == "" {
		return nil
	}
	if err := cli.WritePrivate(m.path(restartMarker), nil); err != nil {
		return err
	}
	dir := filepath.Dir(m.dropIn)
	if change == dropInRemoved {
		err := os.Remove(m.dropIn)
		_ = os.Remove(dir) // fails if it has other drop-ins
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.Symlink(m.dropInSample, m.dropIn)
}
