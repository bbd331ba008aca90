package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// Options configures the destination, encryption and retention of backups.
type Options struct {
	Store     blob.Store // nil if no destination is configured; methods then return an error
	Policy    seal.Policy
	Retention snapshot.Retention
	PITR      PITR
	Schedule  Schedule
	Limits    Limits

	// RootKeys is the content of the key file that this node generated, which exists nowhere else.
	// Encrypted backups include it. It is nil if the operator manages the cluster's key file.
	RootKeys []byte
}

// Config configures Backups.
type Config struct {
	Options
	Actor   record.Principal // this node
	Node    string
	Process record.ID
	Creator string // human-readable node name and version
	Scratch string // local directory in which restore drills run
	Homes   Homes  // nil if backups exclude the homes of stdio servers
}

// Homes stores the homes of stdio servers next to the backups; *homearchive.Archiver implements the interface.
type Homes interface {
	// ArchiveAll archives the homes that have changed, and records the archives in the state. A home or a node that
	// fails is no error. progress can be nil.
	ArchiveAll(ctx context.Context, progress func(adminapi.HomePass)) (adminapi.HomePass, error)
	// Status reports what the homes would lose now. It returns nil if no stdio server has files.
	Status(ctx context.Context) (*adminapi.HomeBackups, error)
	// Open returns the stream of f.Archive.
	Open(ctx context.Context, f record.Files) (io.ReadCloser, error)
}

// A Replica is the part of a raftnode.Node that backups use.
type Replica interface {
	raftnode.Replica
	RetentionTime() time.Time
}

// Keys are the root keys of this node; *keyring.KeyRing implements the interface.
type Keys interface {
	// Openers returns the IDs of the root keys.
	Openers() []seal.KeyID
	// OpenSealed opens the key ring in view and every value that is sealed under it.
	OpenSealed(view *fsm.View) (opened int, err error)
	// RingOf opens the key ring in view.
	RingOf(view *fsm.View) (seal.Ring, error)
	// TestRing returns an error unless the root keys decrypt the key ring in view without cached secrets.
	TestRing(ctx context.Context, view *fsm.View) error
}

// Backups takes, verifies and deletes the cluster's backups. It is safe for concurrent use. Only
// one backup or prune runs at a time across the cluster, and a second returns Conflict.
type Backups struct {
	replica  Replica
	keys     Keys
	c        Config
	working  atomic.Bool           // this process is running a backup or prune
	reloaded atomic.Pointer[Rules] // overrides c; see current

	successions sync.Map // the results of isSuccessor; at most one for each recovery and timeline

	// queryWorking queries another node's working flag. NewArchiver sets it. If it is nil, no node
	// is queried.
	queryWorking func(ctx context.Context, node string) (working bool, err error)
	// checkRules returns an error if another node has different retention rules. NewArchiver sets
	// it.
	checkRules func(ctx context.Context) error
}

// New returns a Backups for c.
func New(replica Replica, keys Keys, c Config) *Backups {
	return &Backups{replica: replica, keys: keys, c: c}
}

// A Progress is called with the number of bytes processed so far. It may be nil.
type Progress = func(bytes int64)

// Run takes a backup that includes every write acknowledged before the call.
func (b *Backups) Run(ctx context.Context, reason string, progress Progress) (snapshot.Manifest, error) {
	taken, err := b.Take(ctx, reason, progress, nil)
	return taken.Manifest, err
}

// A Taken describes a new backup.
type Taken struct {
	Manifest snapshot.Manifest
	Homes    adminapi.HomePass
}

// Take is like Run, and also reports on the homes. homesProgress can be nil.
func (b *Backups) Take(ctx context.Context, reason string, progress Progress, homesProgress func(adminapi.HomePass)) (Taken, error) {
	var taken Taken
	err := b.withClaim(ctx, func(backups snapshot.Backups) (err error) {
		if b.c.Homes != nil {
			taken.Homes, err = b.c.Homes.ArchiveAll(ctx, homesProgress)
			if err != nil {
				return err
			}
		}
		taken.Manifest, err = b.saveState(ctx, backups, reason, progress)
		return err
	})
	return taken, err
}

