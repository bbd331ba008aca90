package router

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

// beforeFirstUse returns an up-to-date session if this node knows of no upstream session for the
// target. Another node may have just opened one for the previous request, and opening a second
// would lose the client's state in the first. The cluster is therefore queried once per session and
// upstream. If the query fails, the call proceeds with local state, because sessions must work
// without a leader.
func (r *Router) beforeFirstUse(ctx context.Context, l *session.Live, to *dispatch.Target) (*session.Live, error) {
	if l.Protocol(to.Server()) != "" || !r.lookups.first(l.Record.ID, to.Server(), l.TTL()) {
		return l, nil
	}
	now, err := r.sessions.Newest(ctx, l)
	if fault.Of(err) == fault.NotFound {
		return nil, err
	}
	if err != nil {
		r.log.Debug("cannot determine whether another node has opened the upstream for a session", "upstream", to.Server(), "error", err)
		return l, nil
	}
	return now, nil
}

// maxLookups limits the size of lookups. Evicted entries are looked up again.
const maxLookups = 1 << 16

// lookups records the session and upstream pairs that beforeFirstUse has queried. It is needed
// because sessions never record state for a stateless upstream, or a session that all users share.
//
// Sessions can end without a notification to this node, so entries expire instead. They are stored in two
// generations, and an entry is dropped if it is not used for a whole generation.
type lookups struct {
	mu            sync.Mutex
	recent, older map[[2]string]struct{} // keyed by session ID and upstream alias
	since         time.Time              // start of the recent generation
}

// first reports whether this is the first call for the session and upstream. ttl is the time after which an
// idle session ends, and the minimum length of a generation that is not full.
func (u *lookups) first(session, alias string, ttl time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	key := [2]string{session, alias}
	if _, ok := u.recent[key]; ok {
		return false
	}
	_, known := u.older[key]
	if u.recent == nil || len(u.recent) >= maxLookups/2 || time.Since(u.since) > ttl {
		u.older, u.recent, u.since = u.recent, make(map[[2]string]struct{}), time.Now()
	}
	u.recent[key] = struct{}{}
	return !known
}
