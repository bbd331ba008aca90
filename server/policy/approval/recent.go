package approval

import (
	"context"
	"encoding/binary"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// recentFor covers the run time of an approved call and retainFor.
const recentFor = 15 * time.Minute

// recentUses holds the tools for which users have recently used an approval. Other calls need not look
// for a missed result on the other nodes.
type recentUses struct {
	active atomic.Bool // changed or until is not empty

	mu      sync.Mutex          // never held while blocking
	changed []record.ApprovalID // not read yet; at most fsm.MaxApprovals
	all     bool                // the state was replaced, so any approval can be new
	reading int                 // callers that read such approvals
	until   map[userTool]time.Time
	swept   time.Time
}

type userTool struct {
	user         record.Principal
	server, tool string
}

// add records a change to the approval with the given fsm.ApprovalKey.
func (r *recentUses) add(key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changed = append(r.changed[max(0, len(r.changed)+1-fsm.MaxApprovals):], record.ApprovalID(binary.BigEndian.Uint64([]byte(key))))
	r.active.Store(true)
}

// addAll records that the node has started or installed a snapshot.
func (r *recentUses) addAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = true
	r.active.Store(true)
}

// RecentlyUsed reports whether ClaimMissed could find a result for a user's call of a tool. It costs one
// atomic load in a cluster without recent approvals.
func (a *Approvals) RecentlyUsed(ctx context.Context, user record.Principal, server, tool string) bool {
	if !a.recent.active.Load() {
		return false
	}
	r, now := &a.recent, time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if ids, all := r.changed, r.all; len(ids) > 0 || all {
		r.changed, r.all = nil, false
		r.reading++
		r.mu.Unlock()
		used := a.usesOf(ctx, ids, all)
		r.mu.Lock()
		r.reading--
		maps.Copy(r.until, used)
	}
	if now.Sub(r.swept) > time.Minute {
		maps.DeleteFunc(r.until, func(_ userTool, until time.Time) bool { return now.After(until) })
		r.swept = now
	}
	r.active.Store(r.all || len(r.changed)+r.reading+len(r.until) > 0)
	return r.reading > 0 || now.Before(r.until[userTool{user, server, tool}])
}

// usesOf returns the entries of recentUses.until for the given approvals, or for all.
func (a *Approvals) usesOf(ctx context.Context, ids []record.ApprovalID, all bool) map[userTool]time.Time {
	used, now := make(map[userTool]time.Time), time.Now()
	offsets := raftnode.ClockOffsets(ctx, a.node)
	add := func(stored record.Approval, err error) {
		key, until := userTool{stored.Requester.Principal, stored.Server, stored.Tool}, offsets.Date(stored.Updated).Time().Add(recentFor)
		if err == nil && stored.State == record.ApprovalUsed && until.After(now) && until.After(used[key]) {
			used[key] = until
		}
	}
	_ = a.read(context.WithoutCancel(ctx), raftnode.Any, func(view *fsm.View) error { // fails only if the node stops
		for _, id := range ids {
			add(view.Approval(0, id))
		}
		if all {
			for stored, err := range view.ApprovalsIn(0, record.ApprovalUsed, 0) {
				add(stored, err)
			}
		}
		return nil
	})
	return used
}
