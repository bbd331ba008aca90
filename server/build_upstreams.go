package server

import (
	"cmp"
	"context"
	"crypto/x509"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/catalogrelay"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/lastseen"
	"github.com/mcpraft/mcpraft/server/upstreams/listings"
	"github.com/mcpraft/mcpraft/server/upstreams/placement"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/processrelay"
	"github.com/mcpraft/mcpraft/server/upstreams/sources"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/server/upstreams/upstreamcache"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// buildUpstreams creates the upstream client, and the placement of its processes and connections.
func (s *dataPlane) buildUpstreams(self record.Principal, upstreamRecords *upstreamcache.Cache, budget upstream.Budget) error {
	g := s.c.Gateway
	secrets, err := upstream.NewSecrets(g.Secrets)
	if err != nil {
		return err
	}
	s.secrets = secrets
	programs := upstreamPrograms{s.installer, s.credentials}
	command := func(ctx context.Context, u *record.Upstream) (process.Command, bool) {
		c, ok := programs.Command(u)
		if ok && u.Package != nil {
			values, _ := programs.Variables(ctx, u) // the start of a process reports errors
			_ = c.Fill(values)
		}
		return c, ok
	}
	s.homes = homes.New(s.node, command, func() bool { return s.placement.Leaving() }, homes.Config{
		Self:         s.c.Node.Node,
		Dir:          g.SandboxDir,
		DiskIsScarce: func() bool { return s.processes.DiskIsScarce() },
		HasRoom:      func(bytes, files int64) bool { return s.processes.HasRoom(bytes, files) },
		OpenArchive:  func(ctx context.Context, f record.Files) (io.ReadCloser, error) { return s.openHome(ctx, f) },
		Logger:       s.log,
	})
	s.homeArchiver = homearchive.New(s.node, s.homes, s.auth.Keys(), homearchive.Config{
		Self:         s.c.Node.Node,
		Actor:        self,
		Store:        s.c.Backup.Store,
		DescribeUser: func(user record.Principal) string { return s.describeUser(capacity.User(user)) },
		Logger:       s.log,
	})
	s.openHome = s.homeArchiver.Open // a Simulation has no backups; see buildArchive
	s.homeBrowser = homes.NewBrowser(s.homes)
	s.placement = placement.New(s.node, s.isOnlyMember, placement.Config{Self: s.c.Node.Node, Process: s.node.Status().Process, Actor: self, Logger: s.log})
	denied := func(alias string, user record.Principal, h upstream.HostUse) {
		s.audit.DeniedConnections(alias, user, h.Host, h.Denied, h.Connections)
	}
	hosting := upstream.NewHosting(s.c.Node.Node, s.placement, s.node, s.processes, s.homes, programs, s.userIsPresent, denied)
	credentials, accounts, keys := upstreamCredentials{s.credentials}, upstreamAccounts{s.accounts}, upstreamKeys{s.auth.Keys(), s.auth}
	s.upstreams = upstream.New(upstreamRecords, s.sessions, upstreamCatalog{s}, credentials, accounts, keys, hosting, upstream.Config{
		Secrets: secrets,
		Private: &s.private,
		Dial:    g.Dial,
		Resolve: upstream.Resolver(g.DNSServer),
		Budget:  budget,
		Timeout: g.RequestTimeout,
		Version: s.c.Node.Binary,
		Metrics: upstream.NewMetrics(s.registry),
		Tracer:  s.tracer,
		Logger:  s.log,

		Capacity:         s.capacity,
		InputTimeout:     g.InputTimeout,
		ExtraConnections: extraConnections(s.resources.Descriptors, s.resources.Memory),
	})
	upstreamRecords.Follow(s.node.Watch, s.upstreams.Changed)
	s.registry.MustRegister(s.upstreams.Collector())
	s.watchClientProcesses()
	s.buildLeavers()
	return nil
}

// upstreamCatalog implements upstream.Catalog with components that are built after the upstream client.
type upstreamCatalog struct{ plane *dataPlane }

func (c upstreamCatalog) InitializeResult(alias string) []byte {
	return c.plane.catalog.InitializeResult(alias)
}

func (c upstreamCatalog) Listed(alias, method string) []byte {
	return c.plane.catalog.Listed(alias, method)
}

func (c upstreamCatalog) ListChanged(alias, method string) {
	c.plane.changeForwarder.Enqueue(alias, method)
}
func (c upstreamCatalog) Mark() []byte { return c.plane.mark() }

func (c upstreamCatalog) Compare(alias, method string, item []byte) ([32]byte, bool) {
	return c.plane.catalog.Compare(alias, method, item)
}

// upstreamKeys implements upstream.Keys.
type upstreamKeys struct {
	*keyring.KeyRing
	*auth.Auth
}

// transport returns a new HTTP transport with the same address and proxy rules as upstreams.
func (s *dataPlane) transport() *outbound.Transport {
	return outbound.NewTransport(&outbound.Guard{Private: &s.private}).WithDial(s.c.Gateway.Dial)
}

// buildCredentials creates the store of upstream credentials. Token endpoints are subject to the
// same address and proxy rules as upstreams.
func (s *dataPlane) buildCredentials(self record.Principal) {
	s.credentials = credential.New(s.node, s.auth.Keys(), s.transport(), credential.Config{
		Actor: self, Node: s.c.Node.Node, Process: s.node.Status().Process, Assertions: s.c.Gateway.Assertions, Registerer: s.registry, Logger: s.log,
	})
	s.node.Watch(s.credentials.Changed)
	s.node.LeaderTask("credentials", s.credentials.Reseal)
	s.node.LeaderTask("sealed URLs", s.credentials.SealURLs)
}

// renewCertificates makes upstreams reconnect or restart after their client certificate or their variables are replaced.
func (s *dataPlane) renewCertificates(changes []fsm.Change) {
	for _, c := range changes {
		switch c.Kind {
		case fsm.ChangedCredential:
			s.upstreams.CredentialChanged(c.Key)
			s.upstreams.VariablesChanged(c.Key)
		case fsm.ChangedAll:
			s.upstreams.CredentialChanged("")
			s.upstreams.VariablesChanged("")
		}
	}
}

// upstreamCredentials adapts the credential store to the interface of package upstream.
type upstreamCredentials struct{ *credential.Credentials }

func (s upstreamCredentials) Get(ctx context.Context, name string) (header, value string, err error) {
	h, err := s.Credentials.Get(ctx, name)
	return h.Name, h.Value, err
}

func (s upstreamCredentials) Confirm(ctx context.Context, u *record.Upstream, name, header, value string) (string, string, error) {
	h, err := s.Credentials.Confirm(ctx, u, name, credential.Header{Name: header, Value: value})
	return h.Name, h.Value, err
}

func (s upstreamCredentials) Refused(name, header, value string) bool {
	return s.Credentials.Refused(name, credential.Header{Name: header, Value: value})
}

// buildAccounts creates the manager of users' accounts at upstreams. Providers are subject to the
// same address and proxy rules as upstreams.
func (s *dataPlane) buildAccounts(self record.Principal) {
	transport := credential.OriginTransport{Base: s.transport()}
	transportWith := func(roots *x509.CertPool) http.RoundTripper {
		return credential.OriginTransport{Base: s.transport().WithRoots(roots)}
	}
	s.accounts = useraccount.New(s.node, s.auth.Keys(), s.auth, transport, transportWith, s.outcomes.Account, useraccount.Config{
		Actor: self, Node: s.c.Node.Node, Process: s.node.Status().Process, PublicURL: s.c.Auth.PublicURL,
		Capacity: s.capacity, Registerer: s.registry, Logger: s.log,
	})
	s.node.Watch(s.accounts.Changed)
	s.node.LeaderTask("connections", s.accounts.Maintain)
}

// upstreamAccounts adapts the manager to the interface of package upstream.
type upstreamAccounts struct{ *useraccount.Manager }

func (a upstreamAccounts) Account(u *record.Upstream, user record.Principal, delegated bool) (upstream.Account, error) {
	return a.Manager.Account(u, user, delegated)
}

// buildSources creates the client for registries, which are subject to the same address and proxy rules
// as upstreams.
func (s *dataPlane) buildSources(self record.Principal) {
	s.sources = sources.New(s.node, s.node, s.transport(), upstreamCredentials{s.credentials}.Get, sources.Config{Actor: self, Registerer: s.registry})
	s.node.Watch(s.sources.Changed)
	s.node.LeaderTask("update checks", s.sources.Monitor)
}

// buildListings creates the index behind the Registry API and the portal.
func (s *dataPlane) buildListings() {
	ready := func() error { return cmp.Or(s.policyErr(), s.access.Fresh()) }
	s.listings = listings.New(s.node, ready, listings.Gateway{PublicURL: s.publicURL(), Namespace: s.registryNamespace(), SignIn: s.c.Auth.SignIn.Enabled()})
	s.node.Watch(s.listings.Changed)
}

func (s *dataPlane) registryNamespace() string {
	return cmp.Or(s.c.Gateway.RegistryNamespace, listings.DefaultNamespace(s.publicURL()))
}

// isOnlyMember reports whether the cluster's latest configuration has no other node.
func (s *dataPlane) isOnlyMember() bool {
	status := s.node.Status()
	return len(status.Replicas) == 0 && len(status.Voters) == 1 && status.Voters[0] == s.c.Node.Node
}

// lastSeenFile returns the file with the last tool lists of the upstreams that run in their clients.
func (s *dataPlane) lastSeenFile() string {
	return s.node.Files().PathJoin(s.c.Node.Dir, "client-tools.json")
}

// watchClientProcesses records the tool lists of the processes that clients attach.
func (s *dataPlane) watchClientProcesses() {
	s.lastSeen = lastseen.Open(s.node.Files(), s.lastSeenFile(), s.log)
	s.upstreams.WatchClientProcesses(func(q *exchange.Request) (func([]byte), func()) {
		command, _ := url.QueryUnescape(q.Header.Get(processrelay.HeaderCommand)) // on error, the command is unknown
		return s.lastSeen.Watch(q.Alias, command)
	})
}

// keysWait limits how long a new leader delays its first listings for the cluster's keys.
const keysWait = 10 * time.Second

// buildCatalog creates this node's catalog and registers the leader task that lists upstreams.
func (s *dataPlane) buildCatalog(self record.Principal) {
	s.catalog = catalog.New(s.node, s.log)
	s.clientLists = catalog.NewClientLists(s.node, s.catalog, self)
	s.registry.MustRegister(s.catalog.Collector())
	watchers := catalog.NewWatchers(s.node, s.dispatcher.Catalog(), s.catalog, s.mark, catalog.WatchersConfig{
		Actor: self, Tracer: s.tracer, Metrics: catalog.NewMetrics(s.registry), Logger: s.log,
	})
	s.changeForwarder = catalogrelay.NewForwarder(s.node, watchers, s.log) // first, because the leader task can start immediately
	s.refreshUpstream = catalogrelay.NewRefresher(s.node, watchers)
	s.node.Watch(watchers.Changed)
	s.node.LeaderTask("catalogue", func(ctx context.Context, term raftnode.Term) error {
		// Without the keys, the listing of an upstream with a credential would be recorded as failed.
		waiting, cancel := context.WithTimeout(ctx, keysWait)
		_ = s.auth.Keys().Ready(waiting) // other upstreams are listed even if the keys never load
		cancel()
		return watchers.Run(ctx, term)
	})
}

// mark returns the cluster's mark, which detects an upstream that loops back to this cluster.
func (s *dataPlane) mark() []byte { return catalog.Mark(s.node.Status().ClusterID) }

// listedName is the record.NameLookup of this node's catalog, which is built after its users.
func (s *dataPlane) listedName(alias, own string) string {
	return s.catalog.Now().ListedName(alias, own)
}

// userIsPresent reports whether a user may have a session or a running task. A node that does not list its
// sessions can have a session of any user, unless the node is known to have stopped.
func (s *dataPlane) userIsPresent(ctx context.Context, user record.Principal) bool {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Bounded})
	if err != nil {
		return true
	}
	defer view.Close()
	for t, err := range view.TasksOfUser(0, user, record.TaskID{}) {
		if err != nil || t.Status.Active() {
			return true
		}
	}
	for r, err := range view.SessionsByUser(0, user, "") { // saves the calls to other nodes
		if err != nil || r.State.Live() {
			return true
		}
	}
	sessions, silent := s.sessions.List(ctx, view, session.Query{User: &user})
	for r, err := range sessions {
		if err != nil || r.State.Live() {
			return true
		}
	}
	return slices.ContainsFunc(silent(), func(node string) bool { return !s.node.Vacant(ctx, node) })
}

// processEnv returns the variables that every stdio server gets.
func (s *dataPlane) processEnv() []string {
	cluster := s.node.Meta().ClusterID // the same on all nodes, and not shown to MCP clients
	env := []string{process.HashSeed(cluster[:])}
	if s.c.Gateway.LoginEnv != nil {
		env = append(env, s.c.Gateway.LoginEnv()...)
	}
	return env
}
