package router

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A source multiplexes one upstream's notifications to all subscriptions whose clients the upstream
// cannot distinguish (see sourceKey). The upstream thus sees one subscription per topic, however
// many clients share it.
//
// The source indexes its members by topic and puts each change into their outboxes without blocking
// on clients. Adding or removing a topic only marks the source as due. A background goroutine
// (reconcile, in topic_groups.go) then assigns the topics to groups and updates one listener per
// group. If notifications may have been lost, the source synthesizes an update so that clients read
// the resource again.
//
// A source is closed when its last member leaves. It is guarded by the table's lock, which must be
// held for all methods in this file except close.
type source struct {
	t *table
	sourceKey
	as upstream.Caller

	ctx   context.Context // canceled when the last member leaves
	crew  *supervise.Crew // runs the listeners and reconcile
	after <-chan struct{} // closed when the previous source has unsubscribed; may be nil
	ended chan struct{}

	members  int
	topics   map[subject]*topic
	lengths  map[int]int // number of resource topics by URI length
	tried    bool        // a listener has started or failed
	outdated bool        // the audience changed; members are moving to other sources

	groups      []*topicGroup
	fresh       []*topic      // topics without a group
	due         bool          // reconcile has work to do
	reconciling bool          // reconcile is running
	round       chan struct{} // closed when topics have been requested; nil if there are no waiters
}

// A topic is a subject with at least one subscriber.
type topic struct {
	subject
	requested     bool // subscribed by the sole client's own request, not by a listener
	subscriptions map[*subscription]catchUp
	state         topicState
	retry         bool // retry the upstream subscription
	group         *topicGroup
}

type topicState uint8

const (
	topicPending topicState = iota // not requested yet, or awaiting a response
	topicAccepted
	rejected
	failed // the upstream stream failed
)

// A catchUp is the notification that a client must receive once the upstream accepts a topic.
// Upstreams never report earlier changes, so the client has to read the resource again.
type catchUp uint8

const (
	catchUpNone       catchUp = iota
	catchUpSubscribed         // an update marked with metaSubscribed, if the client already relies on the subscription
	catchUpChange             // an ordinary change, because delivery of the topic was interrupted
)

func newSource(t *table, key sourceKey, as upstream.Caller) *source {
	src := &source{t: t, sourceKey: key, as: as, ended: make(chan struct{}), topics: make(map[subject]*topic), lengths: make(map[int]int)}
	src.crew, src.ctx = supervise.NewCrew(context.Background())
	return src
}

// close stops src and waits for its goroutines. It must be called without the table's lock.
func (src *source) close() {
	defer func() {
		src.t.mu.Lock()
		defer src.t.mu.Unlock()
		if src.t.sources[src.sourceKey] == src {
			delete(src.t.sources, src.sourceKey)
		}
		close(src.ended)
	}()
	src.crew.Stop()
}

// add subscribes s to the subject of w.
func (src *source) add(s *subscription, w wantedSubject, owed catchUp) {
	t := src.topics[w.subject]
	if t == nil {
		t = &topic{subject: w.subject, requested: w.requested && src.only != nil, subscriptions: make(map[*subscription]catchUp)}
		src.topics[w.subject], src.fresh = t, append(src.fresh, t)
		if w.method == mcp.ResourceUpdated {
			src.lengths[len(w.uri)]++
		}
		src.wake()
	}
	src.retryTopic(w.subject) // a resource that was rejected earlier may exist now
	if owed == catchUpSubscribed && (w.requested || w.method != mcp.ResourceUpdated) {
		owed = catchUpNone
	}
	t.subscriptions[s] = owed
	if t.state == topicAccepted {
		j := src.t.authorizer()
		sendCatchUp(s, t, &catchUpChanges{server: src.alias}, &j)
	}
}

// remove unsubscribes s from a subject.
func (src *source) remove(s *subscription, of subject) {
	t := src.topics[of]
	if t == nil {
		return
	}
	if delete(t.subscriptions, s); len(t.subscriptions) > 0 {
		return
	}
	delete(src.topics, of)
	if of.method == mcp.ResourceUpdated {
		if src.lengths[len(of.uri)]--; src.lengths[len(of.uri)] == 0 {
			delete(src.lengths, len(of.uri))
		}
	}
	if t.group != nil {
		t.group.remove(t)
		src.wake()
	}
}

// retryTopic retries a topic that the upstream has not accepted. If the upstream never accepted the
// topic's group, another topic may be the cause, so this topic moves to a different group.
func (src *source) retryTopic(of subject) {
	switch t := src.topics[of]; {
	case t == nil || t.group == nil:
	case src.modern && t.group.asked && !t.group.established && len(t.group.topics) > 1:
		t.group.remove(t)
		src.fresh = append(src.fresh, t)
		src.resetTopic(t)
	case t.state == rejected:
		t.retry, t.group.grown = true, true
		src.resetTopic(t)
	}
}

