package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

const (
	concurrentHomeReads = 4
	maxNamedHomes       = 10 // in an error
)

// A homesCheck verifies the archives of the homes in one backup.
type homesCheck struct {
	cluster    *Backups
	backups    snapshot.Backups
	manifest   snapshot.Manifest
	level      snapshot.Level
	onProgress Progress // can be nil

	// settled has the archives that need not be read, because they have been read before or have the wrong size.
	settled    map[record.ID]bool
	listDamage error

	mu        sync.Mutex
	intact    int
	discarded int
	damaged   int
	named     []string // the first damaged homes
	bytes     int64
}

// run verifies the archives. It reads none that the backup previous, which can be empty, has too. An error means that
// the verification is inconclusive; see damage for the result.
func (c *homesCheck) run(ctx context.Context, previous string) error {
	if c.manifest.Homes() == 0 {
		return nil
	}
	c.settled = make(map[record.ID]bool)
	if previous != "" {
		err := c.settleListed(ctx, previous)
		if kind := fault.Of(err); err != nil && kind != fault.NotFound && kind != fault.Integrity {
			return err
		}
	}
	unread, err := c.checkSizes(ctx)
	if fault.Of(err) == fault.Integrity {
		c.listDamage = err
	} else if err != nil {
		return err
	}
	allSettled := unread == 0 && c.listDamage == nil
	if c.level == snapshot.LevelFiles || allSettled {
		return nil
	}

	// The keys come from the backup's state, as in a restore.
	stream, err := c.backups.Open(ctx, c.manifest)
	if err != nil {
		return err
	}
	defer stream.Close()
	inspect := func(view *fsm.View) error { return c.readAll(ctx, view) }
	err = c.cluster.drill(ctx, recovery.Copy{State: c.manifest.State, Stream: stream, Inspect: inspect})
	return cmp.Or(snapshot.ReadFailure(err), err)
}

func (c *homesCheck) settleListed(ctx context.Context, id string) error {
	backup, err := c.backups.Show(ctx, id)
	if err != nil {
		return err
	}
	for archive, err := range c.backups.Homes(ctx, backup.Manifest) {
		if err != nil {
			return err
		}
		ref, _ := homearchive.ParseRef(archive.Name) // the zero ID belongs to no archive
		c.settled[ref.ID] = true
	}
	return nil
}

// checkSizes checks that the archives exist, and returns how many remain to be read.
func (c *homesCheck) checkSizes(ctx context.Context) (unread int, err error) {
	list := c.backups.Homes(ctx, c.manifest)
	err = homeObjects(c.backups).CheckSizes(ctx, list, func(archive snapshot.HomeArchive, damage error) error {
		ref, _ := homearchive.ParseRef(archive.Name)
		switch {
		case damage != nil:
			c.settled[ref.ID] = true
			return c.failed(ctx, archive, damage)
		case c.level == snapshot.LevelFiles || c.settled[ref.ID]:
			c.intact++
		default:
			unread++
		}
		return nil
	})
	return unread, err
}

// readAll reads the archives that the backup's state names, unless they are settled.
func (c *homesCheck) readAll(ctx context.Context, view *fsm.View) error {
	ring, err := c.cluster.keys.RingOf(view)
	if err != nil {
		kind := fault.Of(err)
		if kind == fault.Integrity || kind == fault.NotFound { // these kinds would describe the backup
			kind = fault.Forbidden
		}
		hint := cmp.Or(fault.As(err).Hint, "run `mcpraft keys test`")
		return fault.New(kind, "cannot verify the homes in backup %s: %v", c.manifest.ID, err).WithHint("%s", hint)
	}
	objects := homeObjects(c.backups)
	objects.Keys = ring

	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(concurrentHomeReads)
	var stopped error
	for files, err := range view.AllFiles(0, "", "") {
		stopped = cmp.Or(err, ctx.Err())
		if stopped != nil {
			break
		}
		if !files.Archive.ID.IsZero() && !c.settled[files.Archive.ID] {
			reads.Go(func() error { return c.read(ctx, objects, &files) })
		}
	}
	return cmp.Or(reads.Wait(), stopped)
}

