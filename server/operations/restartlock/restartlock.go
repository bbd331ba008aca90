package restartlock

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Registry keys of the entries. See docs/format/turn.md.
const (
	entryType       = record.TypeResource
	key             = "mcpraft://turn"
	missedKeyPrefix = key + "/missed/" // followed by the name of a node that timed out waiting
)

const (
	// renewal is how often the lock is rewritten while the command runs. abandoned is how long the
	// lock must go unchanged before its holder is presumed gone.
	renewal   = 3 * time.Second
	abandoned = 10 * time.Second

	// overdueAfter is the age at which a lock raises an alarm even if it records no problem. Most
	// machines reboot faster than that.
	overdueAfter = 5 * time.Minute

	// maxEntries limits the entries read. There is one lock and at most one missed entry per
	// member.
	maxEntries = 64
)

// A lockEntry is a registry entry: either the restart lock or the record of a node that timed out
// waiting for it.
type lockEntry struct {
	key      string
	node     string
	process  string // the node's process ID when the lock was acquired
	holderID string // random ID of one call to Take
	problem  string
	updated  time.Time // by the leader's clock
	revision uint64
}

func parseEntry(e adminapi.Entry) lockEntry {
	return lockEntry{
		key: e.Key, node: e.OwnerNode, process: e.Metadata["process"], holderID: e.Metadata["taker"], problem: e.Metadata["problem"],
		updated: e.Updated.Time(), revision: e.Revision,
	}
}

func (t lockEntry) spec() adminapi.EntrySpec {
	metadata := map[string]string{"format": "1", "process": t.process, "taker": t.holderID}
	if t.problem != "" {
		metadata["problem"] = t.problem
	}
	return adminapi.EntrySpec{OwnerNode: t.node, Metadata: metadata}
}

// settled reports whether t's node is back as a new process or is no longer a member.
func (t lockEntry) settled(members []adminapi.Member) bool {
	m, ok := member(members, t.node)
	return !ok || m.Process != t.process && unavailableReason(m) == ""
}

// alarmMessage returns the alarm message for t, or "" if it needs no attention.
func (t lockEntry) alarmMessage(members []adminapi.Member, now time.Time) string {
	m, _ := member(members, t.node)
	age := max(now.Sub(t.updated), 0).Round(time.Second)
	switch {
	case t.settled(members), t.key != key && m.Process != t.process:
		return ""
	case t.key != key:
		return fmt.Sprintf("%s stopped waiting for the restart lock %v ago, and has not restarted: %s. Run mcpraft cluster in-turn on that node again (packages: systemctl start mcpraft-restart)", t.node, age, t.problem)
	case t.problem == "" && age < overdueAfter:
		return ""
	case unavailableReason(m) == "":
		return fmt.Sprintf("%s has held the restart lock for %v without restarting, so the other nodes are waiting. If no restart is pending, run: %s", t.node, age, releaseCommand)
	}
	return fmt.Sprintf("%s holds the restart lock and has not recovered, so the other nodes are waiting: %s. Check its log (journalctl -u mcpraft); the rolling restart continues when it is ready",
		t.node, cmp.Or(t.problem, unavailableReason(m)))
}

// releaseCommand is the command that releases the lock manually.
const releaseCommand = "mcpraft registry unregister resource " + key

// member returns the node's current member entry, ignoring an entry for a replaced disk.
func member(members []adminapi.Member, node string) (adminapi.Member, bool) {
	i := slices.IndexFunc(members, func(m adminapi.Member) bool { return m.Node == node && !m.Former })
	if i < 0 {
		return adminapi.Member{}, false
	}
	return members[i], true
}

// unavailableReason returns why m is unavailable, or "" if it is available.
func unavailableReason(m adminapi.Member) string {
	switch {
	case m.Former:
		return m.Node + " has a new disk, which has not taken over yet"
	case !m.Reachable:
		return m.Node + " is unreachable: " + cmp.Or(m.Problem, "it is not responding")
	case !m.Serving:
		return m.Node + " is not ready: " + cmp.Or(m.Problem, "it accepts neither reads nor writes")
	}
	return ""
}

// staleTimer measures how long an entry has gone unchanged, by the observer's clock.
type staleTimer struct {
	revision uint64
	since    time.Time
}

// abandoned records an observation of t and reports whether t has gone unchanged long enough to be
// abandoned. counts is whether t could otherwise be taken over now. An observation where it is
// false restarts the timer.
func (s *staleTimer) abandoned(t lockEntry, counts bool) bool {
	if !counts || s.since.IsZero() || s.revision != t.revision {
		*s = staleTimer{}
		if counts {
			*s = staleTimer{t.revision, time.Now()}
		}
		return false
	}
	return time.Since(s.since) >= abandoned
}
