package router

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// readyWait is how long the acknowledgment of a subscription waits for the upstream streams. An
// acknowledged client can make a change immediately and expects to be notified.
const readyWait = 3 * time.Second

var errBroken = fault.New(fault.Internal, "this node can no longer serve the subscription").WithHint("subscribe again")

// A subscription is the set of notifications that one client receives through subscriptions/listen
// (listen.go) or a session's GET stream (stream.go). It is an entry in the table and has no
// goroutine. Its request owns it until start is called, and its feed owns it afterward.
type subscription struct {
	t      *table
	e      endpoint
	lists  filter // the lists whose changes are delivered
	client client

	// Accessed only by the owner.
	memberships []*membership

	// The remaining fields are adjacent because delivering a change reads them for every
	// subscription.
	id     mcp.ID // ID of the subscriptions/listen, included in every message; "" in a session
	joined bool   // caches e.joined()

	// Guarded by the table's lock.
	relied     bool // the client assumes that it receives all changes from now on
	started    bool // owned by the feed
	dirty      bool // needs reevaluation
	stopped    bool // must end
	filled     bool // is in feed.filled
	pending    bool // is in feed.pending
	feed       *feed
	seen       viewKey // the view at the last reevaluation, if joined; a key avoids retaining a view per client
	rules      *access.Policy
	visibility dispatch.Visibility // derived from rules
	outbox     outbox
	err        error // why it ends; nil for a graceful end or a disconnected client
}

// A client is the receiving end of a subscription. Only the subscription's owner calls refresh and
// ended.
type client interface {
	// refresh updates the state that the other methods return.
	refresh(ctx context.Context)
	// interests returns the subscribed resources.
	interests() []interest
	// targets returns the upstreams to listen to.
	targets() []target
	// caller returns the identity with which to listen to an upstream.
	caller(alias string) (upstream.Caller, error)
	// ended is called once when a started subscription ends.
	ended(err error)
}

func (t *table) newSubscription(e endpoint, lists filter, c client) *subscription {
	s := &subscription{t: t, e: e, joined: e.joined(), lists: lists, client: c}
	if s.joined {
		s.seen = e.viewAt(t.now())
	}
	return s
}

// reevaluate updates s to match its client, the catalog and the access rules.
func (s *subscription) reevaluate(ctx context.Context) {
	s.client.refresh(ctx)
	if s.joined { // only aggregates derive resource events from the catalog
		now := s.e.viewAt(s.t.now())
		s.t.mu.Lock()
		seen := s.seen
		s.seen = now
		s.t.mu.Unlock()
		if now != seen && len(s.client.interests()) > 0 {
			s.compare(s.t.view(seen.unfiltered, seen.by), s.t.view(now.unfiltered, now.by))
		}
	}
	s.reconcile()
}

// skip advances s past a batch that does not affect it, so that s does not retain an old catalog.
func (s *subscription) skip(b *changeBatch) {
	if b.before.catalog == b.now.catalog {
		return
	}
	was, is := s.e.viewAt(stateSnapshot{b.before.catalog, b.now.rules}).unfiltered, s.e.viewAt(b.now).unfiltered
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	switch s.seen.unfiltered {
	case is:
	case was:
		s.seen.unfiltered = is
	default:
		s.markDirty()
	}
}

// compare queues events for the resources that were created or deleted between two views. It
// retries the upstream subscription of a created resource, because some upstreams reject
// subscriptions to missing resources.
func (s *subscription) compare(before, now *catalog.View) {
	for _, i := range s.client.interests() {
		i.forEachChange(before, now, func(uri string, e record.Events) {
			c := changeAt(i.server, resource(uri)).in(s.t.now())
			c.event = e
			s.t.mu.Lock()
			defer s.t.mu.Unlock()
			if n := c.notice(true); s.outbox.fits(n) {
				s.put(n)
			} else {
				s.put((&change{server: i.server, subject: resource(i.uri), event: e}).in(s.t.now()).notice(true))
			}
			if p := s.membershipAt(i.server); p != nil && e == record.EventCreate {
				p.source.retryTopic(resource(i.uri))
			}
		})
	}
}

// remove removes s from the table.
func (s *subscription) remove() {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	for _, p := range s.memberships {
		s.quit(p)
	}
	s.memberships, s.stopped = nil, true
	delete(s.feed.subscriptions, s)
	if len(s.feed.subscriptions) == 0 {
		wait.Wake(s.feed.wakeup)
	}
}

