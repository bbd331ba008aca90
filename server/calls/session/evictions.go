package session

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// victimsAtOnce is how many eviction candidates one scan of a principal's sessions caches, and
// victimsFor is how long they stay valid.
const (
	victimsAtOnce = 32
	victimsFor    = 5 * time.Second
	maxEvictors   = 1 << 14 // principals with cached candidates

	// scanCacheTTL is how long the result of a scan is retained to speed up the next scan.
	scanCacheTTL = time.Minute
	// maxCreateDelay is the expected maximum time between generating a session's ID and creating
	// the session, including clock skew. A session that takes longer forces a full scan, including
	// tombstones.
	maxCreateDelay = 10 * time.Second

	seenBatch      = 1024                   // longest-idle sessions to query other nodes about
	seenWait       = 500 * time.Millisecond // timeout for that query
	recheckTimeout = 100 * time.Millisecond // timeout for the recheck just before an eviction

	// sharedCall is how long after its last use a shared session is assumed to have a call in
	// flight, because no node counts calls on shared sessions.
	sharedCall = 10 * time.Minute
	// A session is not evicted before its first call, unless firstCallWithin has passed since it
	// was created. Nor is it evicted for betweenRequests after any use: clients that open a session
	// for one call send more requests right after it.
	firstCallWithin = time.Minute
	betweenRequests = time.Second
	// evictionRetryInterval is how often Create retries while only those rules prevent an eviction.
	evictionRetryInterval = 200 * time.Millisecond

	// busyRetry is the retry delay for a caller whose sessions are all in use.
	busyRetry = 10 * time.Second
)

// evictions caches the longest-idle sessions of each principal that is at its limit. A client that
// never ends its sessions causes an eviction with every new session.
type evictions struct {
	scans singleflight.Group // keyed by principal

	mu         sync.Mutex
	candidates map[record.Principal]*victimCandidates
}

type victimCandidates struct {
	at   time.Time     // when the scan started
	idle []idleSession // in eviction order
	live []string      // all of the principal's live sessions; bounded by the session limit
}

func newEvictions() evictions {
	return evictions{candidates: make(map[record.Principal]*victimCandidates)}
}

// next removes and returns a cached candidate, chosen at random from the first among. ok is false
// if no valid candidate remains.
func (e *evictions) next(used *Activity, p record.Principal, among int) (victim idleSession, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := e.candidates[p]
	if n == nil || time.Since(n.at) > victimsFor {
		return idleSession{}, false
	}
	for len(n.idle) > 0 {
		i := rand.IntN(min(among, len(n.idle)))
		victim = n.idle[i]
		n.idle = slices.Delete(n.idle, i, i+1)
		if seen, ok := used.Seen(victim.id); !ok || seen.Before(n.at) {
			return victim, true
		}
	}
	return idleSession{}, false
}

// last returns the live sessions found by the last scan for p, and when that scan started.
func (e *evictions) last(p record.Principal) (live []string, at time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if n := e.candidates[p]; n != nil {
		return n.live, n.at
	}
	return nil, time.Time{}
}

func (e *evictions) put(p record.Principal, at time.Time, idle []idleSession, live []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.candidates) < maxEvictors || e.candidates[p] != nil {
		e.candidates[p] = &victimCandidates{at: at, idle: idle, live: live}
	}
}

func (e *evictions) sweep(now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for p, n := range e.candidates {
		if now.Sub(n.at) > scanCacheTTL {
			delete(e.candidates, p)
		}
	}
}

// An idleSession is a candidate for eviction.
type idleSession struct {
	id         string
	since      time.Time // last use; zero if terminating, so it is evicted first
	shared     bool      // shared by several callers
	subscribed bool      // has subscriptions, so a GET stream counts as use
	inUse      bool      // must not be evicted, however long it has been idle
	unused     bool      // new, and no node has seen a call from it
}

// fresh reports whether the client is about to use the session.
func (i *idleSession) fresh() bool {
	return !i.since.IsZero() && (i.unused || time.Since(i.since) < betweenRequests)
}

