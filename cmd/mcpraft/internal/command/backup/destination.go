package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/operations/archive"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// destinationFlags select a backup destination through a node configuration, for commands that work
// without a running node.
type destinationFlags struct {
	nodeconf.ConfigFlags
	cluster string    // cluster ID
	kit     *seal.Kit // recovery kit that can also decrypt backups; may be nil

	pitr config.PITR // from the configuration; set by history
}

func (f *destinationFlags) add(cmd *cobra.Command) {
	f.ConfigFlags.Add(cmd)
	cmd.Flags().StringVar(&f.cluster, "cluster-id", "", "`ID` of the cluster; empty: find the cluster by cluster.name in the configuration")
}

// history reads the cluster's backup history from the destination. looks is true for read-only
// commands.
func (f *destinationFlags) history(ctx context.Context, a *cli.App, looks bool) (*recovery.History, error) {
	loaded, err := f.Load(a)
	if err != nil {
		return nil, err
	}
	c := loaded.Config
	f.pitr = c.PITR
	if c.Backup.Destination.Type == "none" {
		return nil, fault.New(fault.Invalid, "no backup destination is configured").
			WithStep(fault.StepConfigure).
			WithHint("pass a node's configuration with --config, or set backup.destination with --set")
	}
	var b snapshot.Backups
	if b.Policy.Ring, err = f.keys(&c, looks); err != nil {
		return nil, fmt.Errorf("backup.encryption: %w", err)
	}
	if b.Store, err = nodeconf.OpenDestination(&c.Backup.Destination); err != nil {
		return nil, fmt.Errorf("backup.destination: %w", err)
	}
	var h *recovery.History
	switch {
	case f.cluster != "":
		if b.Cluster, err = record.ParseID(f.cluster); err != nil {
			return nil, fault.New(fault.Invalid, "--cluster-id: %v", err)
		}
		h, err = recovery.ReadHistory(ctx, b)
	case looks:
		h, err = findHistory(ctx, b, c.Cluster.Name, a.Note)
	default:
		h, err = findHistory(ctx, b, c.Cluster.Name, nil)
	}
	if fault.Of(err) == fault.NotFound || err == nil && len(h.List) == 0 {
		err = cmp.Or(b.CheckHidden(ctx), err)
	}
	return h, err
}

// keys returns all keys that might decrypt backups. An unreadable key is an error only if backups
// are encrypted with it, no recovery kit was given, and looks is false.
func (f *destinationFlags) keys(c *config.Config, looks bool) (seal.Ring, error) {
	ring, err := seal.LoadRing(c.Backup.Encryption.KeyFiles...)
	roots, unread := c.RootKeys()
	if len(c.Backup.Encryption.KeyFiles) == 0 && c.Backup.Encryption.Cipher != seal.None.String() {
		err = unread
	}
	if f.kit != nil || looks {
		err = nil
	}
	return ring.Opening(roots.Ring()).OpeningKit(f.kit), err
}

// withDecryptableBackupHint extends a missing-key error with a hint that names the latest backup in
// h that the available keys can decrypt.
func withDecryptableBackupHint(h *recovery.History, refusal error) error {
	e := fault.As(refusal)
	for _, b := range slices.Backward(h.List) {
		if b.Good() && h.HasKey(b.Manifest) == nil {
			return fault.New(e.Kind, "%v", refusal).WithHint("%s; without either, the latest backup that can be decrypted is from %s: mcpraft snapshot restore --backup %s", e.Hint, logTime(b.State.Date()), b.ID)
		}
	}
	return fault.New(e.Kind, "%v", refusal).WithHint("%s; without either, no backup in the destination can be decrypted", e.Hint)
}

// queryHelp is appended to the help of commands that use queryNodeOrDestination.
const queryHelp = `
With --config, it reads the configured destination directly instead of contacting a node.`

// queryNodeOrDestination queries a node with ask or, if a configuration was given, applies read to
// the configured destination.
func queryNodeOrDestination[T any](a *cli.App, cmd *cobra.Command, f *destinationFlags, ask func(context.Context, *adminapi.Client) (T, error), read func(context.Context, *recovery.History) (T, error)) (found T, err error) {
	if !f.Given() {
		err = a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
			found, err = ask(ctx, c)
			return err
		})
		return found, err
	}
	h, err := f.history(cmd.Context(), a, true)
	if err != nil {
		return found, err
	}
	return read(cmd.Context(), h)
}

// survey summarizes h as a node would.
func (f *destinationFlags) survey(h *recovery.History) *archive.Survey {
	return archive.SurveyOf(h, f.pitr.Retention.Std())
}

// findHistory returns the history of the named cluster. Multiple matches are an error unless look
// is set, in which case it picks the most likely match and reports that through look.
func findHistory(ctx context.Context, b snapshot.Backups, name string, look func(format string, args ...any)) (*recovery.History, error) {
	found, others, err := recovery.Find(ctx, b, name)
	if err != nil {
		return nil, err
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1 && look != nil:
		look("%s contains %d clusters named %s; showing the first (select another with --cluster-id ID): %s", b.Store, len(found), name, describeClusters(found))
		return found[0], nil
	case len(found) > 1:
		return nil, fault.New(fault.Conflict, "%s contains %d clusters named %s: %s", b.Store, len(found), name, describeClusters(found)).
			WithHint("choose one with --cluster-id, as in --cluster-id %s", found[0].Cluster)
	case len(others) > 0:
		var names []string
		for _, h := range others {
			names = append(names, h.Name())
		}
		return nil, fault.New(fault.NotFound, "%s contains no backups of cluster %s, only of %s: %s", b.Store, name, strings.Join(names, ", "), describeClusters(others)).
			WithStep(fault.StepConfigure).
			WithHint("set cluster.name, or select a cluster with --cluster-id")
	}
	return nil, fault.New(fault.NotFound, "%s contains no backups of any cluster", b.Store).
		WithStep(fault.StepConfigure).
		WithHint("check that backup.destination is the destination that the nodes used, and that it is mounted")
}

func describeClusters(list []*recovery.History) string {
	var texts []string
	for _, h := range list {
		texts = append(texts, h.Brief())
	}
	return strings.Join(texts, "; ")
}