func (c *homesCheck) read(ctx context.Context, objects homearchive.Objects, files *record.Files) error {
	archive := objects.Entry(files)
	err := objects.Verify(ctx, files)
	if fault.Of(err) == fault.Integrity {
		return c.failed(ctx, archive, err)
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.intact++
	c.bytes += archive.Size
	if c.onProgress != nil {
		c.onProgress(c.manifest.Size + c.bytes)
	}
	c.mu.Unlock()
	return c.cluster.recordHomeArchive(ctx, archive, false)
}

// failed counts an archive that cannot be read. That is no damage if its home was discarded.
func (c *homesCheck) failed(ctx context.Context, archive snapshot.HomeArchive, damage error) error {
	ref, _ := homearchive.ParseRef(archive.Name)
	discarded, err := c.wasDiscarded(ctx, ref, archive.Copied)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if discarded {
		c.discarded++
		c.mu.Unlock()
		return nil
	}
	c.damaged++
	if len(c.named) < maxNamedHomes {
		c.named = append(c.named, fmt.Sprintf("%s (%v)", describeHome(ref.Alias, ref.Owner), damage))
	}
	c.mu.Unlock()
	return c.cluster.recordHomeArchive(ctx, archive, true)
}

// wasDiscarded reports whether the home of an archive was discarded after it was copied. A marker does not suffice while
// this cluster has the home, because another timeline can have stored that marker.
func (c *homesCheck) wasDiscarded(ctx context.Context, ref homearchive.Ref, copied record.LogTime) (bool, error) {
	markers, err := homeObjects(c.backups).Markers(ctx, ref.Alias, ref.Owner, copied)
	if err != nil || len(markers) == 0 {
		return false, err
	}
	view, _, err := c.cluster.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return false, err
	}
	defer view.Close()
	files, err := view.Files(0, ref.Alias, ref.Owner)
	if err != nil {
		return false, err
	}
	stillBound := files.Node != "" && files.Created == ref.Created
	if !stillBound {
		return true, nil
	}

	// The backup can be from a copy, which has discarded its home and an archive that only the copy needed.
	timeline := c.manifest.State.Timeline
	onlyOfCopy := timeline != view.Meta().Timeline && files.Archive.ID != ref.ID
	return onlyOfCopy && slices.ContainsFunc(markers, func(m homearchive.Marker) bool { return m.Timeline == timeline }), nil
}

// damage returns an Integrity error if an archive or their list is damaged.
func (c *homesCheck) damage() error {
	if c.damaged == 0 {
		return c.listDamage
	}
	return fault.New(fault.Integrity, "backup %s cannot restore %d of %d homes: %s", c.manifest.ID, c.damaged, c.manifest.Homes(), strings.Join(c.named, "; ")).
		WithHint("the rest of the backup is intact; to archive these homes again from their nodes, run `mcpraft backup run`")
}

func describeHome(alias, owner string) string {
	return fmt.Sprintf("home %s of upstream %s", owner, alias)
}

// recordHomeArchive records whether an archive is damaged, if it is the latest archive of its home. The next backup
// replaces a damaged archive. The object stays, because it can be the only copy of a lost node's home.
func (b *Backups) recordHomeArchive(ctx context.Context, archive snapshot.HomeArchive, damaged bool) error {
	ref, _ := homearchive.ParseRef(archive.Name)
	mode := raftnode.Any
	if damaged {
		mode = raftnode.Linearizable
	}
	view, _, err := b.replica.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return err
	}
	files, err := view.Files(0, ref.Alias, ref.Owner)
	view.Close()
	if err != nil {
		return err
	}
	if files.Archive.ID != ref.ID || files.Archive.Damaged == damaged {
		return nil
	}
	return b.propose(ctx, 0, &fsm.UpdateHomeArchives{ID: files.ID, Verified: ref.ID, Damaged: damaged})
}
