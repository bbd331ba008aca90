package keymanager

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/server/operations/archive"
)

// Intervals.
const (
	probeEvery        = time.Hour
	probeFailing      = time.Minute // while a root key is failing
	firstRetry        = time.Second // initial delay before resealing is retried; doubles each time
	alarmRetry        = 8 * time.Second
	lastRetry         = 5 * time.Minute
	kitVerifyInterval = 365 * 24 * time.Hour // maximum time between verifications of the recovery kit
)

// Options holds the settings from the node's configuration.
type Options struct {
	Roots        rootkey.Set
	BackupKeys   []seal.KeyID // keys in the backup key files
	KitRequired  bool
	PlainBackups bool   // backups are enabled but not encrypted
	Recovered    string // file left by keys recover; removed once the key ring opens without it

	RecoveredContext string // context with which Recovered is sealed
}

// Config holds the options of a Manager.
type Config struct {
	Options
	Self    string
	Mode    atrest.Mode
	Backups *archive.Backups // nil if no backup destination is configured
	Logger  *slog.Logger
}

// A Manager is the key manager of one node. It is safe for concurrent use.
type Manager struct {
	node       *raftnode.Node
	ring       *keyring.KeyRing
	rotation   *keyring.Rotation
	otherParts []atrest.Part

	c           Config
	probePassed chan struct{} // capacity 1; signaled when a root key passes a probe
	probeFailed chan struct{} // capacity 1; signaled when a probe raises the alarm

	reading     chan struct{} // semaphore, so that a hung file system blocks only one report
	probing     chan struct{} // semaphore that allows one probe at a time
	mu          sync.Mutex
	probed      time.Time
	probeErrs   []error  // result of the last probe for each root key
	probedHeads [][]byte // header of the loaded key ring when each result was recorded
}

// New returns a Manager and registers its handler for requests from other nodes.
// parts are the parts of the data directory in addition to the node's.
func New(node *raftnode.Node, ring *keyring.KeyRing, rotation *keyring.Rotation, parts []atrest.Part, c Config) *Manager {
	k := &Manager{
		node: node, ring: ring, rotation: rotation, otherParts: parts,
		c: c, probePassed: make(chan struct{}, 1), probeFailed: make(chan struct{}, 1),
		reading: make(chan struct{}, 1), probing: make(chan struct{}, 1),
		probeErrs: make([]error, len(c.Roots.Entries)), probedHeads: make([][]byte, len(c.Roots.Entries)),
	}
	node.Handle(opKeys.ServedBy(k.serve))
	return k
}

// Run manages the node's keys until ctx is done.
func (k *Manager) Run(ctx context.Context) error {
	crew, ctx := supervise.NewCrew(ctx)
	crew.Go(func() { k.watchRoots(ctx) })
	crew.Go(func() { k.watchRing(ctx) })
	if k.node.DataKeys() != nil {
		crew.Go(func() { k.resealLoop(ctx) })
	}
	crew.Wait()
	return nil
}

// awaitEither waits like wait.SleepOr, for two channels. It returns false if ctx is done.
func awaitEither(ctx context.Context, d time.Duration, one, other <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-one:
	case <-other:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// resealLoop reseals the data directory whenever necessary to match the encryption mode and the key
// ring.
func (k *Manager) resealLoop(ctx context.Context) {
	for retry := firstRetry; ; {
		ring, pause := k.ring.Report(), probeEvery
		switch err := k.reseal(ctx, ring); {
		case ctx.Err() != nil:
		case err == nil:
			retry = firstRetry
			k.node.Clear(raftnode.AlarmSealing)
		default:
			if retry >= alarmRetry { // no alarm for the transient errors that follow startup
				k.node.Raise(raftnode.AlarmSealing, "cannot rewrite files, so they remain unchanged: "+formatError(err, "if the disk is full, free some space; the node will retry"))
			}
			pause, retry = retry, min(2*retry, lastRetry)
		}
		if !awaitEither(ctx, pause, ring.Replaced, k.probePassed) {
			return
		}
	}
}

func (k *Manager) reseal(ctx context.Context, ring keyring.Report) error {
	if len(ring.Keys) == 0 {
		return nil // the node has not loaded the cluster's key ring yet
	}
	keys, began := k.node.DataKeys(), time.Now()
	refreshed := keys.Refresh(ctx)
	if fault.Of(refreshed) == fault.Unavailable {
		refreshed = nil // an unavailable root key raises a separate alarm
	}
	followed := keys.Follow(ring.Keys[len(ring.Keys)-1].ID)
	settled := keys.Report().Settled
	if err := errors.Join(refreshed, followed, k.node.Reseal(ctx, k.otherParts...)); err != nil || settled {
		return err
	}
	done := "all data on this node is encrypted with its latest data key"
	if !keys.Sealing() {
		done = "all data on this node is decrypted; encryption.mode can be removed"
	}
	k.c.Logger.Info(done, "took", time.Since(began).Round(time.Millisecond).String())
	return nil
}

// watchRing checks the recovery kit and the file left by keys recover, periodically and whenever
// the key ring changes.
func (k *Manager) watchRing(ctx context.Context) {
	for {
		ring := k.ring.Report()
		if len(ring.Keys) > 0 {
			k.checkKit(ring)
			k.dropRecovered(ring)
		}
		if !awaitEither(ctx, probeEvery, ring.Replaced, nil) {
			return
		}
	}
}

func (k *Manager) checkKit(ring keyring.Report) {
	if problem := kitProblem(k.c.Options, ring, time.Now()); problem != "" {
		k.node.Raise(raftnode.AlarmKit, problem+": retrieve the kit, and run `mcpraft keys kit verify FILE`")
		return
	}
	k.node.Clear(raftnode.AlarmKit)
}

func kitProblem(o Options, ring keyring.Report, now time.Time) string {
	switch kit := o.Roots.Kit; {
	case !o.KitRequired || kit == nil:
		return ""
	case ring.Kit != kit.ID():
		return fmt.Sprintf("recovery kit %v has never been verified", kit.ID())
	case now.Sub(ring.Verified.Time()) > kitVerifyInterval:
		return fmt.Sprintf("recovery kit %v was last verified on %s, more than a year ago", kit.ID(), ring.Verified.Time().Format(time.DateOnly))
	}
	return ""
}

// dropRecovered removes the file left by keys recover once the root keys can open the key ring.
// Comparing key IDs is not enough, because a new root key may have the same name as the lost key.
func (k *Manager) dropRecovered(ring keyring.Report) {
	if _, err := os.Stat(k.c.Recovered); err != nil {
		return
	}
	if ring.Head != nil && k.c.Roots.Ring().OpensHead(ring.Head) != nil { // a ring without a header is sealed for one key file, which already opened it
		return
	}
	if err := os.Remove(k.c.Recovered); err != nil && !errors.Is(err, fs.ErrNotExist) {
		k.c.Logger.Warn("cannot remove the file left by keys recover, which is no longer needed", "err", err)
	}
}

// formatError formats err on one line with its hint, or with otherwise if it has no hint.
func formatError(err error, otherwise string) string {
	if e, ok := errors.AsType[*fault.Error](err); ok && e.Hint != "" {
		otherwise = e.Hint
	}
	return strings.ReplaceAll(err.Error(), "\n", "; ") + " (" + otherwise + ")"
}
