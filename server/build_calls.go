package server

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"net/http"
	"path/filepath"
	"slices"
	"time"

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
	upstreamRecords := upstreamcache.New(s.node, dispatch.NoServer)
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
	s.sessions = session.New(required(session.Config{
		Node:   sessionNode{s.node, s.largeCalls},
		Self:   s.c.Node.Node,
		Actor:  self,
		Keys:   s.auth.Keys(),
		Sealer: s.auth.Keys(),
		Ended: func(r *record.Session) {
			s.upstreams.ReleaseOf(r.Principal, r.ID)
			s.router.Release(r.ID)
		},
		Activity: s.activity,
		Dir:      s.sessionsDir(),
		Store:    s.owner.storeOptions(),
		LetGo:    s.releaseSession,
		Metrics:  s.sessionMetrics,
		Logger:   s.log,

		CreateRate:  sessionRate,
		CreateBurst: sessionBurst,
	}, "Store"))
}

func (s *dataPlane) buildDispatcher(upstreamRecords *upstreamcache.Cache) {
	s.gate = &configgate.Gate{Source: s.node, Load: s.rules.Load}
	s.dispatcher = dispatch.New(required(dispatch.Config{
		Gate:         s.gate,
		Upstreams:    s.upstreams,
		Accounts:     s.upstreams,
		Processes:    s.upstreams,
		HoldsReplica: s.upstreams.HoldsReplica,
		Lookup:       upstreamRecords.Get,
		LocalLookup:  upstreamRecords.Local,
		Hides: func(what record.PatternKind, alias, name string, raw []byte) bool {
			return s.catalog.Now().Hides(what, alias, name, raw)
		},
		Snapshot: func() *catalog.Snapshot {
			if s.node.ClusterVersion() < fsm.SubcausesSince { // the portal of an older node would reveal the cause
				return nil
			}
			return s.catalog.Now()
		},
		Access: s.access,
		StepUp: s.auth.StepUp,
		Limits: s.limits,
		Cache:  s.cache,
		Before: s.audit.Before,
		Audit:  s.partEnded,

		Guardrails: s.guardrails,
		Approvals:  s.approvals,
		Definition: s.toolDefinition,
		Secrets:    s.upstreams.SentSecrets,
	}))
}

// buildRouter creates the router, and registers the leader task that ends expired sessions through it.
func (s *dataPlane) buildRouter(self record.Principal) {
	g := s.c.Gateway
	s.router = router.New(required(router.Config{
		Sessions:     s.sessions,
		Dispatcher:   s.dispatcher,
		Catalog:      s.catalog,
		Access:       s.access,
		Gate:         s.gate,
		Readmit:      s.readmit,
		Disconnected: s.upstreams.Disconnected,
		Handoffs:     s.handoffs,
		Mark:         s.mark,
		StreamAfter:  g.StreamAfter,
		ApprovalHold: g.ApprovalHold,
		NoAppNames:   g.NoAppNames,
		PortalURL:    s.publicURL() + "/portal",
		Tasks:        s.taskStorage(self),
		InputTimeout: g.InputTimeout,
		PromoteAfter: g.Tasks.PromoteAfter,
		Ended:        s.auditOutlived,
		Version:      s.c.Node.Binary,
		Logger:       s.log,
	}))
	expiry := session.NewExpiry(required(session.ExpiryConfig{
		Replica: s.node, Actor: self, Metrics: s.sessionMetrics, Sealer: s.auth.Keys(), LetGo: s.releaseSession,
	}))
	s.node.LeaderTask("session expiry", expiry.Run)
}

func (s *dataPlane) buildFrontend(budget frontend.Budget) (err error) {
	g := s.c.Gateway
	attach := s.router.Attach
	if !g.ClientProcesses {
		attach = nil
	}
	s.front, err = frontend.New(required(frontend.Config{
		Attach:              attach,
		Node:                s.c.Node.Node,
		Handler:             s.router,
		SSE:                 g.SSE,
		Forward:             s.forwardPosted,
		Authenticator:       s.owner.authenticator(),
		Again:               s.auth.Again,
		Blocked:             s.blocked,
		Budget:              budget,
		Loopback:            isLoopback(s.c.MCP.Addr()),
		Origins:             g.Origins,
		PublicURL:           s.c.Auth.PublicURL,
		Ready:               func() bool { return s.owner.passes(adminapi.Readyz) },
		Live:                func() bool { return s.owner.passes(adminapi.Livez) },
		Sheds:               s.owner.sheds,
		Proxies:             g.Proxies,
		Firewall:            s.firewall.Request,
		Challenge:           s.auth.Challenge,
		Metadata:            s.auth.Metadata(),
		Pages:               s.portalPages(),
		Registry:            s.listings.Serve,
		SCIM:                s.scimEndpoints(),
		OAuth:               s.oauthEndpoints(),
		Capacity:            s.capacity,
		StreamsPerPrincipal: g.StreamsPerPrincipal,
		MaxRequestSize:      g.MaxRequestSize,
		IdleTimeout:         g.IdleTimeout,
		Refuses:             s.mcpRejection,
		Starting:            s.startingErr,
		Ended:               s.messageEnded,
		Notes:               s.audit.NotesEach,
		Lists:               s.lists,
		Tracer:              s.tracer,
		Registerer:          s.registry,
		Logger:              s.log,
	}, "Attach", "OAuth", "SCIM", "Tracer"))
	return err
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

// buildCache creates the response cache. The cache is inactive until all nodes are upgraded,
// because older nodes do not report calls of writing tools.
func (s *dataPlane) buildCache(lookup func(alias string) (record.Upstream, error)) {
	upgraded := func() bool { return s.node.ClusterVersion() >= fsm.CacheSince }
	s.cache = cache.New(required(cache.Config{
		Options:    s.c.Cache,
		Dir:        filepath.Join(s.c.Node.Dir, "cache"),
		FS:         s.c.Node.FS,
		Keys:       s.auth.Keys(),
		Self:       s.c.Node.Node,
		Peers:      s.node,
		ListedName: s.listedName,
		Members: func() []string {
			if !upgraded() {
				return nil
			}
			status := s.node.Status()
			return slices.Concat(status.Voters, status.Replicas)
		},
		Staleness: func() time.Duration {
			if !upgraded() {
				return math.MaxInt64
			}
			return s.node.Staleness()
		},
		Lookup: lookup,
		Generation: func(alias string) uint64 {
			if listed, ok := s.catalog.Now().All.Slice(alias); ok {
				return listed.Generation
			}
			return 0
		},
		Raise:  s.node.Raise,
		Clear:  s.node.Clear,
		Logger: s.log,
	}, "Options", "FS"))
	s.registry.MustRegister(s.cache.Collector())
}

func (s *dataPlane) taskStorage(self record.Principal) router.TaskStorage {
	c := s.c.Gateway.Tasks
	return router.TaskStorage{
		Node: s.node, Keys: s.auth.Keys(), MACs: s.auth.Keys().MACs, Self: record.TaskOwner{Node: s.c.Node.Node, Process: s.node.Status().Process}, Actor: self,
		Retention: c.Retention, MaxResult: c.MaxResult, Registerer: s.registry, Logger: s.log,
	}
}

// auditOutlived records a call that has ended after its client's request.
func (s *dataPlane) auditOutlived(m *exchange.Message) {
	s.front.Outlived(m)
	s.messageEnded(m, http.MethodPost, m.Request.Path())
}
