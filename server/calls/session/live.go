package session

import (
	"context"
	"crypto/subtle"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Live is an immutable snapshot of a session from this node's replica. After the session changes,
// later requests get a new Live.
type Live struct {
	ID     string         // client-facing session ID
	Record record.Session // read-only

	verified atomic.Uint64 // revision of the keys that last verified ID

	moving  atomic.Bool // activation is pending
	local   *localStore // stores the record; nil if another node does
	sealer  Sealer
	opening sync.Once
	opened  []record.Attachment
	openErr error
}

// Version returns the negotiated protocol version.
func (l *Live) Version() mcp.Version { return mcp.Version(l.Record.Protocol) }

// TTL returns how long the session lives without activity.
func (l *Live) TTL() time.Duration { return time.Duration(l.Record.TTL) * time.Millisecond }

const (
	findWait  = 3 * time.Second // timeout for proving that a session does not exist
	findRetry = time.Second     // retry delay given to the client without such proof
)

// Get returns the session with the client-facing ID id for a request by principal, and records the
// request as activity. It needs no leader if the local replica knows the session.
//
// The error is of kind NotFound if the session provably does not exist, has ended or belongs to
// another principal. It is Unavailable if that cannot be determined within 3 s or the session's
// home node is unavailable, and Forbidden while an administrator has suspended the session.
func (s *Sessions) Get(ctx context.Context, id string, principal record.Principal) (*Live, error) {
	l := s.cached(id)
	if l == nil {
		var err error
		if l, err = s.find(ctx, id, principal); err != nil || l.local == nil { // the home node has done the remaining checks
			return l, err
		}
	}
	if l.Record.Principal != principal || !open(&l.Record) {
		return nil, errNoSession()
	}
	if l.Record.State == record.Suspended && l.Record.ByAdmin {
		return nil, fault.New(fault.Forbidden, "the session is suspended by an administrator").
			WithHint("an administrator can resume it; a new session can be opened with initialize")
	}
	if l.Record.Expires() <= record.LogTimeAt(time.Now()) && !s.renew(ctx, l) {
		return nil, errNoSession()
	}
	l.local.activity.Touch(l.Record.ID, l.TTL())
	if l.Record.State != record.Active {
		s.activate(l)
	}
	return l, nil
}

// renewWait limits the delay of the first request in an overdue session.
const renewWait = 500 * time.Millisecond

// renew commits the use of a session that has outlasted its TTL, because the leader could otherwise end
// it during the request. It returns false if the session has ended first. Without a leader, the session
// stays usable.
func (s *Sessions) renew(ctx context.Context, l *Live) bool {
	a := l.local.activity
	if _, unreported := a.Seen(l.Record.ID); unreported { // an earlier request has tried
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, renewWait)
	defer cancel()
	if !a.send(ctx, []due{{l.Record.ID, time.Since(a.start)}}) {
		return true
	}
	_, err := s.Newest(ctx, l)
	return fault.Of(err) != fault.NotFound
}

// open reports whether clients can use r. They cannot use a terminating session.
func open(r *record.Session) bool { return r.State.Live() && r.State != record.Terminating }

func errNoSession() error {
	return fault.New(fault.NotFound, "session not found: this caller has no session with that ID, or the session has ended: %w", mcp.ErrNoSession).
		WithHint("open a new session: send initialize without Mcp-Session-Id")
}

// cached returns the cached session, or nil on a miss. Only verified IDs are cached.
func (s *Sessions) cached(id string) *Live {
	recordID, ok := recordPart(id)
	if !ok {
		return nil
	}
	l, _ := s.shard(recordID).live.Get(recordID)
	if l == nil || subtle.ConstantTimeCompare([]byte(l.ID), []byte(id)) != 1 || !s.stillVerified(l) {
		return nil
	}
	return l
}

// stillVerified verifies the ID of a cached session again if the keys have changed, because its key may
// have been revoked.
func (s *Sessions) stillVerified(l *Live) bool {
	revision := s.keys.Revision()
	if l.verified.Load() == revision {
		return true
	}
	if ref, ok := parseSessionID(l.ID); !ok || !ref.verified(s.keys) {
		return false
	}
	l.verified.Store(revision)
	return true
}

// find looks up a session in the replica, or on its home node if it is a single-node session. A
// miss is conclusive only after the replica has applied the log entry named in the ID. If the ID is
// from another timeline, only a linearizable read is conclusive.
func (s *Sessions) find(ctx context.Context, id string, principal record.Principal) (*Live, error) {
	ref, ok := parseSessionID(id)
	if !ok {
		return nil, errNoSession()
	}
	ctx, cancel := context.WithTimeout(ctx, findWait)
	defer cancel()
	if !ref.verified(s.keys) {
		// This node may not have applied the signing key yet.
		err := s.catchUp(ctx)
		if err == nil {
			err = s.keys.CatchUp(ctx)
		}
		if err != nil {
			return nil, inconclusiveError(err)
		}
		if !ref.verified(s.keys) {
			return nil, errNoSession()
		}
	}
	h := homeOf(ref.record)
	if s.isRemote(h) {
		return (&remote{s: s, home: h, recordID: ref.record}).get(ctx, id, principal)
	}
	o := raftnode.ReadOptions{Mode: raftnode.Any}
	provable := ref.timeline == s.node.Timeline() || h != homeReplicated
	if provable {
		o.MinIndex = ref.index
	}
	l, err := s.load(ctx, ref.record, id, o)
	if l == nil && err == nil && !provable {
		l, err = s.load(ctx, ref.record, id, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	}
	if l == nil && err == nil {
		return nil, errNoSession()
	}
	return l, inconclusiveError(err)
}

// Newest returns the latest committed state of the session, which the local replica may not have
// applied yet. It returns the same errors as Get.
func (s *Sessions) Newest(ctx context.Context, l *Live) (*Live, error) {
	ctx, cancel := context.WithTimeout(ctx, findWait)
	defer cancel()
	now, err := s.load(ctx, l.Record.ID, l.ID, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err == nil && (now == nil || !open(&now.Record)) {
		return nil, errNoSession()
	}
	return now, inconclusiveError(err)
}

// catchUp waits until the local replica has applied everything committed before the call.
func (s *Sessions) catchUp(ctx context.Context) error {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err == nil {
		view.Close()
	}
	return err
}

// inconclusiveError wraps the error of an inconclusive lookup. It returns nil if err is nil.
func inconclusiveError(err error) error {
	if err == nil {
		return nil
	}
	return fault.New(fault.Unavailable, "this node cannot determine yet whether the session exists: %w", err).
		WithHint("retry the request on any node").After(findRetry)
}

// loadAttempts limits the reads of a record that keeps changing while it is read. The last result
// is used but not cached.
const loadAttempts = 3

// load reads a session's record and caches it, unless it changed during the read, is dead or is
// stored on another node. It returns nil if a view as fresh as o requires has no such session. id
// must be verified or empty; if it is empty, nothing is cached.
func (s *Sessions) load(ctx context.Context, recordID, id string, o raftnode.ReadOptions) (*Live, error) {
	k, err := s.recordStoreOf(recordID)
	if err != nil {
		return nil, err
	}
	here, _ := k.(*localStore)
	sh := s.shard(recordID)
	for attempt := 1; ; attempt++ {
		sh.mu.Lock()
		generation := sh.generation
		sh.mu.Unlock()
		r, err := k.session(ctx, recordID, o)
		if fault.Of(err) == fault.NotFound {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		l := &Live{ID: strings.Clone(id), Record: r, local: here, sealer: s.keys} // id can be a part of a request
		if id == "" || here == nil || r.State == record.Dead || sh.store(l, generation) || attempt == loadAttempts {
			return l, nil
		}
	}
}

// store caches l unless the shard has changed since generation, and reports whether it did.
func (sh *sessionShard) store(l *Live, generation uint64) bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.generation != generation {
		return false
	}
	if !sh.used[l.Record.ID] && len(sh.used) >= maxUsedSessions/shardCount {
		for id := range sh.used { // evict any entry; it is cached again on use
			delete(sh.used, id)
			sh.live.Delete(id)
			break
		}
	}
	sh.used[l.Record.ID] = true
	sh.live.Replace(l.Record.ID, l, l.size())
	return true
}

// size estimates the memory that l retains after its attachments have been opened.
func (l *Live) size() int {
	r := &l.Record
	size := liveBytes + cap(r.Capabilities) + cap(r.ClientInfo) + bytecache.Strings(l.ID, r.Principal.Issuer, r.Principal.Subject, r.ClientID, r.Reason)
	for key, value := range r.Metadata {
		size += partBytes + len(key) + len(value)
	}
	for _, a := range r.Attachments {
		size += partBytes + 2*(len(a.Session)+len(a.Cookies)) + bytecache.Strings(a.Subscriptions...)
	}
	return size
}

// watch handles state changes. It runs on the goroutine that applies them.
func (s *Sessions) watch(changes []fsm.Change) {
	for _, c := range changes {
		switch {
		case c.Kind == fsm.ChangedAll:
			for i := range s.shards {
				s.shards[i].invalidateAll(&s.changed)
			}
		case c.Kind == fsm.ChangedSession && c.Scope == 0:
			s.shard(c.Key).invalidate(c.Key, &s.changed)
		}
	}
}

// invalidate removes a changed record from the cache. If this node knows the session, it also
// queues the session for takeChanges.
func (sh *sessionShard) invalidate(id string, changed *changedSet) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.generation++
	l, _ := sh.live.Get(id)
	sh.live.Delete(id)
	if h := sh.hubs[id]; sh.used[id] || h != nil {
		changed.add(id, clientID(l, h))
	}
	sh.notifyFollowers(id)
}

func (sh *sessionShard) invalidateAll(changed *changedSet) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.generation++
	for id := range sh.used {
		l, _ := sh.live.Get(id)
		changed.add(id, clientID(l, sh.hubs[id]))
	}
	for id, h := range sh.hubs {
		changed.add(id, clientID(nil, h))
	}
	sh.live.Clear()
	for id := range sh.followers {
		sh.notifyFollowers(id)
	}
}

// clientID returns the client-facing session ID, or "" if this node does not know it.
func clientID(l *Live, h *hub) string {
	switch {
	case l != nil:
		return l.ID
	case h != nil:
		return h.client
	}
	return ""
}

// maxChanged limits the queued changes. If a change is dropped, the session is reread on its next
// use.
const maxChanged = 1 << 17

// A changedSet is a set of sessions whose records have changed.
type changedSet struct {
	mu    sync.Mutex
	ids   map[string]string // record ID → client-facing ID, or "" if unknown
	ready chan struct{}     // capacity 1; signals that ids is not empty
}

func newChangedSet() changedSet {
	return changedSet{ids: make(map[string]string), ready: make(chan struct{}, 1)}
}

func (c *changedSet) add(id, client string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old, ok := c.ids[id]; !ok && len(c.ids) >= maxChanged || ok && old != "" {
		return
	}
	c.ids[id] = client
	wait.Wake(c.ready)
}

func (c *changedSet) take() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := c.ids
	c.ids = make(map[string]string)
	return ids
}

