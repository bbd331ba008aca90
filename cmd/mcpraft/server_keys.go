package main

import (
	"log/slog"
	"path/filepath"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/atrest"
	"github.com/mcpraft/mcpraft/internal/rootkey"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/server/custody"
)

// rootKeys are those that c names. Without any the node is alone on loopback, as the configuration made
// sure of, and has a file of its own.
func rootKeys(c *config.Config, log *slog.Logger) (rootkey.Set, error) {
	set, err := c.RootKeys()
	if err != nil || c.NamesRootKeys() {
		return set, err
	}
	file, err := makeOwnKeys(c, log)
	if err != nil {
		return set, err
	}
	own, err := rootkey.File(ownKeyFile, file)
	set.Entries = []rootkey.Entry{own}
	return set, err
}

// ringKeys are what opens the key ring of the cluster: at the start, and when key files are read again.
func ringKeys(c *config.Config, roots rootkey.Set) (root seal.Ring, reread func() (seal.Ring, error), err error) {
	grants, err := recoveredGrants(c.Node.DataDir, roots.Ring())
	return roots.Ring().Granted(grants), func() (seal.Ring, error) {
		now, err := roots.Reread()
		return now.Ring().Granted(grants), err
	}, err
}

func custodyOptions(c *config.Config, roots rootkey.Set, log *slog.Logger) custody.Options {
	o := custody.Options{
		Roots: roots, KitRequired: c.Keys.Backup, Recovered: filepath.Join(c.Node.DataDir, recoveredFile),
		PlainBackups: c.Backup.Destination.Type != "none" && c.Backup.Encryption.Cipher == seal.None.String(),
	}
	if ring, err := seal.LoadRing(c.Backup.Encryption.KeyFiles...); err == nil { // else there is no destination, or no start
		o.BackupKeys = ring.Openers()
	}
	if o.PlainBackups && c.Encryption.Mode == string(atrest.Encrypt) {
		log.Warn("the disk is encrypted and its backups are not: set backup.encryption.cipher to aes_gcm")
	}
	return o
}
