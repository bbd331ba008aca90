package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/outbound"
	"github.com/mcpraft/mcpraft/internal/process"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/door"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/front"
	"github.com/mcpraft/mcpraft/server/internal/base/capacity"
	"github.com/mcpraft/mcpraft/server/internal/base/configgate"
	"github.com/mcpraft/mcpraft/server/internal/calls/largecall"
	"github.com/mcpraft/mcpraft/server/internal/upstreams/upstreamcache"
	"github.com/mcpraft/mcpraft/server/placement"
	"github.com/mcpraft/mcpraft/server/router"
	"github.com/mcpraft/mcpraft/server/session"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// One principal can open sessionBurst sessions at once on a node, and sessionRate per second after
// that. Some clients, such as LangChain's adapter, open a session for every call.
const (
	sessionRate  = 200
	sessionBurst = 1024
)

// Gateway configures a node's MCP data plane. The zero value selects the defaults.
type Gateway struct {
	Origins             []string     // allowed browser origins, as scheme://host[:port]
	Proxies             auth.Proxies // trusted proxies in front of the MCP and admin ports
	Requests            int          // concurrent client requests; 0 means front.DefaultRequests
	StreamsPerPrincipal int          // concurrent streams per caller; 0 means front.DefaultStreamsPerPrincipal
	SSE                 bool         // enables HTTP+SSE
	NoAppNames          bool         // disables the unprefixed tool names that MCP Apps call

	MaxRequestSize int           // bytes per client message; 0 means front.MaxBody
	IdleTimeout    time.Duration // of HTTP connections to the MCP and admin ports; 0 means front.DefaultIdleTimeout

	StreamAfter    time.Duration              // delay before a response becomes an event stream; 0 depends on the client
	RequestTimeout time.Duration              // per upstream request; 0 means upstream.DefaultTimeout
	AllowPrivate   bool                       // allows upstreams at private and loopback addresses
	DNSServer      string                     // IP:PORT that resolves the replicas of upstreams; "" means the system's servers
	Secrets        map[string]upstream.Secret // upstream credentials, by the name used in upstream records

	ApprovalHold time.Duration // how long a call waits for its approval; 0 means router.ApprovalHoldDefault
	ConsoleURL   string        // the console in links to approvals; "" means the portal

	RegistryNamespace string // precedes the names of listings; "" means the reversed host name of the public URL

	InputTimeout time.Duration // how long a call waits for input; 0 means router.DefaultInputTimeout
	Tasks        Tasks

	// Commands returns the commands that this node can run as stdio upstreams, by name. It is
	// called every second and should be fast if nothing has changed. If nil, there are no commands.
	Commands func() map[string]process.Command
	Reaper   []string // argv of a program that runs process.Reap

	// ClientProcesses accepts the stdio servers that clients on this machine run themselves.
	ClientProcesses bool

	// LoginEnv, if not nil, returns variables (KEY=VALUE) for a command that is about to start.
	LoginEnv func() []string

	SandboxDir string // holds the private directories of sandboxed commands; required if there are any

	// Dial replaces TCP with an in-memory network for upstreams, webhooks and OAuth providers. It
	// bypasses proxies and address checks, so it must not reach a real network. Nil means TCP.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// transport returns a new HTTP transport with the same address and proxy rules as upstreams.
func (s *dataPlane) transport() *outbound.Transport {
	return outbound.NewTransport(&outbound.Guard{Private: &s.private}).WithDial(s.c.Gateway.Dial)
}

// Validate reports all errors in g.
func (g *Gateway) Validate() error {
	var errs []error
	for _, origin := range g.Origins {
		if _, err := front.ParseOrigin(origin); err != nil {
			errs = append(errs, err)
		}
	}
	if g.Requests < 0 || g.StreamsPerPrincipal < 0 {
		errs = append(errs, fmt.Errorf("gateway: invalid limits (%d requests, %d streams): must not be negative", g.Requests, g.StreamsPerPrincipal))
	}
	if g.RequestTimeout < 0 {
		errs = append(errs, fmt.Errorf("gateway: request timeout %v is negative", g.RequestTimeout))
	}
	_, err := upstream.NewSecrets(g.Secrets)
	return errors.Join(append(errs, err)...)
}

// buildGateway creates the MCP data plane: sessions, upstreams, dispatcher, router and listener.
func (s *dataPlane) buildGateway(self record.Principal) error {
	g := s.c.Gateway
	secrets, err := upstream.NewSecrets(g.Secrets)
	if err != nil {
		return err
	}
	budget := capacity.NewMessageBytes(s.registry, s.capacity)
	s.largeCalls = largecall.New(s.node, s.capacity.RequestMemory)
	upstreamRecords := upstreamcache.New(s.node, door.NoServer)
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
	s.placement = placement.New(required(placement.Config{
		Node:    s.node,
		Self:    s.c.Node.Node,
		Process: s.node.Status().Process,
		Actor:   self,
		Members: clusterSize{s},
		Logger:  s.log,
	}))
	s.upstreams = upstream.New(required(upstream.Config{
		Children: upstream.Children{
			Self:    s.c.Node.Node,
			Claims:  s.placement,
			Changes: s.placement.Changes(),
			Peers:   s.node,
			Others:  s.sessions.OtherNodes,
			Runner:  s.processes,
			Command: s.commands.Get,
			Denied: func(alias string, user record.Principal, h upstream.HostUse) {
				s.audit.DeniedConnections(alias, user, h.Host, h.Denied, h.Connections)
			},

			HoldConnections: func() bool { return s.node.ClusterVersion() >= fsm.HeldConnectionsSince },
		},
		Lookup:      upstreamRecords.Get,
		Operations:  upstreamRecords.Operations,
		Sessions:    s.sessions,
		ListChanged: func(alias, method string) { s.changeForwarder.Enqueue(alias, method) },
		Listed:      func(alias string) []byte { return s.catalog.InitializeResult(alias) },
		Mark:        s.mark,
		Secrets:     secrets,
		Credentials: upstreamCredentials{s.credentials},
		Certificate: s.credentials.Certificate,
		Accounts:    upstreamAccounts{s.accounts},
		Assert:      s.auth.Assert,
		KeyRevision: s.auth.Keys().Revision,
		Private:     &s.private,
		Dial:        g.Dial,
		Resolve:     upstream.Resolver(g.DNSServer),
		Keys:        s.auth.Keys(),
		Receipts:    func() bool { return s.node.ClusterVersion() >= fsm.ReceiptsSince },
		Compare: func(alias, method string, item []byte) ([32]byte, bool) {
			return s.catalog.Compare(alias, method, item)
		},
		Budget:  budget,
		Timeout: g.RequestTimeout,
		Version: s.c.Node.Binary,
		Metrics: upstream.NewMetrics(s.registry),
		Tracer:  s.tracer,
		Logger:  s.log,

		Capacity:         s.capacity,
		InputTimeout:     g.InputTimeout,
		ExtraConnections: extraConnections(s.resources.Descriptors, s.resources.Memory),
	}, "TLS", "Dial", "Proxy", "Tracer"))
	upstreamRecords.Follow(s.node.Watch, s.upstreams.Changed)
	s.registry.MustRegister(s.upstreams.Collector())
	s.watchClientProcesses()
	s.buildCache(upstreamRecords.Get)
	s.gate = &configgate.Gate{Source: s.node, Load: s.rules.Load}
	s.door = door.New(required(door.Config{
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
		Edition: func() *catalog.Edition {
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
	s.buildCatalog(self)
	s.router = router.New(required(router.Config{
		Sessions:     s.sessions,
		Door:         s.door,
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
	s.node.Duty("session expiry", expiry.Run)
	attach := s.router.Attach
	if !g.ClientProcesses {
		attach = nil
	}
	s.front, err = front.New(required(front.Config{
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
	if err != nil {
		return err
	}
	s.largeCalls.Handle(opPosted, peer.HandlerOf(s.takePosted))
	s.node.Watch(s.renewCertificates)
	s.auth.Watch(s.front.Recheck)
	s.firewall.Watch(s.front.Recheck)
	s.auth.Watch(s.router.Recheck)
	s.firewall.Watch(s.router.Recheck)
	s.node.Watch(s.recheckCalls)
	return nil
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

// clusterSize implements placement.Config.Members.
type clusterSize struct{ plane *dataPlane }

// IsOnlyMember reports whether the cluster's latest configuration has no other node.
func (c clusterSize) IsOnlyMember() bool {
	status := c.plane.node.Status()
	return len(status.Replicas) == 0 && len(status.Voters) == 1 && status.Voters[0] == c.plane.c.Node.Node
}

// recheckCalls notifies the router if an upstream or an account may be gone.
func (s *dataPlane) recheckCalls(changes []fsm.Change) {
	for _, c := range changes {
		switch c.Noun {
		case fsm.ChangedUpstream, fsm.ChangedCredential, fsm.ChangedConnection, fsm.ChangedAll:
			s.router.Recheck()
			return
		}
	}
}

// readmit repeats the admission checks that depend on the configuration.
func (s *dataPlane) readmit(q *exchange.Request) error {
	return cmp.Or(s.firewall.Readmit(q.Peer, q.Local, q.Remote), s.auth.CheckBlocked(&q.Caller))
}

// releaseSession closes the upstream sessions of an ended session. The leader calls it for
// replicated sessions, and each node for its local sessions.
func (s *dataPlane) releaseSession(ctx context.Context, l *session.Live) {
	if err := s.router.LetGo(ctx, l); err != nil {
		s.log.Warn("cannot close the upstream sessions of an ended session; leaving them to expire", "err", err)
	}
}

// handoverTimeout is the time that shutdown can take beyond the drain, to hand over session state
// that clients may still request and to notify clients of abandoned calls.
const handoverTimeout = 4 * time.Second

// drainGateway shuts down the data plane. It rejects new connections, moves streams to other nodes,
// and closes each client's connection after its next response. Calls can run until the calls
// context is done, and are then abandoned.
func (s *dataPlane) drainGateway(calls context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(calls), s.c.Drain+handoverTimeout)
	defer cancel()
	defer context.AfterFunc(calls, s.front.GiveUp)()
	for _, p := range s.clients {
		p.StopAccepting()
	}
	s.front.LetGo()
	s.router.Drain()
	s.placement.Leave()
	finishLeave := s.scheduleLeave(ctx)
	s.router.DrainCalls(calls)
	s.front.AwaitConnections(ctx)
	finishLeave()
	s.front.EndStreams()
	for _, p := range s.clients {
		p.Drain(ctx)
	}
}

// leaveDelay is the longest time for which a stopping node's processes and connections accept new calls from
// other nodes. A later call would have less than the drain's time to finish.
const leaveDelay = 2 * time.Second

// scheduleLeave starts to hand off processes and connections after leaveDelay, unless this is the only node. Call
// finish when this node's own calls have ended. It starts the handoff if necessary, and waits for it.
func (s *dataPlane) scheduleLeave(ctx context.Context) (finish func()) {
	if len(s.sessions.OtherNodes()) == 0 {
		return func() { s.upstreams.Leave(ctx) }
	}
	ownCalls, ended := context.WithCancel(ctx)
	var handoff sync.WaitGroup
	handoff.Go(func() {
		select {
		case <-time.After(leaveDelay):
		case <-ownCalls.Done():
		}
		s.upstreams.LeaveWhile(ctx, func() bool { return ownCalls.Err() == nil })
	})
	return func() {
		ended()
		handoff.Wait()
	}
}

func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}
