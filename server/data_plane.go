package server

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/admin/portal"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/base/port"
	"github.com/mcpraft/mcpraft/server/base/reload"
	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/frontend"
	"github.com/mcpraft/mcpraft/server/calls/largecall"
	"github.com/mcpraft/mcpraft/server/calls/router"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
	"github.com/mcpraft/mcpraft/server/identity/challenges"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/server/identity/leavers"
	"github.com/mcpraft/mcpraft/server/identity/provisioning"
	"github.com/mcpraft/mcpraft/server/identity/scim"
	"github.com/mcpraft/mcpraft/server/identity/users"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/observability/machine"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/observability/usage"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/firewall"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/catalogrelay"
	"github.com/mcpraft/mcpraft/server/upstreams/commands"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/lastseen"
	"github.com/mcpraft/mcpraft/server/upstreams/listings"
	"github.com/mcpraft/mcpraft/server/upstreams/packages"
	"github.com/mcpraft/mcpraft/server/upstreams/placement"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/sources"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// A dataPlane holds the components that serve MCP and enforce policy. A Server and a Simulation
// build it with the same code.
type dataPlane struct {
	c               Config
	log             *slog.Logger
	registry        *prometheus.Registry
	owner           dataPlaneOwner
	resources       capacity.Resources
	capacity        *capacity.Node
	node            Node
	activity        *session.Activity
	auth            *auth.Auth
	access          *access.Access // access rules
	users           *users.Directory
	provisioning    *provisioning.Reviewer
	scim            *scim.Server
	secrets         *upstream.Secrets
	audit           *audit.Log
	usage           *usage.Recorder
	firewall        *firewall.Firewall
	challenges      *challenges.Broadcaster
	limits          *ratelimit.Limits
	guardrails      *guardrail.Guardrails
	approvals       *approval.Approvals
	sources         *sources.Sources
	handoffs        *handoff.Table
	credentials     *credential.Credentials
	accounts        *useraccount.Manager // users' accounts at upstreams
	signIns         *authserver.Server
	listings        *listings.Index
	sessionMetrics  *session.Metrics
	sessions        *session.Sessions
	commands        *commands.Commands
	installer       *packages.Installer
	placement       *placement.Placement
	homes           *homes.Store
	homeArchiver    *homearchive.Archiver
	openHome        func(context.Context, record.Files) (io.ReadCloser, error)
	homeBrowser     *homes.Browser
	leavers         *leavers.Stopper
	processes       *process.Runner
	upstreams       *upstream.Upstreams
	clientLists     *catalog.ClientLists
	lastSeen        *lastseen.Store
	outcomes        *problems.Tracker
	rules           *reload.Table
	gate            *configgate.Gate     // holds back messages while a new configuration is loaded
	dispatcher      *dispatch.Dispatcher // dispatcher to the upstreams
	cache           *cache.Cache
	catalog         *catalog.Catalog
	largeCalls      *largecall.Calls
	changeForwarder *catalogrelay.Forwarder
	refreshUpstream func(ctx context.Context, alias string) (failure string, err error)
	router          *router.Router
	front           *frontend.Frontend
	tracer          *trace.Tracer // nil if tracing is off
	clients         []*port.Port  // MCP ports: HTTP and, if enabled, TCP

	// A reload changes these fields, and not c.
	private outbound.PrivateAccess
	proxied atomic.Bool // there are trusted proxies

	policyLoaded chan struct{}    // closed by loadPolicy
	hasPolicy    atomic.Bool      // set when policyLoaded is closed; cheaper to read for each MCP message
	firstServed  func() time.Time // when the first MCP port started to wait for the rules
}

// A dataPlaneOwner is the rest of the process: a Server or a Simulation.
type dataPlaneOwner interface {
	// authenticator returns the authenticator of MCP clients.
	authenticator() frontend.Authenticator
	// storeOptions returns the options of the local session store.
	storeOptions() fsm.Options
	// passes reports whether a health probe passes.
	passes(probe string) bool
	// sheds reports whether clients should move to other nodes.
	sheds() bool
	// rootKeys returns each node's root keys.
	rootKeys(context.Context) []keyring.Member
	// tryKeyRing implements keyring.Trial.
	tryKeyRing(ctx context.Context, head []byte, uncached bool) []keyring.TrialResult
	// exported returns the last event of an audit chain that all required sinks have.
	exported(chain string) uint64
	// portalNode returns the rest of the node for the portal, or nil if there is no portal.
	portalNode() portal.Node
}