// RecordCall records that the client of l has called a tool, a prompt or a resource. From then on,
// the session can be evicted even though it is new.
func (s *Sessions) RecordCall(l *Live) {
	until := l.Record.Created.Time().Add(firstCallWithin)
	if time.Now().After(until) {
		return
	}
	sh := s.shard(l.Record.ID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.called == nil {
		sh.called = make(map[string]time.Time)
	}
	sh.called[l.Record.ID] = until
}

// opened merges in what one node has open for the session.
func (i *idleSession) opened(working, listening, called bool) {
	i.unused = i.unused && !called
	i.inUse = i.inUse || working || listening && i.subscribed
}

// cachedVictim returns a cached candidate that is still unused, or "" if none remains.
func (s *Sessions) cachedVictim(ctx context.Context, g *localStore, p record.Principal, among int) string {
	for {
		victim, ok := g.victims.next(g.activity, p, among)
		if !ok {
			return ""
		}
		one := []idleSession{victim}
		s.fetchActivity(ctx, g, one, recheckTimeout)
		if !one[0].inUse && !one[0].fresh() {
			return victim.id
		}
	}
}

// awaitVictim returns the session to evict for a new session of p, or "" if p is below its limit.
// If only fresh sessions could be evicted, it waits until ctx ends for one of them to end or age.
func (s *Sessions) awaitVictim(ctx context.Context, g *localStore, p record.Principal, attempt int) (victim string, waited bool, err error) {
	for {
		victim, err = s.findVictim(ctx, g, p, attempt)
		fresh, ok := errors.AsType[*allFreshError](err)
		if !ok {
			return victim, waited, err
		}
		// Leave time for the proposal, so that the client sees the limit error instead of a
		// timeout.
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < createWait/5 {
			return "", waited, fresh.error
		}
		if wait.Sleep(ctx, evictionRetryInterval/2+rand.N(evictionRetryInterval)) != nil {
			return "", waited, fresh.error
		}
		waited = true
	}
}

// An allFreshError wraps the error for a principal whose idle sessions are all fresh.
type allFreshError struct{ error }

// findVictim returns the session of p that has been idle longest across all nodes. Concurrent
// callers share one scan and each get a different session. Other nodes evict in the same order, so
// a caller that lost a race picks at random from a range that widens with each attempt.
func (s *Sessions) findVictim(ctx context.Context, g *localStore, p record.Principal, attempt int) (string, error) {
	oldest, err, _ := g.victims.scans.Do(p.Issuer+"\x00"+p.Subject, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), createWait)
		defer cancel()
		return s.cacheVictims(ctx, g, p)
	})
	if err != nil {
		return "", err
	}
	id, _ := oldest.(string)
	return cmp.Or(s.cachedVictim(ctx, g, p, 1+4*(attempt-1)), id), nil
}

// cacheVictims caches the longest-idle unused sessions of p and returns the first. A node that does
// not respond is assumed not to have seen them. The error is of kind Quota if all sessions are in
// use.
func (s *Sessions) cacheVictims(ctx context.Context, g *localStore, p record.Principal) (oldest string, err error) {
	began := time.Now()
	all, limit, err := g.idleSessions(ctx, p)
	if uint64(len(all)) < limit || err != nil {
		return "", err
	}
	live := make([]string, len(all))
	for i := range all {
		live[i] = all[i].id
	}
	longestFirst(all)
	idle := all[:min(len(all), seenBatch)]
	s.fetchActivity(ctx, g, idle, seenWait)
	idle = slices.DeleteFunc(idle, func(i idleSession) bool { return i.inUse || i.shared && time.Since(i.since) < sharedCall })
	if len(idle) == 0 {
		return "", errAllInUse(len(live))
	}
	if idle = slices.DeleteFunc(idle, func(i idleSession) bool { return i.fresh() }); len(idle) == 0 {
		return "", &allFreshError{errAllInUse(len(live))}
	}
	longestFirst(idle)
	// Cache at most half of them; the rest may be in use by now.
	oldest = idle[0].id
	g.victims.put(p, began, idle[:max(1, min(victimsAtOnce, len(idle)/2))], live)
	return oldest, nil
}

func errAllInUse(count int) error {
	return fault.New(fault.Quota, "this caller has reached its limit of %d sessions (sessions.max_per_principal), and all of them are in use or new", count).
		WithHint("wait until a call has ended, or end a session; an administrator can raise the limit: mcpraft sessions settings set --max-per-principal").
		After(busyRetry)
}

func longestFirst(all []idleSession) {
	slices.SortFunc(all, func(a, b idleSession) int { return cmp.Or(a.since.Compare(b.since), cmp.Compare(a.id, b.id)) })
}

