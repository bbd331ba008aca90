package bundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/raftnode"
)

// check returns the staged configuration if the node can start with it and loses no data.
func (m *machine) check(ctx context.Context, files Files, progress io.Writer) (*config.Loaded, error) {
	if err := m.validate(ctx, files, progress); err != nil {
		return nil, err
	}
	staged, err := m.load(stagingDir, Config)
	if err != nil {
		return nil, err
	}
	if err := m.checkDataDir(&staged.Config); err != nil {
		return nil, err
	}
	if err := m.checkKeys(files); err != nil {
		return nil, err
	}
	return staged, m.checkTrust(ctx, staged.Config.Node.DataDir)
}

func (m *machine) load(path ...string) (*config.Loaded, error) {
	return config.Load(config.Layers{Files: []string{m.path(path...)}, Environ: m.environ})
}

// validate runs config validate as the service's user, on a copy of the configuration that refers to
// the staged files.
func (m *machine) validate(ctx context.Context, files Files, progress io.Writer) error {
	const copyName = "staged.yaml"
	text := reference.ReplaceAllStringFunc(string(files[Config]), func(path string) string {
		if name := strings.TrimPrefix(path, Dir+"/"); files[name] != nil {
			return m.path(stagingDir, name)
		}
		return path
	})
	if err := m.stageFile(copyName, []byte(text)); err != nil {
		return err
	}
	output := cli.TailBuffer{Limit: maxOutputBytes}
	if err := m.run(ctx, true, &output, program, "config", "validate", m.path(stagingDir, copyName)); err != nil {
		fmt.Fprint(progress, strings.NewReplacer(m.path(stagingDir, copyName), Config, m.path(stagingDir), Dir).Replace(output.String()))
		return fault.New(fault.Invalid, "cannot install the bundle: validation as user %s failed (%v); nothing was changed", serviceUser, err).
			WithHint("correct the named file or shared.yaml, and run mcpraft init again")
	}
	return nil
}

func (m *machine) checkDataDir(c *config.Config) error {
	dir := c.Node.DataDir
	node, cluster, err := raftnode.Owner(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if old, err := m.load(Config); err == nil && raftnode.InCluster(old.Config.Node.DataDir) {
			return fault.New(fault.Conflict, "cannot install the bundle: node.data_dir is %s, but this machine's data is in %s", dir, old.Config.Node.DataDir).
				WithHint("correct shared.yaml, or stop the node and move the directory first")
		}
		return nil
	case err == nil && (node != c.Node.Name || cluster != c.Cluster.Name):
		return fault.New(fault.Conflict, "cannot install the bundle of %s in cluster %s: %s belongs to %s in cluster %s", c.Node.Name, c.Cluster.Name, dir, node, cluster).
			WithHint("use this machine's bundle; to discard its node instead, run: systemctl stop mcpraft && mcpraft offline move-aside --data-dir %s", shell.Quote(dir))
	}
	return err
}

// checkKeys prevents the loss of a key that a disk or a backup may need. It also detects the bundle of
// another cluster with the same name.
func (m *machine) checkKeys(files Files) error {
	if _, err := os.Stat(m.path(Keys)); errors.Is(err, fs.ErrNotExist) || files[Keys] == nil {
		return nil
	}
	next, err := seal.ParseKeys(files[Keys])
	if err != nil {
		return err
	}
	const discard = "if no disk or backup needs the installed file, move it aside"
	text, err := os.ReadFile(m.path(Keys)) // whatever its mode, which the installation repairs
	if err != nil {
		return err
	}
	installed, err := seal.ParseKeys(text)
	if err != nil {
		return fault.New(fault.Conflict, "cannot compare the bundle with %s: %v", m.path(Keys), err).WithHint(discard)
	}
	for _, key := range installed {
		if !slices.ContainsFunc(next, func(k seal.Key) bool { return k.ID() == key.ID() }) {
			return fault.New(fault.Conflict, "cannot install the bundle: it lacks key %s of %s", key.ID(), m.path(Keys)).
				WithHint("run mcpraft init with this cluster's current secrets/keys; " + discard)
		}
	}
	return nil
}
