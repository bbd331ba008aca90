package router

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/requeststate"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// Config configures a Router.
type Config struct {
	Sessions   *session.Sessions
	Dispatcher *dispatch.Dispatcher // dispatcher to the upstreams
	Catalog    *catalog.Catalog     // items that aggregates serve
	Access     *access.Access       // access rules; nil means no rules

	// Gate, if not nil, makes the router decide each message under one configuration. Readmit, if not
	// nil, repeats the transport's checks for a request that arrived before the configuration was
	// loaded.
	Gate    *configgate.Gate
	Readmit func(*exchange.Request) error

	// Disconnected, if not nil, reports whether a user has no account at an upstream that requires one.
	Disconnected func(alias string, user record.Principal) bool

	// Handoffs links the retries of a modern client to their call at a modern upstream. If it is nil, each
	// retry is a separate call.
	Handoffs *handoff.Table

	// Mark returns this cluster's mark (catalog.Mark), which is used to detect an upstream that
	// loops back to this cluster.
	Mark func() []byte

	// StreamAfter is how long an upstream may take before the response becomes an event stream.
	// Zero means DefaultStreamAfter, or 2 s for Node.js clients.
	StreamAfter time.Duration

	// ApprovalHold is how long a call waits for its approval. Zero means ApprovalHoldDefault.
	ApprovalHold time.Duration

	// Tasks configures the storage of tasks. Its Keys also seal request states. If it has no Node, there
	// are no tasks, and modern clients receive no input requests from legacy upstreams.
	Tasks TaskStorage

	// InputTimeout is how long a call waits for input from the client, if the gateway translates or stores
	// the request. Zero means DefaultInputTimeout.
	InputTimeout time.Duration

	// PromoteAfter is how long an upstream can be silent before the call becomes a task. Zero means
	// DefaultPromoteAfter, and a negative value means never.
	PromoteAfter time.Duration

	// Ended, if not nil, receives the outcome of each call that has outlived its client's message.
	Ended func(*exchange.Message)

	// NoAppNames disables the unprefixed tool names that the views of MCP Apps call.
	NoAppNames bool

	// PortalURL, if set, is recommended to users who are not allowed to use anything.
	PortalURL string

	Version string       // gateway version reported to clients of an aggregate
	Logger  *slog.Logger // nil discards logs
}

// TaskStorage holds the node that tasks are stored through, and their limits.
type TaskStorage = task.Config

// A Router is the exchange.Handler of a node. It is safe for concurrent use.
type Router struct {
	sessions   *session.Sessions
	dispatcher *dispatch.Dispatcher
	catalog    *catalog.Catalog
	access     *access.Access
	gate       *configgate.Gate
	readmit    func(*exchange.Request) error
	mark       func() []byte
	log        *slog.Logger

	streamAfter  time.Duration // see streamDelay
	approvalHold time.Duration
	appNames     bool
	portalURL    string
	envelopes    *requeststate.Sealer // nil without tasks
	inputTimeout time.Duration
	promoteAfter time.Duration

	tasks      *task.Tasks
	keys       session.Sealer
	ended      func(*exchange.Message)
	background background
	handoffs   *handoff.Table

	inFlight     inFlight
	disconnected func(alias string, user record.Principal) bool

	draining      context.Context // canceled by Drain
	startDraining context.CancelFunc

	profiles     profiles
	relisting    singleflight.Group // deduplicates upstream tool lookups; see checkMirrored
	declarations *declarations

	serverInfo     []byte // reported by aggregates
	lists          lists
	requestedPages bytecache.Cache[pageKey, struct{}]
	views          views
	searches       bytecache.Cache[searchKey, *searches]
	table          *table
	changes        changes
	idle           spuriousChanges
	watching       shares
	lookups        lookups
}

var _ exchange.Handler = (*Router)(nil)

