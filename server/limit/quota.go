package limit

import (
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// used returns the number of calls that are used or leased.
func (c *count) used() uint64 { return uint64(max(c.capacity-c.remaining, 0)) }

// remember restores persisted quota usage for the counts that this node does not have in memory.
func (m *machine) remember(noted []record.Usage) {
	m.obsoleteUsage = nil
	for _, u := range noted {
		id := u.Limit + " " + u.Key
		r := m.rules[u.Limit]
		if r == nil || !r.IsQuota() || time.Duration(u.Window+1)*r.length() <= m.wall {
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
		c.persisted = u.Used
	}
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
		if used := c.used(); used != c.persisted {
			put = append(put, record.Usage{Limit: name, Key: key, Window: c.window, Used: used})
			c.persisted = used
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
			c.persisted = 0
		}
	}
	m.obsoleteUsage = append(m.obsoleteUsage, drop...)
}
