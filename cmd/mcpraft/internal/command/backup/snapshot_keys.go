package backup

import (
	"cmp"
	"errors"
	"os"
	"slices"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/snapshot"
)

// ringForFile returns keys that include a key of the snapshot file at path. If given has none, it
// adds the backup keys and the root keys of a node's configuration.
func ringForFile(a *cli.App, path string, given seal.Ring, from *nodeconf.ConfigFlags) (seal.Ring, error) {
	f, err := snapshot.OpenFile(path)
	if err != nil {
		return seal.Ring{}, err
	}
	needed := f.Sealed.Keys
	if err := f.Close(); err != nil {
		return seal.Ring{}, err
	}
	if len(needed) == 0 || slices.ContainsFunc(needed, given.Has) {
		return given, nil
	}
	configured, unread := configuredKeys(a, from)
	if slices.ContainsFunc(needed, configured.Has) {
		return given.Opening(configured), nil
	}
	reason := "it needs " + anyOf(needed)
	if unread != nil {
		reason += "; " + unread.Error()
	}
	return seal.Ring{}, fault.New(fault.Forbidden, "cannot decrypt %s with the available keys: %s", path, reason).
		WithHint("pass a node's configuration with --config, a key file with --key-file, or the recovery kit with --kit; " +
			"without a key, mcpraft snapshot verify --level files verifies the checksums")
}

// configuredKeys returns the keys of the configuration that from selects, or else of this machine's
// node. It returns the readable keys also with an error.
func configuredKeys(a *cli.App, from *nodeconf.ConfigFlags) (seal.Ring, error) {
	if !from.Given() {
		if _, err := os.Stat(a.Installed); err == nil {
			from = &nodeconf.ConfigFlags{Files: []string{a.Installed}}
		}
	}
	loaded, err := from.Load(a)
	if err != nil && !from.Given() {
		return seal.Ring{}, nil //nolint:nilerr // the environment is no complete configuration
	}
	if err != nil {
		return seal.Ring{}, err
	}
	ring, backupErr := seal.LoadRing(loaded.Config.Backup.Encryption.KeyFiles...)
	roots, rootErr := readableRoots(loaded.Config)
	return ring.Opening(roots), cmp.Or(backupErr, rootErr)
}

// readableRoots reads each root key separately, because any one of them opens a snapshot.
func readableRoots(c config.Config) (seal.Ring, error) {
	c.Keys.RecoveryFile = ""
	if len(c.Keys.Root) == 0 {
		roots, err := c.RootKeys()
		return roots.Ring(), err
	}
	var ring seal.Ring
	var unread error
	for name, root := range c.Keys.Root {
		single := c
		single.Keys.Root = map[string]config.RootKey{name: root}
		roots, err := single.RootKeys()
		ring = ring.Opening(roots.Ring())
		unread = errors.Join(unread, err)
	}
	return ring, unread
}