// New returns a Router. The caller must call Run, or tasks do not work, revocations end no call, and no
// list changes are announced.
func New(c Config) *Router {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Access == nil {
		c.Access = access.New(access.Config{})
	}
	if c.Readmit == nil {
		c.Readmit = func(*exchange.Request) error { return nil }
	}
	if c.Disconnected == nil {
		c.Disconnected = func(string, record.Principal) bool { return false }
	}
	if c.Ended == nil {
		c.Ended = func(*exchange.Message) {}
	}
	r := &Router{
		gate: c.Gate, readmit: c.Readmit, disconnected: c.Disconnected, handoffs: c.Handoffs,
		inFlight: inFlight{changed: make(chan struct{}, 1), calls: make(map[*watchedCall]struct{})},
		sessions: c.Sessions, dispatcher: c.Dispatcher, catalog: c.Catalog, access: c.Access, mark: c.Mark, log: c.Logger,
		streamAfter:  c.StreamAfter,
		approvalHold: cmp.Or(c.ApprovalHold, ApprovalHoldDefault),
		appNames:     !c.NoAppNames,
		portalURL:    c.PortalURL,
		inputTimeout: cmp.Or(c.InputTimeout, DefaultInputTimeout),
		promoteAfter: cmp.Or(c.PromoteAfter, DefaultPromoteAfter),
		keys:         c.Tasks.Keys, ended: c.Ended, background: background{log: c.Logger},
		profiles: profiles{Limit: maxProfileBytes}, declarations: newDeclarations(),
		serverInfo: serverInfoOf(c.Version), lists: lists{Limit: maxPages}, views: views{Limit: maxViews},
		searches: bytecache.Cache[searchKey, *searches]{Limit: allSearchBytes}, requestedPages: bytecache.Cache[pageKey, struct{}]{Limit: maxRequestedPages},
	}
	if c.Tasks.Node != nil {
		r.tasks = task.New(c.Tasks)
		r.tasks.RevokeUnowned(r.isTaskRevoked, r.cancelAtUpstream)
		r.envelopes = requeststate.New(c.Tasks.Keys, func() uint32 { return c.Tasks.Node.Meta().ClusterVersion }, r.inputTimeout)
		r.dispatcher.SetEnvelopes(r.envelopes)
		r.dispatcher.SetClaims(&task.Claims{Tasks: r.tasks, InputTimeout: r.inputTimeout, Lifetime: r.background.context, Go: r.background.run})
	}
	r.background.lifetime, r.background.cancel = context.WithCancel(context.Background())
	r.draining, r.startDraining = context.WithCancel(context.Background())
	r.table = newTable(r.dispatcher, r.now, r.view, r.log)
	r.changes.wake, r.changes.newest.rules = make(chan struct{}, 1), r.access.Now()
	r.catalog.Watch(func(before, now *catalog.Snapshot) {
		r.Recheck()
		r.recordChange(func(b *changeBatch) { b.addCatalog(before, now) })
	})
	r.access.Watch(func() {
		r.Recheck()
		r.recordChange(func(b *changeBatch) { b.addRules(r.access.Now()) })
	})
	return r
}

// Drain gracefully ends the subscriptions of modern clients and the waits for approvals before
// shutdown, so that their clients move to another node. Call DrainCalls afterward.
func (r *Router) Drain() {
	r.startDraining()
	r.table.drain()
}

// DrainCalls calls Sessions.Drain, and drains this node's tasks in the same time. Tasks can be created
// for as long as sessions accept calls, and can run until calls is done.
func (r *Router) DrainCalls(calls context.Context) {
	defer r.handoffs.Close() // audits the calls that wait for a retry
	var tasks sync.WaitGroup
	defer tasks.Wait()
	accepting, stop := context.WithCancel(calls)
	defer stop()
	if r.tasks != nil {
		tasks.Go(func() {
			<-accepting.Done()
			r.tasks.Drain(calls)
		})
	}
	r.sessions.Drain(calls)
}

// Post handles one message.
func (r *Router) Post(ctx context.Context, q *exchange.Request, m *exchange.Message, s exchange.Stream) (exchange.Answer, error) {
	if q.HasSession && m.Method() == mcp.Cancelled {
		defer r.sessions.Hold(q, m.Message)()
	}
	r.arrive(ctx, q, m)
	defer r.sessions.Leave(m)
	return r.consistently(ctx, q, m, s, func(e endpoint, s exchange.Stream) (exchange.Answer, error) {
		return r.post(ctx, q, e, m, s)
	})
}

// post makes one attempt to handle a message at its endpoint.
func (r *Router) post(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, s exchange.Stream) (exchange.Answer, error) {
	if m.Kind() == mcp.KindNotification {
		if dropped, err := screen(e, m); dropped {
			return noTarget(q, m, err)
		}
	}
	c := classify(q, m.Message)
	switch {
	case c.modern:
		return r.modern(ctx, q, e, m, &c, s)
	case m.Method() == mcp.Initialize && m.Kind() == mcp.KindRequest:
		return r.initialize(ctx, q, e, m, &c)
	case q.HasSession:
		return r.inSession(ctx, q, e, m, &c, s)
	default:
		return outsideSession(q, m), nil
	}
}

// screen drops a notification of unknown shape and records the denial for the audit log. JSON-RPC
// has no response to a notification, so err is nil, unless the client evidently meant a request.
func screen(e endpoint, m *exchange.Message) (dropped bool, err error) {
	bad := dispatch.CheckShape(m.Message)
	if bad == nil {
		return false, nil
	}
	m.Outcome = exchange.OutcomeOf(nil, bad)
	_, _ = e.target(m) // fails, but records the item that m names
	if dispatch.UsesItem(m.Method()) {
		return true, bad
	}
	return true, nil
}

// outsideSession responds to a legacy message that neither names nor opens a session. Only ping
// succeeds.
func outsideSession(q *exchange.Request, m *exchange.Message) exchange.Answer {
	if m.Kind() == mcp.KindRequest && m.Method() == mcp.Ping {
		return exchange.Answer{Message: mcp.Answer(m.ID(), nil)}
	}
	bad := mcp.InvalidRequest("the header %s is missing: open a session with initialize, or send the metadata of %s with each request", mcp.HeaderSession, mcp.V20260728)
	if q.Connection != nil {
		bad = mcp.InvalidRequest("this connection has no session: send initialize first, or the metadata of %s with each request", mcp.V20260728)
	}
	bad.Cause = callcause.NoSession
	return reject(q, m, bad)
}
