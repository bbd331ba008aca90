package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
)

// Free space thresholds for the data directory's file system, in percent. The percentage is taken
// of at most largeDisk bytes, because a node does not need more free space on a larger disk.
const (
	warnPercent       = 15        // at or below this, DiskWarning returns a message; nothing else changes
	lowPercent        = 5         // at or below this, only deletes and admin commands are accepted
	criticalPercent   = 2         // at or below this, the ballast file is deleted
	hysteresisPercent = 1         // hysteresis: margin above a threshold needed to leave its level
	ballastPercent    = 10        // at or above this, the ballast file is recreated
	largeDisk         = 100 << 30 // bytes

	diskInterval = time.Second      // between checks
	ballastRetry = 10 * time.Minute // after a failed creation, which briefly takes all of a quota
)

// FreeDisk returns the free space on dir's file system, in bytes and as the percentage that a node
// compares with its thresholds. At 5 percent or less, a node accepts only deletes and
// administrative commands.
func FreeDisk(dir string) (free uint64, percent float64, err error) {
	free, total, err := statfs(dir)
	return free, freePercent(free, total, largeDisk), err
}

// freePercent returns the percentage of free space, taken of at most basis bytes. It returns 100 if the size
// is unknown.
func freePercent(free, total, basis uint64) float64 {
	if total == 0 {
		return 100
	}
	return min(100, 100*float64(free)/float64(min(total, basis)))
}

type diskLevel int32

const (
	diskOK diskLevel = iota
	diskLow
	diskCritical
)

// disk monitors free space in the data directory.
type disk struct {
	fs      vfs.FS
	dir     string
	ballast int64  // size in bytes; 0 means none
	basis   uint64 // see Config.DiskBasis
	free    func() (free, total uint64, err error)
	now     atomic.Int32
	scarce  atomic.Bool // see DiskWarning

	// Only watchDisk uses these fields.
	noRoom   bool      // the last call of balance found no room to recreate the ballast
	nextFill time.Time // the ballast is not created before this time
}

// DiskWarning returns a message if the disk is filling up but the node still accepts everything, and otherwise "".
// It is not an alarm, because an alarm marks the cluster as degraded, which stops scripts that restart nodes.
func (n *Node) DiskWarning() string {
	if !n.disk.scarce.Load() {
		return ""
	}
	return fmt.Sprintf("the disk of the data directory has %d%% or less free space; at %d%%, the node rejects new sessions and audited requests", warnPercent, lowPercent)
}

func (d *disk) level() diskLevel { return diskLevel(d.now.Load()) }

// updateLevel measures free space, updates the level, and returns the old and new levels. An
// unknown size never causes commands to be rejected. The level has hysteresis, because leadership
// depends on it and would otherwise flap between nodes.
func (d *disk) updateLevel() (before, after diskLevel, percent float64, err error) {
	before = d.level()
	after, percent, err = d.measure()
	if err != nil {
		return before, before, percent, err
	}
	after = max(after, min(before, levelAt(percent-hysteresisPercent)))
	d.now.Store(int32(after))
	d.scarce.Store(after == diskOK && percent <= warnPercent)
	return before, after, percent, nil
}

// measure returns the current level without hysteresis.
func (d *disk) measure() (level diskLevel, percent float64, err error) {
	free, total, err := d.free()
	if err != nil {
		return diskOK, 100, err
	}
	percent = freePercent(free, total, cmp.Or(d.basis, largeDisk))
	return levelAt(percent), percent, nil
}

func levelAt(percent float64) diskLevel {
	switch {
	case percent <= criticalPercent:
		return diskCritical
	case percent <= lowPercent:
		return diskLow
	default:
		return diskOK
	}
}

// releaseBallastIfFull deletes the ballast file if the disk is full. It runs before the stores are
// opened, so that a process that exited on a full disk can start again.
func (d *disk) releaseBallastIfFull() error {
	if level, _, err := d.measure(); err != nil || level != diskCritical {
		return nil //nolint:nilerr // watchDisk tells
	}
	return removeIfExists(d.fs, d.fs.PathJoin(d.dir, ballastFile))
}

