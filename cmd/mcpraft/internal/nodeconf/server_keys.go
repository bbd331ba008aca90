package nodeconf

import (
	"log/slog"
	"path/filepath"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/operations/keymanager"
)

// RootKeys returns the root keys named in c. If c names none, validation guarantees a single node
// on loopback, which uses a generated key file.
func RootKeys(c *config.Config, log *slog.Logger) (rootkey.Set, error) {
	set, err := c.RootKeys()
	if err != nil || c.NamesRootKeys() {
		return set, err
	}
	file, err := ensureKeyFile(c, log)
	if err != nil {
		return set, err
	}
	own, err := rootkey.File(OwnKeyFile, file)
	set.Entries = []rootkey.Entry{own}
	return set, err
}

// RingKeys returns the keys that open the cluster's key ring, and a function that reloads them from
// the key files.
func RingKeys(c *config.Config, roots rootkey.Set) (root seal.Ring, reread func() (seal.Ring, error), err error) {
	grants, err := recoveredGrants(c.Node.DataDir, roots.Ring())
	return roots.Ring().Granted(grants), func() (seal.Ring, error) {
		now, err := roots.Reread()
		return now.Ring().Granted(grants), err
	}, err
}

// KeyManagerOptions returns the key manager's options for the configuration c.
func KeyManagerOptions(c *config.Config, roots rootkey.Set) keymanager.Options {
	o := keymanager.Options{
		Roots: roots, KitRequired: c.Keys.Backup, Recovered: filepath.Join(c.Node.DataDir, RecoveredFile), RecoveredContext: RecoveredContext,
		PlainBackups: c.Backup.Destination.Type != "none" && c.Backup.Encryption.Cipher == seal.None.String(),
	}
	if ring, err := seal.LoadRing(c.Backup.Encryption.KeyFiles...); err == nil { // on error, there is no destination or the start fails
		o.BackupKeys = ring.Openers()
	}
	return o
}