// idleSessions returns all live sessions of p, with their idle times as known to this node, and the
// per-principal limit, which bounds their number.
func (g *localStore) idleSessions(ctx context.Context, p record.Principal) (all []idleSession, limit uint64, err error) {
	// The creation was rejected based on the latest state, so read the latest state.
	view, _, err := g.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return nil, 0, err
	}
	defer view.Close()
	settings, err := view.SessionSettings(0)
	if err != nil {
		return nil, 0, err
	}
	live, err := g.liveSessions(view, p)
	for _, r := range live {
		since := view.Date(r.LastActive).Time()
		if seen, ok := g.activity.Seen(r.ID); ok && seen.After(since) {
			since = seen
		}
		if r.State == record.Terminating {
			since = time.Time{}
		}
		subscribed := slices.ContainsFunc(r.Attachments, func(b record.Attachment) bool { return len(b.Subscriptions) > 0 })
		unused := time.Since(view.Date(r.Created).Time()) < firstCallWithin
		all = append(all, idleSession{id: r.ID, since: since, shared: r.Transport == transportShared, subscribed: subscribed, unused: unused})
	}
	return all, settings.MaxPerPrincipal, err
}

// liveSessions returns the live sessions of p. There may be thousands of tombstones, so after one
// full scan it reads only the sessions that were live then and those created since. It falls back
// to a full scan if the result does not match the stored count.
func (g *localStore) liveSessions(view *fsm.View, p record.Principal) ([]record.Session, error) {
	count, err := view.SessionCountOf(0, p)
	if err != nil {
		return nil, err
	}
	if known, at := g.victims.last(p); len(known) > 0 {
		live, err := liveSince(view, p, known, recordIDsFrom(at.Add(-maxCreateDelay)))
		if err != nil || uint64(len(live)) == count {
			return live, err
		}
	}
	return liveSince(view, p, nil, "")
}

// liveSince returns the live sessions of p that are in known or have an ID greater than from.
func liveSince(view *fsm.View, p record.Principal, known []string, from string) (live []record.Session, err error) {
	for _, id := range known {
		if id > from {
			continue // covered by the range scan below
		}
		r, err := view.Session(0, id)
		if err != nil && fault.Of(err) != fault.NotFound {
			return nil, err
		}
		if err == nil && r.State.Live() {
			live = append(live, r)
		}
	}
	for r, err := range view.SessionsByUser(0, p, from) {
		if err != nil {
			return nil, err
		}
		if r.State.Live() {
			live = append(live, r)
		}
	}
	return live, nil
}

// fetchActivity updates list with the activity seen by other nodes and with the calls and streams
// open on any node. It waits at most limit for responses. The log alone is not enough, because
// activity is written only once per third of the TTL.
func (s *Sessions) fetchActivity(ctx context.Context, g *localStore, list []idleSession, limit time.Duration) {
	var q seenRequest
	for i := range list {
		if g == s.cluster || s.isExported(list[i].id) {
			q.Sessions = append(q.Sessions, list[i].id)
		}
	}
	var answers map[string]seenResponse
	if len(q.Sessions) > 0 {
		answers, _ = callPeers(ctx, s, limit, opSeen, q)
	}
	for i := range list {
		list[i].opened(s.openOf(list[i].id))
	}
	now := time.Now()
	for _, a := range answers {
		working, listening, called := setOf(a.Working), setOf(a.Listening), setOf(a.Called)
		for i := range list {
			list[i].opened(working[list[i].id], listening[list[i].id], called[list[i].id])
			ago, ok := a.Ago[list[i].id]
			if seen := now.Add(-time.Duration(ago) * time.Millisecond); ok && !list[i].since.IsZero() && seen.After(list[i].since) {
				list[i].since = seen
			}
		}
	}
}

func setOf(ids []string) map[string]bool {
	set := make(map[string]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// openOf reports whether a session has calls in flight (working) or GET streams (listening) on this
// node, and whether it is new and has made a call here (called).
func (s *Sessions) openOf(id string) (working, listening, called bool) {
	sh := s.shard(id)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubs[id]
	_, called = sh.called[id]
	return h != nil && len(h.calls) > 0, h != nil && len(h.listeners) > 0, called
}

// serveSeen reports to another node how long sessions have been idle here and what they have open.
func (s *Sessions) serveSeen(_ context.Context, from peer.From, q seenRequest) (seenResponse, error) {
	if len(q.Sessions) > seenBatch {
		return seenResponse{}, fault.New(fault.Invalid, "node %s queried %d sessions, the limit is %d", from.Node, len(q.Sessions), seenBatch)
	}
	a := seenResponse{Ago: make(map[string]uint64)}
	for _, id := range q.Sessions {
		if seen, ok := s.cluster.activity.Seen(id); ok {
			a.Ago[id] = uint64(max(0, time.Since(seen).Milliseconds()))
		}
		working, listening, called := s.openOf(id)
		if called {
			a.Called = append(a.Called, id)
		}
		if working {
			a.Working = append(a.Working, id)
		}
		if listening {
			a.Listening = append(a.Listening, id)
		}
	}
	return a, nil
}
