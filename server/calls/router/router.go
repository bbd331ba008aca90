package router

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A Host is the rest of the node.
type Host interface {
	// Readmit repeats the transport's checks for a request that arrived before the configuration was loaded.
	Readmit(*exchange.Request) error

	// Mark returns this cluster's catalog.Mark, which detects an upstream that loops back to this cluster.
	Mark() []byte

	// Outlived audits a call that has outlived its client's message.
	Outlived(*exchange.Message)
}

// Config holds the options of a Router.
type Config struct {
	// StreamAfter is how long an upstream may take before the response becomes an event stream.
	// Zero means defaults.StreamAfter, or the delay in adaptations.
	StreamAfter time.Duration

	// ApprovalHold is how long a call waits for its approval. Zero means defaults.ApprovalHold.
	ApprovalHold time.Duration

	// InputTimeout is how long a call waits for input from the client, if the gateway translates or stores
	// the request. Zero means defaults.InputTimeout.
	InputTimeout time.Duration

	// PromoteAfter is how long an upstream can be silent before the call becomes a task. Zero means
	// defaults.PromoteAfter, and a negative value means never.
	PromoteAfter time.Duration

	// NoAppNames disables the unprefixed tool names that the views of MCP Apps call.
	NoAppNames bool

	// PortalURL, if set, is recommended to users who are not allowed to use anything.
	PortalURL string

	Version string       // gateway version reported to clients of an aggregate
	Logger  *slog.Logger // nil discards logs
}

// A Router is the exchange.Handler of a node. It is safe for concurrent use.
type Router struct {
	sessions   *session.Sessions
	dispatcher *dispatch.Dispatcher
	catalog    *catalog.Catalog
	access     *access.Access
	gate       *configgate.Gate
	host       Host
	log        *slog.Logger

	streamAfter  time.Duration // see streamDelay
	approvalHold time.Duration
	appNames     bool
	portalURL    string
	inputTimeout time.Duration
	promoteAfter time.Duration

	tasks      *task.Tasks
	keys       session.Sealer
	background background
	handoffs   *handoff.Table

	inFlight inFlight

	draining      context.Context // canceled by Drain
	startDraining context.CancelFunc

	profiles     profiles
	relisting    singleflight.Group // deduplicates upstream tool lookups; see checkMirrored
	declarations *declarations

	serverInfo     []byte // reported by aggregates
	lists          lists
	requestedPages bytecache.Cache[pageKey, struct{}]
	converted      *convertedLists
	views          views
	searches       bytecache.Cache[searchKey, *searches]
	table          *table
	changes        changes
	caughtUp       bytecache.Cache[string, uint64] // by session, the number of the newest batch that catchUp has covered
	idle           spuriousChanges
	watching       shares
	lookups        lookups
}

var _ exchange.Handler = (*Router)(nil)

// New returns a Router. handoffs links the retries of a modern client to their call, and keys seals request
// states. The caller must call Run, or tasks do not work, revocations end no call, and no list changes are
// announced.
func New(dispatcher *dispatch.Dispatcher, sessions *session.Sessions, items *catalog.Catalog, tasks *task.Tasks, handoffs *handoff.Table, keys session.Sealer, host Host, c Config) *Router {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	r := &Router{
		dispatcher: dispatcher, gate: dispatcher.Gate(), access: dispatcher.Access(),
		sessions: sessions, catalog: items, tasks: tasks, handoffs: handoffs, keys: keys, host: host,
		inFlight:     inFlight{changed: make(chan struct{}, 1), calls: make(map[*watchedCall]struct{})},
		streamAfter:  c.StreamAfter,
		approvalHold: cmp.Or(c.ApprovalHold, defaults.ApprovalHold),
		appNames:     !c.NoAppNames,
		portalURL:    c.PortalURL,
		inputTimeout: cmp.Or(c.InputTimeout, defaults.InputTimeout),
		promoteAfter: cmp.Or(c.PromoteAfter, defaults.PromoteAfter),
		log:          c.Logger, background: background{log: c.Logger},
		profiles: profiles{Limit: maxProfileBytes}, declarations: newDeclarations(),
		serverInfo: serverInfoOf(c.Version), lists: lists{Limit: maxPages}, views: views{Limit: maxViews},
		searches: bytecache.Cache[searchKey, *searches]{Limit: allSearchBytes}, requestedPages: bytecache.Cache[pageKey, struct{}]{Limit: maxRequestedPages},
		caughtUp: bytecache.Cache[string, uint64]{Limit: maxCaughtUpBytes}, converted: newConvertedLists(),
	}
	tasks.RevokeUnowned(r.isTaskRevoked, r.cancelAtUpstream)
	dispatcher.SetClaims(task.NewClaims(tasks, r.inputTimeout, r.background.context, r.background.run))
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
	tasks.Go(func() {
		<-accepting.Done()
		r.tasks.Drain(calls)
	})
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