// saveState stores and records a backup of the state.
func (b *Backups) saveState(ctx context.Context, backups snapshot.Backups, reason string, progress Progress) (snapshot.Manifest, error) {
	view, _, err := b.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return snapshot.Manifest{}, err
	}
	stream := fsm.SnapshotOf(view)
	defer stream.Close()
	state, err := recovery.StateOf(view)
	if err != nil {
		return snapshot.Manifest{}, err
	}
	origin := snapshot.Origin{Creator: b.c.Creator, Reason: reason, RootKeys: b.c.RootKeys}
	origin.Homes = homeObjects(backups).NamedBy(view)
	m, err := backups.Save(ctx, state, counting{stream, progress}, origin)
	if err != nil {
		return m, err
	}
	return m, b.recordBackup(ctx, m)
}

// recordBackup records a backup in the replicated state, so that every node knows the age of the
// latest backup.
func (b *Backups) recordBackup(ctx context.Context, m snapshot.Manifest) error {
	err := b.propose(ctx, 0, &fsm.NoteBackup{
		Timeline: m.State.Timeline,
		Backup:   record.Backup{ID: m.ID, Index: m.State.Index, LogTime: m.State.LogTime},
	})
	if err != nil {
		return fmt.Errorf("backup %s is stored, but could not be recorded in the cluster: %w", m.ID, err)
	}
	return nil
}

// counting wraps a stream and reports its progress.
type counting struct {
	stream     io.WriterTo
	onProgress Progress
}

func (c counting) WriteTo(w io.Writer) (int64, error) {
	return c.stream.WriteTo(&countingWriter{w: w, onProgress: c.onProgress})
}

type countingWriter struct {
	w          io.Writer
	onProgress Progress
	n          int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	if c.n += int64(n); c.onProgress != nil {
		c.onProgress(c.n)
	}
	return n, err
}

// List returns all backups, oldest first.
func (b *Backups) List(ctx context.Context) ([]snapshot.Backup, error) {
	backups, err := b.backups(ctx)
	if err != nil {
		return nil, err
	}
	return backups.List(ctx)
}

// Show returns the backup with the given ID.
func (b *Backups) Show(ctx context.Context, id string) (snapshot.Backup, error) {
	backups, err := b.backups(ctx)
	if err != nil {
		return snapshot.Backup{}, err
	}
	return backups.Show(ctx, id)
}

// Verify verifies a backup and stores the result next to it. If the backup passes, Verify also
// records that in the replicated state. A drill additionally recovers the backup's point from the
// previous backup and the archived log, if the log covers that range.
//
// Corruption is an Integrity error that names the object. If such an error accompanies a passed
// check, the backup's state is intact and the damage is in the archive of a home, the archived log, a
// hold or the previous check result. A drill that cannot open a sealed value also fails. The backup
// then counts as verified at level decode, because the rest of it can still be restored.
func (b *Backups) Verify(ctx context.Context, id string, level snapshot.Level, told Progress) (*snapshot.Check, error) {
	found, err := b.verifySince(ctx, id, "", level, told)
	if found.homeDamage == nil {
		return found.check, err
	}
	if err == nil {
		return found.check, found.homeDamage
	}
	return found.check, fault.New(fault.Integrity, "%v; %v", found.homeDamage, err).WithHint("%s", fault.As(err).Hint)
}

// A verdict is the result of a backup's verification.
type verdict struct {
	check      *snapshot.Check // nil if the verification was inconclusive
	homeDamage error
}

