package server

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/frontend"
	"github.com/mcpraft/mcpraft/server/calls/largecall"
	"github.com/mcpraft/mcpraft/server/calls/router"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstreamcache"
)

// One principal can open sessionBurst sessions at once on a node, and sessionRate per second after
// that. Some clients, such as LangChain's adapter, open a session for every call.
const (
	sessionRate  = 200
	sessionBurst = 1024
)

// buildGateway creates the path of a call, from the upstreams to the frontend.
func (s *dataPlane) buildGateway(self record.Principal) error {
	budget := capacity.NewMessageBytes(s.registry, s.capacity)
	upstreamRecords := upstreamcache.New(s.node, s.auth.Keys(), dispatch.NoServer)
	s.buildSessions(self)
	if err := s.buildUpstreams(self, upstreamRecords, budget); err != nil {
		return err
	}
	s.buildCache(upstreamRecords.Get)
	s.buildDispatcher(upstreamRecords)
	s.buildCatalog(self)
	s.buildRouter(self)
	if err := s.buildFrontend(budget); err != nil {
		return err
	}
	s.largeCalls.Handle(opPosted.ServedBy(s.takePosted))
	s.node.Watch(s.renewCertificates)
	s.auth.Watch(s.front.Recheck)
	s.firewall.Watch(s.front.Recheck)
	s.auth.Watch(s.router.Recheck)
	s.firewall.Watch(s.router.Recheck)
	s.node.Watch(s.recheckCalls)
	return nil
}

func (s *dataPlane) buildSessions(self record.Principal) {
	s.largeCalls = largecall.New(s.node, s.capacity.RequestMemory)
	ended := func(r *record.Session) {
		s.upstreams.ReleaseOf(r.Principal, r.ID)
		s.router.Release(r.ID)
	}
	s.sessions = session.New(sessionNode{s.node, s.largeCalls}, self, s.auth.Keys(), s.activity, s.releaseSession, ended, session.Config{
		Dir:         s.sessionsDir(),
		Store:       s.owner.storeOptions(),
		Capacity:    s.capacity,
		CreateRate:  sessionRate,
		CreateBurst: sessionBurst,
		Metrics:     s.sessionMetrics,
		Logger:      s.log,
	})
}

func (s *dataPlane) buildDispatcher(upstreamRecords *upstreamcache.Cache) {
	s.gate = configgate.New(s.node, s.rules.Load)
	policy := dispatch.NewPolicy(s.gate, s.access, s.auth.StepUp, s.limits, s.guardrails, s.approvals)
	snapshot := func() *catalog.Snapshot { return s.catalog.Now() } // the catalog is built later, and lists through the dispatcher
	recordTools := func(ctx context.Context, listed *catalog.Slice) error { return s.clientLists.Record(ctx, listed) }
	s.dispatcher = dispatch.New(policy, callAuditor{s}, s.upstreams, upstreamRecords, snapshot, upstreamCatalog{s}.ListChanged, recordTools, s.cache, s.auth.Keys())
}

// buildRouter creates the router, and registers the leader task that ends expired sessions through it.
func (s *dataPlane) buildRouter(self record.Principal) {
	g := s.c.Gateway
	owner := record.TaskOwner{Node: s.c.Node.Node, Process: s.node.Status().Process}
	tasks := task.New(s.node, s.auth.Keys(), owner, self, task.Config{Retention: g.Tasks.Retention, MaxResult: g.Tasks.MaxResult, Registerer: s.registry, Logger: s.log})
	s.router = router.New(s.dispatcher, s.sessions, s.catalog, tasks, s.handoffs, s.auth.Keys(), routerHost{s}, router.Config{
		StreamAfter:  g.StreamAfter,
		ApprovalHold: g.ApprovalHold,
		NoAppNames:   g.NoAppNames,
		PortalURL:    s.publicURL() + "/portal",
		InputTimeout: g.InputTimeout,
		PromoteAfter: g.Tasks.PromoteAfter,
		Version:      s.c.Node.Binary,
		Logger:       s.log,
	})
	expiry := session.NewExpiry(s.node, self, s.auth.Keys(), s.releaseSession, session.ExpiryConfig{Metrics: s.sessionMetrics})
	s.node.LeaderTask("session expiry", expiry.Run)
}

func (s *dataPlane) buildFrontend(budget frontend.Budget) (err error) {
	g := s.c.Gateway
	attach := s.router.Attach
	if !g.ClientProcesses {
		attach = nil
	}
	host := frontendHost{s, s.portalPages()}
	s.front, err = frontend.New(s.router, s.owner.authenticator(), mcpGuard{s}, callAuditor{s}, host, s.capacity, budget, frontend.Config{
		Node:                s.c.Node.Node,
		Attach:              attach,
		SSE:                 g.SSE,
		Loopback:            isLoopback(s.c.MCP.Addr()),
		Origins:             g.Origins,
		PublicURL:           s.c.Auth.PublicURL,
		Proxies:             g.Proxies,
		SCIM:                s.scimEndpoints(),
		OAuth:               s.oauthEndpoints(),
		StreamsPerPrincipal: g.StreamsPerPrincipal,
		MaxRequestSize:      g.MaxRequestSize,
		IdleTimeout:         g.IdleTimeout,
		Tracer:              s.tracer,
		Registerer:          s.registry,
		Logger:              s.log,
	})
	return err
}

