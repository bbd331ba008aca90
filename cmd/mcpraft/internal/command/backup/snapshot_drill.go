package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// A snapshotDrill holds the flags of snapshot verify that select keys, or apply to level drill.
type snapshotDrill struct {
	scratch string
	config  nodeconf.ConfigFlags
	kit     nodeconf.KitFlags
}

func (d *snapshotDrill) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&d.scratch, "scratch", "", "scratch `DIRECTORY` for the drill (default: the system temporary directory)")
	d.config.Add(cmd)
	d.kit.Add(cmd, "`FILE` with the secret half of a recovery kit, to decrypt the snapshot and its sealed values")
}

// ringFor adds to given the keys that the flags provide for the file at path.
func (d *snapshotDrill) ringFor(a *cli.App, path string, given seal.Ring) (seal.Ring, error) {
	kit, err := d.kit.Open(a)
	if err != nil {
		return seal.Ring{}, err
	}
	return ringForFile(a, path, given.OpeningKit(kit), &d.config)
}

// run restores v.File into a scratch directory, opens its sealed values and completes v.
func (d *snapshotDrill) run(ctx context.Context, a *cli.App, ring seal.Ring, v *Verification) (err error) {
	if v.Index, _, err = verifyFile(a, v.File, snapshot.LevelFiles, ring); err != nil {
		return err
	}
	roots, err := d.rootKeys(a)
	if err != nil {
		return err
	}
	roots = roots.Opening(ring)
	var sealed error
	err = inScratch(d.scratch, func(fs vfs.FS, dir string) (err error) {
		v.Bytes, err = copyOf(a, v.File, ring, "restored", func(c recovery.Copy) error {
			c.FS = fs
			c.Inspect = func(view *fsm.View) error {
				needed := c.State.RootKeys()
				if len(needed) > 0 && !d.config.Given() && d.kit.File == "" && !slices.ContainsFunc(needed, roots.Has) {
					a.Note("sealed values were not checked: they need root %s; add --config or --kit", anyOf(needed))
					return nil
				}
				v.SealedValues = new(int)
				*v.SealedValues, sealed = keyring.OpenSealed(roots, view)
				return nil
			}
			return recovery.Drill(ctx, c, dir)
		})
		return err
	})
	if err != nil {
		return err
	}
	return sealed
}

// rootKeys returns the keys that --config names.
func (d *snapshotDrill) rootKeys(a *cli.App) (seal.Ring, error) {
	if !d.config.Given() {
		return seal.Ring{}, nil
	}
	loaded, err := d.config.Load(a)
	if err != nil {
		return seal.Ring{}, err
	}
	keys := RestoredKeys{Config: &loaded.Config}
	err = keys.read(seal.KeyID{}, nil)
	return keys.ring, err
}

// inScratch calls work with an unused path below parent, and removes what work leaves there. An
// empty parent means the directory for temporary files. fs encrypts with a key that is never stored.
func inScratch(parent string, work func(fs vfs.FS, dir string) error) (err error) {
	keys, err := atrest.New(vfs.Default, atrest.Settings{})
	if err != nil {
		return err
	}
	scratch, err := os.MkdirTemp(parent, "mcpraft-drill-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	return work(keys.FS(), filepath.Join(scratch, "state"))
}