// takeChanges processes changed sessions until ctx is done. It caches the new record for the next
// request and closes the calls and streams of sessions that have ended.
func (s *Sessions) takeChanges(ctx context.Context) {
	for wait.For(ctx, s.changed.ready) == nil {
		for id, client := range s.changed.take() {
			if s.isRemote(homeOf(id)) { // its home node reports changes
				continue
			}
			l, err := s.load(ctx, id, client, raftnode.ReadOptions{Mode: raftnode.Any})
			if err != nil {
				s.log.Debug("cannot read a changed session", "error", err)
				continue
			}
			if l == nil { // purged, or lost in a recovery
				l = &Live{Record: record.Session{ID: id, State: record.Dead}}
			}
			s.applyChange(l)
		}
	}
}

// applyChange applies a session's new state to its calls, streams and activity on this node.
func (s *Sessions) applyChange(l *Live) {
	switch {
	case !open(&l.Record):
		s.closeHub(l.Record.ID, errEnded(), true)
		if l.Record.State != record.Dead {
			return
		}
		sh := s.shard(l.Record.ID)
		sh.mu.Lock()
		delete(sh.used, l.Record.ID)
		sh.live.Delete(l.Record.ID)
		sh.mu.Unlock()
		if a := s.activityOf(l.Record.ID); a != nil {
			a.Forget(l.Record.ID)
		}
		s.ended(&l.Record)
	case l.Record.State == record.Suspended && l.Record.ByAdmin:
		s.closeHub(l.Record.ID, errSuspended(), false)
	}
}

func errEnded() *fault.Error { return fault.New(fault.NotFound, "the session has ended") }

// Interrupted returns err for a call that was sent. It adds a warning if the call's session has ended.
func Interrupted(err error) error {
	if fault.Of(err) != fault.NotFound {
		return err
	}
	warned := *fault.As(err)
	return warned.WithHint("the request may have been executed; check whether it took effect before you retry")
}

func errSuspended() *fault.Error {
	return fault.New(fault.Forbidden, "an administrator has suspended the session")
}