// mcpGuard implements frontend.Guard.
type mcpGuard struct{ s *dataPlane }

func (g mcpGuard) Starting() error                           { return g.s.startingErr() }
func (g mcpGuard) Refuses() error                            { return g.s.mcpRejection() }
func (g mcpGuard) Blocked(c *exchange.Caller) bool           { return g.s.access.IsBlocked(c) }
func (g mcpGuard) Firewall(r *http.Request, ip string) error { return g.s.firewall.Request(r, ip) }

// callAuditor implements frontend.Auditor and dispatch.Auditor.
type callAuditor struct{ s *dataPlane }

func (a callAuditor) Ended(m *exchange.Message, verb, path string) { a.s.messageEnded(m, verb, path) }
func (a callAuditor) Part(m *exchange.Message)                     { a.s.partEnded(m) }
func (a callAuditor) Notes(method string) bool                     { return a.s.audit.NotesEach(method) }

func (a callAuditor) Lists(server, tool string) bool { return a.s.lists(server, tool) }

func (a callAuditor) Before(ctx context.Context, m *exchange.Message) error {
	return a.s.audit.Before(ctx, m)
}

// frontendHost implements frontend.Host.
type frontendHost struct {
	s     *dataPlane
	pages func(http.ResponseWriter, *http.Request, string, *exchange.Request)
}

func (h frontendHost) Ready() bool { return h.s.owner.passes(adminapi.Readyz) }
func (h frontendHost) Live() bool  { return h.s.owner.passes(adminapi.Livez) }
func (h frontendHost) Sheds() bool { return h.s.owner.sheds() }

func (h frontendHost) Forward(ctx context.Context, node string, p frontend.Posted) error {
	return h.s.forwardPosted(ctx, node, p)
}

func (h frontendHost) Pages(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request) {
	h.pages(w, r, path, q)
}

func (h frontendHost) Registry(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request) {
	h.s.listings.Serve(w, r, path, q)
}

// routerHost implements router.Host.
type routerHost struct{ s *dataPlane }

func (h routerHost) Readmit(q *exchange.Request) error { return h.s.readmit(q) }
func (h routerHost) Mark() []byte                      { return h.s.mark() }

func (h routerHost) Outlived(m *exchange.Message) {
	h.s.front.Outlived(m)
	h.s.messageEnded(m, http.MethodPost, m.Request.Path())
}

// sessionNode is the node of the sessions. Their indexes come from signed session IDs and from receipts,
// so the cluster has committed them.
type sessionNode struct {
	session.Node
	large *largecall.Calls
}

func (n sessionNode) Handle(op uint16, h peer.Handler) { n.large.Handle(op, h) }

func (n sessionNode) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	return n.large.Call(ctx, node, op, body)
}

func (n sessionNode) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	o.Committed = true
	return n.Node.Read(ctx, o)
}

// recheckCalls notifies the router if an upstream or an account may be gone.
func (s *dataPlane) recheckCalls(changes []fsm.Change) {
	for _, c := range changes {
		switch c.Kind {
		case fsm.ChangedUpstream, fsm.ChangedCredential, fsm.ChangedConnection, fsm.ChangedAll:
			s.router.Recheck()
			return
		}
	}
}

// releaseSession closes the upstream sessions of an ended session. The leader calls it for
// replicated sessions, and each node for its local sessions.
func (s *dataPlane) releaseSession(ctx context.Context, l *session.Live) {
	if err := s.router.LetGo(ctx, l); err != nil {
		s.log.Warn("cannot close the upstream sessions of an ended session; leaving them to expire", "err", err)
	}
}

// sessionsDir returns the directory of the "node" session backend.
func (s *dataPlane) sessionsDir() string { return s.node.Files().PathJoin(s.c.Node.Dir, "sessions") }

// sealedSessions returns the session directories and the last tool lists for data key rotation. A
// directory that was set aside as damaged cannot be resealed and must not stay under the old keys, so
// it is emptied. Its alarm remains active.
func (s *dataPlane) sealedSessions() []atrest.Part {
	keys, disk := s.node.DataKeys(), s.node.Files()
	if keys == nil {
		return nil
	}
	aside := s.sessionsDir() + session.DamagedSuffix
	empty := func(atrest.Did) error {
		names, err := disk.List(aside)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		for _, name := range names {
			err = errors.Join(err, disk.RemoveAll(disk.PathJoin(aside, name)))
		}
		return err
	}
	return []atrest.Part{keys.Files(s.sessionsDir(), s.lastSeenFile()), {Measure: func(atrest.Tally) {}, Reseal: empty}}
}

func (s *Server) storeOptions() fsm.Options {
	return fsm.Options{FS: s.node.Files(), Fatal: s.fatal, Notice: func(text string) { s.log.Warn(text, "of", "sessions") }}
}

// buildCache creates the response cache.
func (s *dataPlane) buildCache(lookup func(alias string) (record.Upstream, error)) {
	generation := func(alias string) uint64 {
		if listed, ok := s.catalog.Now().All.Slice(alias); ok {
			return listed.Generation
		}
		return 0
	}
	s.cache = cache.New(s.node, s.c.Node.Node, s.auth.Keys(), lookup, generation, s.listedName, cache.Config{
		Options: s.c.Cache, Dir: filepath.Join(s.c.Node.Dir, "cache"), FS: s.c.Node.FS, Logger: s.log,
	})
	s.registry.MustRegister(s.cache.Collector())
}
