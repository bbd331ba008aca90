package node

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/operations/archive"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// backupOptions opens the backup destination, without contacting it, and reads the keys.
func backupOptions(c *config.Backup, roots rootkey.Set) (o archive.Options, err error) {
	rules, err := backupRules(c)
	o.Schedule, o.Retention = rules.Schedule, rules.Retention
	o.Limits = archive.Limits{BackupAge: rules.BackupAge, KeyDays: c.Encryption.RotateDays, KeyFiles: c.Encryption.KeyFiles}
	if err != nil || c.Destination.Type == "none" {
		return o, err
	}
	if o.Policy, err = backupPolicy(c, roots); err != nil {
		return o, fmt.Errorf("backup.encryption: %w", err)
	}
	if o.Store, err = nodeconf.OpenDestination(&c.Destination); err != nil {
		return o, fmt.Errorf("backup.destination: %w", err)
	}
	return o, nil
}

func backupRules(c *config.Backup) (archive.Rules, error) {
	r := c.Retention
	schedule, err := c.Times()
	return archive.Rules{Schedule: schedule, BackupAge: c.AlertIfOlder.Std(), Retention: snapshot.Retention{
		Days: r.Days, Last: r.Last, Hourly: r.Hourly, Daily: r.Daily, Weekly: r.Weekly, Monthly: r.Monthly, MinKeep: r.MinKeep,
	}}, err
}

// bootstrapCheck returns a check that blocks bootstrapping if the destination has backups of a
// cluster with this name. Nodes that all lost their data, or whose disks are not mounted, look like
// a new cluster.
func bootstrapCheck(loaded *config.Loaded, o archive.Options) func(context.Context) error {
	if o.Store == nil {
		return nil
	}
	name := loaded.Config.Cluster.Name
	return func(ctx context.Context) error {
		found, _, err := recovery.Find(ctx, snapshot.Backups{Store: o.Store, Policy: o.Policy}, name)
		if err != nil || len(found) == 0 || found[0].Until() == 0 {
			return err
		}
		return fault.New(fault.Conflict, "this node has no data, but %s has backups of cluster %s up to %s", o.Store, name, found[0].Until().Time().UTC().Format(time.RFC3339)).
			WithHint("if its disk is not mounted, stop the node and mount it; to restore, stop one node, run `mcpraft pitr restore --latest %s` on it, and start it (the other empty nodes then join it); to bootstrap an empty cluster instead, run `mcpraft cluster init`", loaded.Flags())
	}
}

// backupPolicy returns a policy that seals for the backup key files and the recovery kit, or for
// the root keys if there are no backup key files. It opens backups with any of these keys.
func backupPolicy(c *config.Backup, roots rootkey.Set) (p seal.Policy, err error) {
	if p.Compression, err = seal.ParseCompression(c.Compression); err != nil {
		return p, err
	}
	if p.Cipher, err = seal.ParseCipher(c.Encryption.Cipher); err != nil {
		return p, err
	}
	if len(c.Encryption.KeyFiles) == 0 {
		p.Ring = roots.Ring()
		return p, p.Validate()
	}
	if p.Ring, err = seal.LoadRing(c.Encryption.KeyFiles...); err != nil {
		return p, err
	}
	if p.Ring = p.Ring.Opening(roots.Ring()); roots.Kit != nil {
		p.Ring = p.Ring.WithKit(*roots.Kit)
	}
	return p, p.Validate()
}