// verifySince is like Verify, but its error omits damage to the archives of homes. It does not read the archives that
// the backup previous has too, unless previous is empty.
func (b *Backups) verifySince(ctx context.Context, id, previous string, level snapshot.Level, told Progress) (verdict, error) {
	backup, err := b.Show(ctx, id)
	if err != nil {
		return verdict{}, err
	}
	if backup.Damage != nil {
		return verdict{}, backup.Damage
	}
	backups, err := b.backups(ctx)
	if err != nil {
		return verdict{}, err
	}
	var sealed, locked error
	check, err := b.verify(ctx, backups, backup.Manifest, level, told, func(view *fsm.View) error {
		sealed = b.openSealed(id, view)
		locked = b.keys.TestRing(ctx, view)
		return nil
	})
	if check == nil {
		return verdict{}, err
	}
	if err == nil && level == snapshot.LevelDrill {
		if err := backups.TestKeys(ctx, backup.Manifest); err != nil {
			return verdict{}, err
		}
		if locked != nil {
			return verdict{}, fault.New(fault.Of(locked), "backup %s: %v: %w", id, locked, errLockedRing).
				WithHint("run mcpraft keys test; when it passes, run mcpraft backup run")
		}
	}
	if sealed != nil {
		level = snapshot.LevelDecode
	}
	check.Level = level

	homes := homesCheck{cluster: b, backups: backups, manifest: backup.Manifest, level: level, onProgress: told}
	if err == nil {
		if err := homes.run(ctx, previous); err != nil {
			return verdict{}, err
		}
	}
	check.Homes = homes.intact
	check.DiscardedHomes = homes.discarded

	var history error
	if err == nil && level == snapshot.LevelDrill {
		var took time.Duration
		took, history = b.testRecovery(ctx, backups, backup.Manifest)
		if took > 0 && history == nil {
			check.TookMS = took.Milliseconds() // report the recovery time, not the time to read the backup
		}
		if history != nil && !errors.Is(history, errHistory) && !errors.Is(history, errAmbiguous) {
			return verdict{homeDamage: homes.damage()}, history
		}
	}
	err = errors.Join(err, backups.Note(ctx, id, *check))
	if err == nil {
		err = b.recordVerified(ctx, backup.Manifest, check)
	}
	return verdict{check, homes.damage()}, cmp.Or(err, sealed, history, backup.Beside.Err())
}

// openSealed opens the sealed values in the restored state of a backup.
func (b *Backups) openSealed(id string, view *fsm.View) error {
	if _, err := b.keys.OpenSealed(view); err != nil {
		return fault.New(fault.Of(err), "backup %s: %v", id, err).WithHint("%s", fault.As(err).Hint)
	}
	return nil
}

// verify checks a backup at the given level. At the drill level it also restores the data that it
// reads.
func (b *Backups) verify(ctx context.Context, backups snapshot.Backups, m snapshot.Manifest, level snapshot.Level, told Progress, inspect func(*fsm.View) error) (*snapshot.Check, error) {
	if level == snapshot.LevelFiles {
		return backups.Verify(ctx, m, level, nil)
	}
	return backups.Verify(ctx, m, snapshot.LevelDecode, func(r io.Reader) error {
		r = io.TeeReader(r, &countingWriter{w: io.Discard, onProgress: told})
		if level == snapshot.LevelDecode {
			_, err := io.Copy(io.Discard, r)
			return err
		}
		return b.drill(ctx, recovery.Copy{State: m.State, Stream: r, Inspect: inspect})
	})
}

func (b *Backups) drill(ctx context.Context, c recovery.Copy) error {
	return b.inScratch(func(fs vfs.FS, dir string) error {
		c.FS = fs
		return recovery.Drill(ctx, c, dir)
	})
}

// Hold protects a backup from pruning until Release is called.
func (b *Backups) Hold(ctx context.Context, id string, h snapshot.Hold) error {
	backups, err := b.backups(ctx)
	if err != nil {
		return err
	}
	return backups.Hold(ctx, id, h)
}

// Release removes a backup's hold.
func (b *Backups) Release(ctx context.Context, id string) error {
	backups, err := b.backups(ctx)
	if err != nil {
		return err
	}
	return backups.Release(ctx, id)
}

// Probe tests every operation that the destination must support. See blob.Probe.
func (b *Backups) Probe(ctx context.Context) ([]blob.Step, error) {
	backups, err := b.backups(ctx)
	if err != nil {
		return nil, err
	}
	return blob.Probe(ctx, backups.Store)
}

func (b *Backups) configured() error {
	if b.c.Store == nil {
		return fault.New(fault.Precondition, "node %s has no backup destination", b.c.Node).
			WithStep(fault.StepConfigure).
			WithHint("set backup.destination in the node's configuration, and restart the node")
	}
	return nil
}

// backups returns the backup store for this node's cluster.
func (b *Backups) backups(ctx context.Context) (snapshot.Backups, error) {
	if err := b.configured(); err != nil {
		return snapshot.Backups{}, err
	}
	at, err := b.position(ctx)
	return snapshot.Backups{Store: b.c.Store, Cluster: at.cluster, Policy: b.c.Policy}, err
}
