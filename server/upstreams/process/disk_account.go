package process

import (
	"fmt"
	"maps"
	"os"
	"slices"
)

// A diskAccount follows the files of one tenant, also between its processes.
type diskAccount struct {
	tenant Tenant

	// diskGuard.mu guards these fields.
	processes map[*Process]*writeCounters
	dirs      map[string]bool // private directories
	exited    bool            // a process has exited since the last measurement
	hold      *Eviction       // nil while the tenant can start processes

	// diskGuard.checking guards these fields.
	measured  bool
	size      diskSize
	baseline  diskSize // the least size since the disk became scarce
	permitted int64    // the growth when it was last within the allowance
	suspected int64    // writes outside dirs that have matched a loss of space
	elsewhere int64    // suspected writes that count, because the disk has become critical
}

// writeCounters holds the counters of a child at the last measurement. diskGuard.checking guards them.
type writeCounters struct {
	activity uint64
	written  int64
}

// A diskActivity describes what a tenant has done since its last measurement.
type diskActivity struct {
	account *diskAccount
	dirs    []string
	written int64 // bytes in write calls, except for the output to the node
}

// activityOf returns the activity of a, or false if its files cannot have changed.
func (g *diskGuard) activityOf(a *diskAccount, spaceReturned bool) (diskActivity, bool) {
	g.mu.Lock()
	processes := maps.Clone(a.processes)
	activity := diskActivity{account: a, dirs: slices.Collect(maps.Keys(a.dirs))}
	changed := !a.measured || a.exited || spaceReturned && a.hold != nil
	a.exited = false
	g.mu.Unlock()
	for p, before := range processes {
		now := p.Activity()
		if a.measured && now == before.activity {
			continue
		}
		changed = true
		written := p.written()
		activity.written += max(written-before.written, 0)
		*before = writeCounters{activity: now, written: written}
	}
	return activity, changed
}

// written returns the bytes that the child's family has written, except for its output to the node.
func (p *Process) written() int64 {
	total := -p.output.Load()
	for _, pid := range p.members() {
		total += bytesWritten(pid)
	}
	return total
}

// measure updates the size of the account, and returns by how much its directories have grown. lost is the loss of
// free space that no other account has explained. It leaves in d.written what the directories cannot explain.
func (d *diskActivity) measure(space diskSpace, lost int64) (grown int64) {
	a := d.account
	size, complete := measureDirs(d.dirs)
	if !complete && space.cost(size) < space.cost(a.size) {
		return 0
	}
	if !a.measured {
		// Without an earlier size, only what the tenant has written can be new.
		a.measured = true
		a.size = size
		a.size.bytes -= min(size.bytes, d.written, max(lost, 0))
		a.baseline = a.size
	}
	grown = space.cost(size) - space.cost(a.size)
	d.written = max(d.written-max(grown, 0), 0)
	a.size = size
	a.baseline = a.baseline.atMost(size)
	return grown
}

// growth returns how much the tenant's files have grown since the disk became scarce.
func (a *diskAccount) growth(space diskSpace) int64 {
	return space.cost(a.size) - space.cost(a.baseline) + a.elsewhere
}

// writesOutside reports whether the tenant's growth is mostly outside its directories.
func (a *diskAccount) writesOutside(space diskSpace) bool { return a.elsewhere > a.growth(space)/2 }

// excess returns why the tenant must stop, or "" if it can run.
func (a *diskAccount) excess(space diskSpace) string {
	if !space.scarce() {
		return ""
	}
	const when = "when the node's disk was almost full"
	// The allowance shrinks when others take space, which must not stop a tenant that no longer grows.
	limit := max(space.allowance(), a.permitted+minAllowance/4)
	switch {
	case space.cost(a.size) <= space.share() && a.growth(space) <= limit:
		return ""
	case a.writesOutside(space):
		return fmt.Sprintf("it had just written about %d MiB outside its home %s", a.elsewhere>>20, when)
	case space.cost(a.size) > a.size.bytes:
		return fmt.Sprintf("it had %d files, and the node's disk could hold few more", a.size.files)
	case a.size.bytes > space.share():
		return fmt.Sprintf("its files used %d MiB, more than half of the disk, %s", a.size.bytes>>20, when)
	}
	return fmt.Sprintf("its files used %d MiB and were growing %s", a.size.bytes>>20, when)
}

// forgetRemovedDirs drops the directories of exited processes that no longer exist.
func (g *diskGuard) forgetRemovedDirs(d diskActivity) {
	for _, dir := range d.dirs {
		if _, err := os.Lstat(dir); err == nil {
			continue
		}
		g.mu.Lock()
		inUse := false
		for p := range d.account.processes {
			inUse = inUse || slices.Contains(p.dirs, dir)
		}
		if !inUse {
			delete(d.account.dirs, dir)
		}
		g.mu.Unlock()
	}
}