// releaseBallast deletes the ballast file after a write has found the disk full, and reports whether there
// was one. The free space does not predict that failure if inodes or a quota are used up.
func (d *disk) releaseBallast() bool {
	return d.fs.Remove(d.fs.PathJoin(d.dir, ballastFile)) == nil
}

// ExplainFullDisk adds a hint to err, which ends the process, if the disk of the data directory dir is full.
// It returns any other error unchanged.
func ExplainFullDisk(dir string, err error) error {
	if !durable.IsFull(err) {
		return err
	}
	step := "free up space on the file system of %s and restart the node; df -h and df -i show whether blocks or inodes are used up"
	if errors.Is(err, syscall.EDQUOT) {
		step = "free up space on the file system of %s or raise its quota, and restart the node"
	}
	explained := fault.New(fault.Unavailable, "the disk is full: %w", err).
		WithHint(step+"; delete no file of the node's log or state", dir)
	if fault.As(err).Hint == explained.Hint {
		return err
	}
	return explained
}

// watchDisk monitors free space and reacts to it until ctx is done.
//
// It transfers leadership if this node has diverged, or if its disk is almost full and another
// voter has more space, because a full leader rejects writes for the whole cluster. Two consecutive
// checks must find the disk almost full, since nodes that share a disk do not check at the same
// time.
func (n *Node) watchDisk(ctx context.Context) {
	for {
		before, after, percent, err := n.disk.updateLevel()
		if err != nil {
			n.log.Warn("cannot determine free disk space", "error", err)
		}
		n.metrics.diskFree.Set(percent / 100)
		if before != after {
			n.diskChanged(after, percent)
		}
		if n.leaderEpoch() != nil && n.otherVoters() > 0 && (n.health.diverged() != nil || n.voterHasMoreSpace(ctx, min(before, after))) {
			if err := n.transferLeadership(ctx, ""); err != nil && ctx.Err() == nil {
				n.log.Warn("cannot transfer leadership", "error", err)
			}
		}
		reported := n.disk.noRoom
		if err := n.disk.balance(after, percent); err != nil {
			n.log.Warn("ballast", "error", err)
		}
		if n.disk.noRoom && !reported {
			n.log.Warn("cannot create the ballast file, so no space is reserved for a recovery; free up disk space", "bytes", n.disk.ballast)
		}
		if wait.Sleep(ctx, aligned.Next(diskInterval)) != nil {
			return
		}
	}
}

func (n *Node) diskChanged(level diskLevel, percent float64) {
	switch level {
	case diskOK:
		n.alarms.clear(AlarmDisk)
		n.log.Info("disk space has recovered", "free_percent", percent)
	case diskLow:
		n.alarms.raise(AlarmDisk, "the disk is almost full: only deletes and administrative changes are accepted; free up disk space")
	case diskCritical:
		n.alarms.raise(AlarmDisk, "the disk is full: only deletes and administrative changes are accepted, and the ballast file was deleted; free up disk space")
	}
}

// balance deletes the ballast file when the disk is full, to leave space for recovery. It recreates
// the file once there is enough free space, unless the file itself could make the disk almost full.
func (d *disk) balance(level diskLevel, percent float64) error {
	if d.ballast == 0 {
		return nil
	}
	path := d.fs.PathJoin(d.dir, ballastFile)
	if level == diskCritical {
		return removeIfExists(d.fs, path)
	}
	if percent < ballastPercent || time.Now().Before(d.nextFill) {
		return nil
	}
	if _, err := d.fs.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	free, total, err := d.free()
	left := freePercent(free-min(free, uint64(d.ballast)), total, cmp.Or(d.basis, largeDisk))
	d.noRoom = err != nil || levelAt(left-hysteresisPercent) != diskOK
	if d.noRoom {
		return nil
	}
	if err := d.fill(path); err != nil {
		d.nextFill = time.Now().Add(ballastRetry)
		return err
	}
	return nil
}

// fill creates the ballast file. It writes every block, because deleting a sparse file would free
// nothing.
func (d *disk) fill(path string) error {
	f, err := d.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, zeros{}, d.ballast)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(fmt.Errorf("%s: %w", path, err), removeIfExists(d.fs, path))
	}
	return nil
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
