package keys

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// A recoveredNode is the result of keys recover.
type recoveredNode struct {
	DataDir   string       `json:"data_dir"`
	Node      string       `json:"node"`
	Kit       seal.KeyID   `json:"kit"`
	Encrypted bool         `json:"encrypted"` // whether the disk is encrypted
	SealedFor []seal.KeyID `json:"sealed_for"`
}

func newKeysRecoverCommand(a *cli.App) *cobra.Command {
	var from nodeconf.ConfigFlags
	var kit nodeconf.KitFlags
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Replace a stopped node's lost root keys using the recovery kit",
		Long: `Replace the root keys of a stopped node after all of them are lost. The recovery kit
decrypts the node's data keys and its copy of the key ring, which are then sealed for the
root keys in the current configuration. No data is lost or rewritten.

 1. On every node, replace the lost keys in keys.root with a new root key.
 2. Run this command on each node.
 3. Start the nodes and take a backup. Only the kit can decrypt older backups.`,
		Example: `  mcpraft keys recover --kit recovery.kit --config /etc/mcpraft/mcpraft.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if kit.File == "" {
				return cli.UsageError(cmd, errors.New("--kit is required: specify the secret half of the recovery kit"))
			}
			loaded, err := from.Load(a)
			if err != nil {
				return err
			}
			secret, err := kit.Open(a)
			if err != nil {
				return err
			}
			done, err := recoverKeys(cmd.Context(), &loaded.Config, secret)
			if err != nil {
				return err
			}
			defer a.Note("repeat this on the other nodes, start all nodes, and remove the kit from this machine")
			return a.Show(done, func(p *cli.Page) {
				p.Fields([2]string{"node", done.Node}, [2]string{"data", done.DataDir}, [2]string{"decrypted with", secret.String()}, [2]string{"sealed for", fmt.Sprint(done.SealedFor)})
			})
		},
	}
	from.Add(cmd)
	kit.Add(cmd, "`FILE` with the secret half of the recovery kit")
	return cmd
}

func recoverKeys(ctx context.Context, c *config.Config, kit *seal.Kit) (done recoveredNode, err error) {
	set, err := c.RootKeys()
	if err != nil {
		return done, err
	}
	roots := set.Ring()
	if roots.Empty() {
		return done, fault.New(fault.Invalid, "the configuration has no root key to replace the lost keys").
			WithStep(fault.StepConfigure).
			WithHint("create a key with mcpraft keys generate FILE, add it to keys.root, and pass the configuration with --config")
	}
	o, err := raftnode.OpenOffline(raftnode.OfflineConfig{Dir: c.Node.DataDir, Roots: roots.OpeningKit(kit)})
	if fault.ReasonOf(err) == fault.ReasonLocked {
		return done, fault.New(fault.Forbidden, "%v", err).WithHint("%v is not among these keys: pass the matching kit, or restore a backup", kit)
	}
	if err != nil {
		return done, err
	}
	defer func() {
		if errors.Is(err, syscall.ENOSPC) {
			err = fault.New(fault.Conflict, "cannot save the recovered keys: %w", err).
				WithHint("free up space on the volume, for example by deleting the file ballast in %s, and run the same command again", c.Node.DataDir)
		}
		err = errors.Join(err, o.Close())
	}()
	grants, err := ringGrants(o, roots.OpeningKit(kit))
	if err != nil {
		return done, err
	}
	sealed, err := roots.SealObject(nodeconf.RecoveredContext, grants)
	if err != nil {
		return done, err
	}
	if err := atrest.ReplaceFile(vfs.Default, filepath.Join(c.Node.DataDir, nodeconf.RecoveredFile), sealed); err != nil {
		return done, err
	}
	done = recoveredNode{DataDir: c.Node.DataDir, Node: o.Identity().Node, Kit: kit.Public().ID(), Encrypted: o.DataKeys() != nil, SealedFor: roots.Answering()}
	if done.Encrypted {
		err = o.DataKeys().Refresh(ctx)
	}
	return done, err
}

// ringGrants returns grants for the key rings that a stopped node may need: the one in its state
// and any in its unapplied log entries.
func ringGrants(o *raftnode.Offline, with seal.Ring) (grants []byte, err error) {
	rings, err := recovery.KeyRings(recovery.Survivor{State: o.StateDir(), FS: o.FS(), Entries: o.Entries})
	if err != nil {
		return nil, err
	}
	for _, ring := range rings { // only the latest must open; it supersedes the others
		var grant []byte
		grant, err = with.Grant(ring.Sealed)
		grants = append(grants, grant...)
	}
	if err != nil {
		return nil, fault.New(fault.Forbidden, "cannot decrypt this node's key ring: %v", err).
			WithStep(fault.StepConfigure).
			WithHint("pass the kit that was set in keys.recovery_file; without it, restore a backup with --new-keys, which discards API tokens and upstream credentials")
	}
	return grants, nil
}
