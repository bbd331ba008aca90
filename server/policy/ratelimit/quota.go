package ratelimit

import (
	"math"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// persistedUsage is the content of a count's record. It is zero if there is no record.
type persistedUsage struct{ window, used uint64 }

// unknownUsage follows a failed write, and differs from the usage of every count.
var unknownUsage = persistedUsage{used: math.MaxUint64}

// used returns the number of calls that are used or leased.
func (c *count) used() uint64 { return uint64(max(c.capacity-c.remaining, 0)) }

// remember restores persisted quota usage for the counts that this node does not have in memory.
func (m *machine) remember(noted []record.Usage) {
	m.obsoleteUsage = nil
	for _, c := range m.counts.list {
		c.persisted = persistedUsage{}
	}
	for _, u := range noted {
		id := u.Limit + " " + u.Key
		r := m.rules[u.Limit]
		if r == nil || !r.IsQuota() || !r.isCurrent(u.Window, m.wall) {
			m.obsoleteUsage = append(m.obsoleteUsage, fsm.UsageID{Limit: u.Limit, Key: u.Key})
			continue
		}
		c := m.counts.byID[id]
		if c == nil {
			if m.isFull(len(m.counts.list)) {
				continue
			}
			c = &count{id: id, window: u.Window, length: r.length(), capacity: r.capacity(), remaining: r.capacity() - float64(u.Used)}
			c.ends = m.now + time.Duration(u.Window+1)*r.length() - m.wall
			m.counts.add(c)
		}
		c.persisted = persistedUsage{u.Window, u.Used}
	}
}

// isCurrent reports whether a window number is in use at the time wall. The previous leader's clock can be in the
// next window. A higher number belongs to an earlier rule with a shorter window.
func (r *rule) isCurrent(window uint64, wall time.Duration) bool {
	current := uint64(wall / r.length())
	return window == current || window == current+1
}

// takeDirtyUsage returns the quota usage records to write and to delete, and marks them as
// persisted.
func (m *machine) takeDirtyUsage() (put []record.Usage, drop []fsm.UsageID) {
	for _, c := range m.counts.list {
		name, key, _ := strings.Cut(c.id, " ")
		r := m.rules[name]
		if r == nil || !r.IsQuota() {
			continue
		}
		c.advance(r, m.now, m.wall)
		if used := c.used(); used != c.persisted.used || used > 0 && c.window != c.persisted.window {
			put = append(put, record.Usage{Limit: name, Key: key, Window: c.window, Used: used})
			c.persisted = persistedUsage{c.window, used}
		}
	}
	drop, m.obsoleteUsage = m.obsoleteUsage, nil
	return put, drop
}

// restoreDirtyUsage reverts the bookkeeping of takeDirtyUsage after a failed write, so that the
// write is retried.
func (m *machine) restoreDirtyUsage(put []record.Usage, drop []fsm.UsageID) {
	for _, u := range put {
		if c := m.counts.byID[u.Limit+" "+u.Key]; c != nil {
			c.persisted = unknownUsage
		}
	}
	m.obsoleteUsage = append(m.obsoleteUsage, drop...)
}

// nextUsageBatch returns the next command and the remaining changes. Deletions come first, because a new
// count can have the key of an ended count.
func nextUsageBatch(put []record.Usage, drop []fsm.UsageID) (*fsm.NoteUsage, []record.Usage, []fsm.UsageID) {
	drops := min(len(drop), fsm.MaxBatchItems)
	puts := min(len(put), fsm.MaxBatchItems-drops)
	return &fsm.NoteUsage{Put: put[:puts], Drop: drop[:drops]}, put[puts:], drop[drops:]
}
