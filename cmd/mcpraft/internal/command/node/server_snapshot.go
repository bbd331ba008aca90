package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
)

// snapshotKeys returns server.Config.SnapshotKeys. An encrypted node seals snapshots for the keys
// of its backups, even if it has no destination or does not encrypt its backups.
func snapshotKeys(c *config.Config, roots rootkey.Set) func(context.Context) (seal.Policy, error) {
	if c.Encryption.Mode != string(atrest.Encrypt) {
		return nil
	}
	backup := c.Backup
	if backup.Encryption.Cipher == seal.None.String() {
		backup.Encryption.Cipher = c.Encryption.Algorithm
	}
	return func(ctx context.Context) (seal.Policy, error) {
		if len(backup.Encryption.KeyFiles) == 0 {
			if err := checkAnyRoot(ctx, roots); err != nil {
				return seal.Policy{}, err
			}
		}
		// This reads the backup key files again, so it fails if they were lost.
		return backupPolicy(&backup, roots)
	}
}

// checkAnyRoot returns an error unless a root key works now. A running node can still seal for a
// lost key, but nobody could open the result.
func checkAnyRoot(ctx context.Context, roots rootkey.Set) error {
	for _, e := range roots.Entries {
		// A key file spares the wait for a KMS that hangs.
		if e.Root() == nil && e.Probe(ctx) == nil {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*seal.RootTimeout)
	defer cancel()
	failures := supervise.Map(roots.Entries, func(e rootkey.Entry) string {
		if err := e.Probe(ctx); err != nil {
			return e.Name + ": " + err.Error()
		}
		return ""
	})
	if slices.Contains(failures, "") {
		return nil
	}
	return fmt.Errorf("no root key works (%s)", strings.Join(failures, "; "))
}
