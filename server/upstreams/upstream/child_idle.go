package upstream

import (
	"time"

	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// A shared process that starts on demand (record.Upstream.StartsOnDemand) has no supervisor. A request starts
// it, and it stops after its keep-alive time. A listener neither starts it nor keeps it running, unless the
// listener watches a resource.

// drainIfIdle drains the process c for k if it is idle, and if it starts on demand or only lists the upstream.
func (up *upstream) drainIfIdle(k sessionKey, c *stdio.Child) {
	if c.Proc.PausedSince(time.Now()) { // a stop would spoil the copy of its home
		return
	}
	if up.isListing(k) {
		c.DrainIfIdle(listingLinger)
	}
	if !up.settings().StartsOnDemand() {
		return
	}
	s := up.acquireSession(k)
	defer s.release()
	s.mu.Lock()
	watched := len(s.watched) > 0
	s.mu.Unlock()
	if watched || up.resourceListeners.Load() > 0 { // a modern process has no watched resources in its session
		c.Touch()
	} else if c.DrainIfIdle(up.processKeepAlive()) {
		c.Slot.Log.Say("mcpraft: stopping, because the process is idle; the next request starts it")
	}
}