// A Node is the part of a raftnode.Node that the data plane uses.
type Node interface {
	session.Node
	ratelimit.Node
	firewall.Node
	configgate.Source

	Meta() fsm.Meta
	Staleness() time.Duration
	Removed() bool
	IsOnlyVoter() bool
	RetentionTime() time.Time
	ClockChanged() <-chan struct{}
	DiskStalled(time.Duration)
	AwaitsRestore() error
	LeaderChanged() time.Time
	VersionErr() error
	Files() vfs.FS
	DataKeys() *atrest.Store
}

// newDataPlane creates the components that must exist before the node starts.
func newDataPlane(c Config, owner dataPlaneOwner) *dataPlane {
	s := &dataPlane{c: c, log: c.Logger, registry: prometheus.NewRegistry(), owner: owner, policyLoaded: make(chan struct{})}
	s.rules, s.firstServed = new(reload.Table), sync.OnceValue(time.Now)
	s.resources = resourcesOf(&c)
	s.capacity = capacity.NewNode(s.resources)
	s.capacity.UserID = s.describeUser
	s.private.Set(c.Gateway.AllowPrivate)
	s.proxied.Store(len(c.Gateway.Proxies) > 0)
	s.processes = process.NewRunner(process.Config{
		Reaper: c.Gateway.Reaper, SandboxDir: c.Gateway.SandboxDir, Private: &s.private, Env: s.processEnv,
		Memory: process.Memory{Total: machine.Memory(), Budget: c.Gateway.ProcessMemory, OnUse: c.onProcessMemory},
		Disk:   process.Disk{Levels: c.Node.DiskLevels}, GroupTasks: machine.Tasks, Logger: s.log,
	})
	s.commands = commands.New(c.Gateway.Commands, s.processes, s.log)
	s.installer = packages.NewInstaller(c.Gateway.SandboxDir, s.processes, s.commands, s.log)
	return s
}

// buildDataPlane creates the remaining components.
func (s *dataPlane) buildDataPlane(ctx context.Context, node Node) error {
	s.node = node
	s.node.Watch(s.rules.Changed) // first, because other watchers cause calls to be decided again
	self := s.principal()
	s.sessionMetrics = session.NewMetrics(s.registry)
	s.activity = session.NewActivity(s.node, self, s.log)
	s.buildTracing()
	s.buildFirewall(ctx)
	s.buildUsers(self)
	s.buildAccess()
	s.outcomes = problems.NewTracker()
	if err := s.buildAuth(self); err != nil {
		return err
	}
	if err := s.buildAudit(self); err != nil {
		return err
	}
	s.buildUsage(self)
	s.buildCredentials(self)
	s.buildAccounts(self)
	s.buildSignIns(self)
	s.buildListings()
	s.buildLimits(self)
	s.handoffs = handoff.New(s.node, func() []string { return s.sessions.OtherNodes() })
	s.buildSources(self)
	s.buildGuardrails(self)
	if err := s.buildGateway(self); err != nil {
		return err
	}
	s.buildClientPorts()
	s.rules.Fill(s.ruleSets())
	return nil
}

// principal returns this node as the actor of its proposals.
func (s *dataPlane) principal() record.Principal {
	return record.Principal{Issuer: record.NodeIssuer, Subject: s.c.Node.Node}
}

// startUnsupervised starts the workers that run outside the supervision tree, because a restart
// could not recover what they shut down.
func (s *dataPlane) startUnsupervised(ctx context.Context, wg *sync.WaitGroup) {
	for _, p := range s.clients {
		wg.Go(func() { p.Accept(ctx) })
	}
	wg.Go(func() { _ = s.upstreams.Run(ctx) })
	wg.Go(func() { _ = s.processes.Run(ctx) })
	wg.Go(func() { s.accounts.Run(ctx) })
}