func (src *source) resetTopic(t *topic) {
	if t.state != topicPending && t.method == mcp.ResourceUpdated {
		for s, owed := range t.subscriptions {
			t.subscriptions[s] = max(owed, catchUpSubscribed)
		}
	}
	t.state = topicPending
	src.wake()
}

// recordResponse records the upstream's response for a topic. If gap is true, changes may have been
// missed.
func (src *source) recordResponse(t *topic, state topicState, gap bool, j *noticeAuthorizer) {
	before := t.state
	t.state = state
	if gap && before != topicPending {
		src.notifyGap(t, j)
	}
	if before == topicAccepted || state != topicAccepted {
		return
	}
	d := &catchUpChanges{server: src.alias}
	for s := range t.subscriptions {
		sendCatchUp(s, t, d, j)
	}
}

// catchUpChanges caches the changes that sendCatchUp queues for one topic. Each is created on first
// use.
type catchUpChanges struct {
	server string
	byKind [catchUpChange + 1]*change
}

// sendCatchUp queues the notification that s must receive for t.
func sendCatchUp(s *subscription, t *topic, d *catchUpChanges, j *noticeAuthorizer) {
	owed := t.subscriptions[s]
	t.subscriptions[s] = catchUpNone
	if owed == catchUpNone || t.method == "" || !s.relied {
		return
	}
	if d.byKind[owed] == nil {
		d.byKind[owed] = changeAt(d.server, t.subject).in(j.now)
		d.byKind[owed].synthetic = owed == catchUpSubscribed
	}
	if n := d.byKind[owed].notice(s.joined); !s.outbox.has(n) && j.allows(s, n) {
		s.put(n)
	}
}

// notifyGap synthesizes a change for t after notifications may have been lost.
func (src *source) notifyGap(t *topic, j *noticeAuthorizer) {
	if t.method != "" {
		src.broadcast(t, changeAt(src.alias, t.subject).in(j.now), j)
	}
}

// subjectOf returns the subject of an upstream's notification.
func subjectOf(m *mcp.Message) subject {
	switch {
	case m.Method() == mcp.ResourceUpdated:
		uri, _ := mcp.Text(mcp.Field(m.Params(), "uri"))
		return resource(uri)
	case isListChange(m.Method()):
		return subject{method: m.Method()}
	default:
		return subject{}
	}
}

// fanOut delivers a notification received on a group to its subscribers. URIs are matched by
// prefix, because servers can report subresources. A notification can also match no topic, because
// upstream sessions can be shared.
func (src *source) fanOut(on *topicGroup, about subject, m *mcp.Message) {
	c, j := changeAt(src.alias, about), src.t.authorizer()
	c.in(j.now).original = m
	to := func(of subject) {
		if t := src.topics[of]; t != nil && t.group == on {
			src.broadcast(t, c, &j)
		}
	}
	switch {
	case about.method != mcp.ResourceUpdated:
		to(about)
	case len(src.lengths) <= len(about.uri):
		for n := range src.lengths {
			if n <= len(about.uri) {
				to(resource(about.uri[:n]))
			}
		}
	default:
		for n := range len(about.uri) + 1 {
			to(resource(about.uri[:n]))
		}
	}
}

// broadcast queues a change for every subscriber of t that is allowed to see it.
func (src *source) broadcast(t *topic, c *change, j *noticeAuthorizer) {
	whole := changeAt(src.alias, t.subject).in(j.now) // fallback for full outboxes
	for s := range t.subscriptions {
		switch n := c.notice(s.joined); {
		case s.stopped || !j.allows(s, n):
		case t.method == "":
			if src.audience.Delivers(s.joined) && len(s.outbox.others) < maxWaiting && s.feed.reserve(n) {
				s.outbox.others = append(s.outbox.others, n)
				s.markPending()
			}
		case c.original == nil || s.outbox.fits(n) && s.feed.reserve(n):
			s.put(n)
		default:
			s.put(whole.notice(s.joined))
		}
	}
}

// fail marks a topic as failed. Subscriptions at an aggregate continue without it, and
// subscriptions at a single-upstream endpoint end with err.
func (src *source) fail(t *topic, err error) {
	t.state = failed
	for s := range t.subscriptions {
		if !s.joined {
			s.stop(err)
		}
	}
}

// markOutdated marks src as outdated and makes its members look for new sources.
func (src *source) markOutdated() {
	src.outdated = true
	for _, t := range src.topics {
		for s := range t.subscriptions {
			s.markDirty()
		}
	}
	src.progressed()
}

// progress returns a channel that is closed when the upstream subscriptions next advance.
func (src *source) progress() <-chan struct{} {
	if src.round == nil {
		src.round = make(chan struct{})
	}
	return src.round
}

func (src *source) progressed() {
	if src.round != nil {
		close(src.round)
		src.round = nil
	}
}
