package router

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// A source is one upstream as all subscriptions hear it whose clients it cannot tell apart. It knows who
// wants what, and hands each change to them; how the upstream is asked for it is in lanes.go. It lives
// while it has members. The table's lock guards it, and is held for all that is in this file.
type source struct {
	t *table
	sourceKey
	as upstream.Caller

	ctx   context.Context // ends when the last member has left
	crew  *supervise.Crew // of its listeners, and of who keeps them
	after <-chan struct{} // closed when the source before it has taken back what it asked for; nil: there was none
	ended chan struct{}

	members  int
	topics   map[subject]*topic
	lengths  map[int]int // how many resources have a URI of each length
	tried    bool        // a listener has begun, or failed
	outdated bool        // its members no longer belong together, and are looking for other sources

	lanes   []*lane
	fresh   []*topic      // that have no lane yet
	due     bool          // there is something for keep to do
	keeping bool          // keep runs
	round   chan struct{} // closed when topics have been asked for; nil: nobody waits for that
}

// A topic is a subject that somebody wants to hear of.
type topic struct {
	subject
	requested     bool // the upstream session is told of it by the requests of its one client, not by a listener
	subscriptions map[*subscription]debt
	state         topicState
	again         bool // the upstream is to be asked once more
	lane          *lane
}

type topicState uint8

const (
	unasked topicState = iota // or not answered yet
	agreed
	refused
	failed // the upstream cannot be listened to
)

// A debt is what a client is told when the upstream has agreed to tell of a topic. What has happened
// before is never reported, so the client has to look again.
type debt uint8

const (
	oweNothing debt = iota
	oweBegun        // that it begins to hear of a resource, unless it has not relied on that yet
	oweChange       // a change: it has heard of the topic before, and then not for a moment
)

func newSource(t *table, key sourceKey, as upstream.Caller) *source {
	src := &source{t: t, sourceKey: key, as: as, ended: make(chan struct{}), topics: make(map[subject]*topic), lengths: make(map[int]int)}
	src.crew, src.ctx = supervise.NewCrew(context.Background())
	return src
}

// close ends src, and waits for that. It alone is called without the lock.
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

// add has s hear of something.
func (src *source) add(s *subscription, w wish, owed debt) {
	t := src.topics[w.subject]
	if t == nil {
		t = &topic{subject: w.subject, requested: w.requested && src.only != nil, subscriptions: make(map[*subscription]debt)}
		src.topics[w.subject], src.fresh = t, append(src.fresh, t)
		if w.method == mcp.ResourceUpdated {
			src.lengths[len(w.uri)]++
		}
		src.wake()
	}
	src.askAgain(w.subject) // what was not there for somebody else may be there by now
	if owed == oweBegun && (w.requested || w.method != mcp.ResourceUpdated) {
		owed = oweNothing
	}
	t.subscriptions[s] = owed
	if t.state == agreed {
		j := src.t.judge()
		pay(s, t, &debts{server: src.alias}, &j)
	}
}

// remove is the reverse of add.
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
	if t.lane != nil {
		t.lane.remove(t)
		src.wake()
	}
}

// askAgain has the upstream asked once more for a topic that it has not agreed to. If it has not agreed
// to any of that lane the fault may be with another topic, so this one leaves.
func (src *source) askAgain(of subject) {
	switch t := src.topics[of]; {
	case t == nil || t.lane == nil:
	case src.modern && t.lane.asked && !t.lane.stood && len(t.lane.topics) > 1:
		t.lane.remove(t)
		src.fresh = append(src.fresh, t)
		src.unask(t)
	case t.state == refused:
		t.again, t.lane.grown = true, true
		src.unask(t)
	}
}

func (src *source) unask(t *topic) {
	if t.state != unasked && t.method == mcp.ResourceUpdated {
		for s, owed := range t.subscriptions {
			t.subscriptions[s] = max(owed, oweBegun)
		}
	}
	t.state = unasked
	src.wake()
}

// answered notes what the upstream has said to a topic. With gap set it may have changed unheard.
func (src *source) answered(t *topic, state topicState, gap bool, j *judge) {
	before := t.state
	t.state = state
	if gap && before != unasked {
		src.missed(t, j)
	}
	if before == agreed || state != agreed {
		return
	}
	d := &debts{server: src.alias}
	for s := range t.subscriptions {
		pay(s, t, d, j)
	}
}

// debts are the changes that pay the debts of one topic, each made when it is first needed.
type debts struct {
	server string
	paidBy [oweChange + 1]*change
}

// pay tells the client of s what it is owed for t.
func pay(s *subscription, t *topic, d *debts, j *judge) {
	owed := t.subscriptions[s]
	t.subscriptions[s] = oweNothing
	if owed == oweNothing || t.method == "" || !s.relied {
		return
	}
	if d.paidBy[owed] == nil {
		d.paidBy[owed] = changeAt(d.server, t.subject)
		d.paidBy[owed].begun = owed == oweBegun
	}
	if n := d.paidBy[owed].notice(s.joined); !s.outbox.has(n) && j.allows(s, n) {
		s.put(n)
	}
}

// missed says that everything which the upstream would have told of a topic may have happened.
func (src *source) missed(t *topic, j *judge) {
	if t.method != "" {
		src.tell(t, changeAt(src.alias, t.subject), j)
	}
}

// subjectOf is what a notification of an upstream is about.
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

// spread hands what the upstream has said on a lane to all who want to hear it. Servers may tell of a
// part of what was subscribed to, and of what nobody here has: their sessions may be shared.
func (src *source) spread(on *lane, about subject, m *mcp.Message) {
	c, j := changeAt(src.alias, about), src.t.judge()
	c.said = m
	to := func(of subject) {
		if t := src.topics[of]; t != nil && t.lane == on {
			src.tell(t, c, &j)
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

// tell puts a change into the outbox of everybody who wants to hear of a topic, and may.
func (src *source) tell(t *topic, c *change, j *judge) {
	whole := changeAt(src.alias, t.subject) // for those who have no room for c
	for s := range t.subscriptions {
		switch n := c.notice(s.joined); {
		case s.stopped || !j.allows(s, n):
		case t.method == "":
			if len(s.outbox.others) < maxWaiting && s.feed.takes(n) {
				s.outbox.others = append(s.outbox.others, n)
				s.stir()
			}
		case c.said == nil || s.outbox.fits(n) && s.feed.takes(n):
			s.put(n)
		default:
			s.put(whole.notice(s.joined))
		}
	}
}

// fail notes that a topic cannot be heard. The aggregate goes on without it; the endpoint of one
// upstream has nothing more to send.
func (src *source) fail(t *topic, err error) {
	t.state = failed
	for s := range t.subscriptions {
		if !s.joined {
			s.stop(err)
		}
	}
}

// outdate sends the members to look for other sources.
func (src *source) outdate() {
	src.outdated = true
	for _, t := range src.topics {
		for s := range t.subscriptions {
			s.turn()
		}
	}
	src.progressed()
}

// progress is closed when the upstream has been asked for more.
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
