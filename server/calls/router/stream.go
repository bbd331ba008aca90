package router

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Listen serves a GET request, which opens a session's standalone stream or resumes a call's
// stream. An attempt to resume a modern request's stream receives an error response.
func (r *Router) Listen(ctx context.Context, q *exchange.Request, s exchange.Stream) error {
	if response, ok := r.sessions.Broken(q.Caller.Principal, q.LastEventID, q.ID); ok {
		return s.Send(sse.Event{Data: response})
	}
	if !q.HasSession {
		return errNoSuchStream()
	}
	l, err := r.awaitLive(ctx, q)
	if fault.Of(err) == fault.Unavailable {
		return s.Send(exchange.ComeBack(q.LastEventID))
	}
	if err != nil {
		return err
	}
	if mark := r.host.Mark(); mark != nil && string(mcp.Field(l.Record.ClientInfo, mcp.MetaCluster)) == string(mark) {
		return errNoSuchStream() // the cluster would listen to itself in a loop
	}
	e, _, err := r.enter(ctx, q)
	if err != nil {
		return err
	}
	e = e.forStream()
	o := session.ListenOptions{
		RequestID:   q.ID,
		LastEventID: q.LastEventID,
		Shared:      q.Connection != nil,
		CatchesUp:   e.joined(), // a single upstream can have other lists for each session
		Source: func(ctx context.Context, to *session.Listener, gap bool) error {
			return r.source(ctx, q, e, l, to, gap)
		},
		Resume: func(c *session.Call, u session.ResumePoint) (*mcp.Message, error) { return r.resume(q, l, c, u) },
	}
	if !e.joined() { // an aggregate cannot tell which upstream the progress is for
		o.Progress = func(m *mcp.Message) { // also for requests that outlive the stream
			_ = r.notify(context.WithoutCancel(ctx), q, dispatch.ForUpstream(q.Alias, false, m), l)
		}
	}
	return r.sessions.Listen(ctx, l, s, o)
}

const (
	sessionWait         = 5 * time.Second // how long a GET waits for its session to reach this node
	sessionPollInterval = 100 * time.Millisecond
)

// awaitLive is like live, but retries Unavailable errors for up to sessionWait, because this node
// may be lagging.
func (r *Router) awaitLive(ctx context.Context, q *exchange.Request) (*session.Live, error) {
	ctx, cancel := context.WithTimeout(ctx, sessionWait)
	defer cancel()
	for {
		l, err := r.live(ctx, q)
		if fault.Of(err) != fault.Unavailable || wait.Sleep(ctx, sessionPollInterval) != nil {
			return l, err
		}
	}
}

// source sends notifications outside calls to a session's client until ctx is done. It follows
// changes to the session, because subscriptions can be made on any node. After a gap, it sends an
// event for each subscription.
func (r *Router) source(ctx context.Context, q *exchange.Request, e endpoint, l *session.Live, to *session.Listener, gap bool) error {
	c := &sessionClient{r: r, q: q, e: e, to: to}
	changed, stop := r.sessions.Follow(l.Record.ID)
	defer stop()
	c.subscribe(ctx, l, gap).run(ctx, changed) // changed fires immediately, which creates the memberships
	return cmp.Or(c.err, context.Cause(ctx))
}

// subscribe starts the stream's subscription. Its frame must be off the stack while the stream waits: the
// runtime halves a stack of 16 KiB only if less than 3,296 bytes are in use (see TestAnIdleStreamStaysSmall).
func (c *sessionClient) subscribe(ctx context.Context, l *session.Live, gap bool) *feed {
	r, q, e, to := c.r, c.q, c.e, c.to
	c.setSession(l)
	c.refresh(ctx) // pick up changes made before Follow
	s := r.table.newSubscription(e, allLists, c)
	s.relied = true
	f := r.table.enter(s, nil, c.send)
	if e.joined() {
		now := r.sessions.Now()
		lists := r.changes.missed(e, to, now)
		if id := q.Caller.Identity; id != nil && id.Issued.Sub(l.Record.Created) > issuerSkew && to.Missed(now) {
			lists = allLists // a renewed token can have other groups
		}
		if q.Caller.DirectoryGroups && to.Missed(session.CommittedAt(q.Caller.Provisioned)) {
			lists = allLists
		}
		s.enqueue(lists.notices(), false)
	}
	if gap {
		s.enqueue(r.noticesAfterGap(e, c.interests()), false)
	}
	s.start()
	return f
}