// await waits up to readyWait until every topic of s is accepted, rejected or failed. It returns an
// error if the subscription has failed.
func (s *subscription) await(ctx context.Context) error {
	late := time.NewTimer(readyWait)
	defer late.Stop()
	for {
		progress, turned, err := s.awaited()
		switch {
		case err != nil:
			return err
		case turned:
			s.reevaluate(ctx)
			continue
		case progress == nil:
			return nil
		}
		select {
		case <-progress:
		case <-late.C:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// awaited returns a channel that is closed when a pending topic of s may have been resolved, or nil
// if no topic is pending.
func (s *subscription) awaited() (progress <-chan struct{}, turned bool, err error) {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	if turned, s.dirty = s.dirty, false; turned || s.stopped {
		return nil, turned, s.err
	}
	for _, p := range s.memberships {
		if slices.ContainsFunc(p.wanted, func(w wantedSubject) bool { return p.source.topics[w.subject].state == topicPending }) {
			return p.source.progress(), false, nil
		}
	}
	return nil, false, nil
}

// markAcknowledged is called just before the acknowledgment. From then on, the client is notified
// when an upstream subscription begins late. It returns the public URIs that will get no
// notifications, because the upstream rejected them and no catalog events were requested.
func (s *subscription) markAcknowledged() (public []string) {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	s.relied = true
	for _, i := range s.client.interests() {
		if p := s.membershipAt(i.server); p != nil && i.events == record.EventUpdate && p.source.topics[resource(i.uri)].state == rejected {
			public = append(public, i.public)
		}
	}
	return public
}

// start hands s over to its feed.
func (s *subscription) start() {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	s.started = true
	if len(s.outbox.changes) > 0 {
		s.fill()
	}
	if s.dirty || s.stopped || len(s.outbox.others) > 0 {
		s.markPending()
	}
}

// cancel stops s because its request has ended.
func (s *subscription) cancel(ctx context.Context) {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	s.interrupt(ctx)
}

// enqueue adds changes to the outbox. If turn is true, it also schedules a reevaluation of s.
func (s *subscription) enqueue(notices []*notice, turn bool) {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	for _, n := range notices {
		if n.method == mcp.ResourceUpdated || s.lists.includes(n.method) {
			s.put(n)
		}
	}
	if turn {
		s.markDirty()
	}
}

// The methods below require the table's lock.

// put adds a change to the outbox.
func (s *subscription) put(n *notice) {
	s.outbox.put(n)
	s.fill()
}

// markDirty schedules a reevaluation of s.
func (s *subscription) markDirty() {
	s.dirty = true
	s.markPending()
}

// stop schedules the end of s, unless s is already stopped.
func (s *subscription) stop(err error) {
	if !s.stopped {
		s.stopped, s.err = true, err
		s.markPending()
	}
}

// interrupt ends s because ctx is done. If the directory has changed its caller's groups, the client first learns
// that its lists have changed: it may take a while to subscribe again, and a modern client is not notified then.
func (s *subscription) interrupt(ctx context.Context) {
	if !s.stopped && errors.Is(context.Cause(ctx), exchange.ErrPermissionsChanged) && s.e.caller().DirectoryGroups {
		s.outbox.others = append(s.outbox.others, s.lists.notices()...)
	}
	s.stop(nil)
}

func (s *subscription) fill() {
	if f := s.feed; s.started && !s.filled {
		if s.filled, f.filled = true, append(f.filled, s); len(f.filled) == 1 {
			wait.Wake(f.fill)
		}
	}
}

func (s *subscription) markPending() {
	if f := s.feed; s.started && !s.pending {
		s.pending, f.pending = true, append(f.pending, s)
		wait.Wake(f.wakeup)
	}
}

// changes empties the outbox of changes and appends those that the client is still allowed to see
// to batch.
func (s *subscription) changes(batch []delivery, j *noticeAuthorizer) []delivery {
	s.filled = false
	for _, n := range s.outbox.changes {
		if j.allows(s, n) {
			batch = append(batch, delivery{s, n})
		}
	}
	s.outbox.changes, s.outbox.one[0] = nil, nil
	return batch
}

// A noticeAuthorizer authorizes notices against one snapshot of the access rules. It caches its
// last decision, which applies to all clients with the same permissions.
type noticeAuthorizer struct {
	now        stateSnapshot
	visibility dispatch.Visibility
	of         *notice
	allowed    bool
}

func (t *table) authorizer() noticeAuthorizer { return noticeAuthorizer{now: t.now()} }

// allows reports whether the client of s is allowed to read the resource of n, which can be below the
// subscribed resource.
func (j *noticeAuthorizer) allows(s *subscription, n *notice) bool {
	if n.method != mcp.ResourceUpdated {
		return true
	}
	if s.joined && s.e.isVirtual() && !s.e.viewAt(j.now).unfiltered.Reaches(n.server, n.uri) {
		return false // a permission on the virtual server covers every URI
	}
	if s.rules != j.now.rules {
		s.rules, s.visibility = j.now.rules, s.e.visibility(j.now)
	}
	if j.of != n || j.visibility != s.visibility {
		j.of, j.visibility, j.allowed = n, s.visibility, s.visibility.Reads(n.server, n.uri)
	}
	return j.allowed
}
