package router

import (
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/door"
	"github.com/mcpraft/mcpraft/server/session"
)

// beforeFirstUse returns an up-to-date session if this node knows of no upstream session for the
// target. Another node may have just opened one for the previous request, and opening a second
// would lose the client's state in the first. The cluster is therefore queried once per session and
// upstream. If the query fails, the call proceeds with local state, because sessions must work
// without a leader.
func (r *Router) beforeFirstUse(ctx context.Context, l *session.Live, to *door.Target) (*session.Live, error) {
	if l.Protocol(to.Server()) != "" || !r.lookups.first(l.Record.ID, to.Server()) {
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
// because sessions never record state for a shared or stateless upstream.
type lookups struct {
	mu   sync.Mutex
	done map[[2]string]struct{} // keyed by session ID and upstream alias
}

// first reports whether this is the first call for the session and upstream.
func (u *lookups) first(session, alias string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	key := [2]string{session, alias}
	if _, ok := u.done[key]; ok {
		return false
	}
	if u.done == nil || len(u.done) >= maxLookups {
		u.done = make(map[[2]string]struct{})
	}
	u.done[key] = struct{}{}
	return true
}