// issuerSkew is the usual limit of the difference between the clocks of an issuer and the cluster.
const issuerSkew = time.Second

var allLists = filter{Tools: true, Prompts: true, Resources: true}

// A sessionClient is the client of a session's GET stream.
type sessionClient struct {
	r  *Router
	q  *exchange.Request
	e  endpoint
	to *session.Listener

	seen atomic.Pointer[seen] // the session as last read
	err  error                // why the subscription ended
}

type seen struct {
	live   *session.Live
	wanted []interest
}

func (s *sessionClient) setSession(l *session.Live) {
	s.seen.Store(&seen{l, interestsOf(l, s.e.joined())})
}

// refresh reloads the session. On error it retains the previous state.
func (s *sessionClient) refresh(ctx context.Context) {
	l := s.seen.Load().live
	if now, err := s.r.sessions.Get(ctx, l.ID, l.Record.Principal); err == nil {
		s.setSession(now)
	}
}

func (s *sessionClient) interests() []interest { return s.seen.Load().wanted }

// targets returns the upstreams that can send notifications to the session. A modern upstream sends
// only what was requested, and an upstream that the session has not opened sends nothing.
func (s *sessionClient) targets() []target {
	now := s.seen.Load()
	var targets []target
	for _, alias := range s.e.sources(now.live) {
		modern := s.r.isModern(alias, now.live)
		wishes := wantedSubjectsAt(s.e, alias, allLists, now.wanted, func(i interest) bool { return !modern && i.events&record.EventCreate == 0 })
		if !s.e.joined() || len(wishes) > 0 || !modern && now.live.Protocol(alias) != "" {
			targets = append(targets, target{alias, modern, append(wishes, wantedSubject{})})
		}
	}
	return targets
}

func (s *sessionClient) caller(alias string) (upstream.Caller, error) {
	caller, _, err := s.r.sessionCaller(s.q, alias, s.seen.Load().live)
	return caller, err
}

func (s *sessionClient) ended(err error) { s.err = err }

// request forwards an upstream's request to the client and returns the response.
func (s *sessionClient) request(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.r.inputTimeout, fault.New(fault.Timeout, "the client did not respond within %v", s.r.inputTimeout))
	defer cancel()
	return forwardToLegacyClient(s.q, m, s.seen.Load().live, func(m *mcp.Message) (*mcp.Message, error) { return s.to.Ask(ctx, m) })
}

// send delivers a batch. It ignores errors, because the feed's context is canceled when the client
// disconnects or opens a newer stream.
func (s *sessionClient) send(batch []delivery) {
	for _, d := range batch {
		if d.method == "" {
			s.other(d.server, d.message)
		} else {
			_ = s.to.Notify(d.message)
		}
	}
}

// other sends an upstream notification that is not a change.
func (s *sessionClient) other(alias string, m *mcp.Message) {
	l := s.seen.Load().live
	path := eras{client: l.Version(), upstream: cmp.Or(l.Protocol(alias), s.r.listedVersion(alias))}
	if m = toLegacyNotification(path, m); m != nil && passesLogLevel(l, m) {
		_ = s.to.Notify(m)
	}
}

// toLegacyNotification converts an upstream notification outside a call to the legacy era. It
// returns nil if there is no equivalent.
func toLegacyNotification(path eras, m *mcp.Message) *mcp.Message {
	if m.Method() == mcp.TaskStatus || mcp.ModernOnly(m.Method()) {
		return nil
	}
	if path.differ() && m.Params() != nil {
		return m.WithParams(mcp.WithoutProtocolMeta(m.Params()))
	}
	return m
}

// passesLogLevel reports whether m passes the session's log level. Messages other than log messages
// always pass. Filtering is needed because a shared upstream session uses the most verbose level of
// its clients.
func passesLogLevel(l *session.Live, m *mcp.Message) bool {
	if m.Method() != mcp.LogMessage || l.Record.LogLevel == "" {
		return true
	}
	level, _ := mcp.Text(mcp.Field(m.Params(), "level"))
	return mcp.Severity(level) >= mcp.Severity(l.Record.LogLevel)
}
