package server

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/port"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/observability/auditsink"
	"github.com/mcpraft/mcpraft/server/observability/nodestats"
	"github.com/mcpraft/mcpraft/server/operations/archive"
	"github.com/mcpraft/mcpraft/server/operations/certificates"
	"github.com/mcpraft/mcpraft/server/operations/keymanager"
	"github.com/mcpraft/mcpraft/server/operations/membership"
	"github.com/mcpraft/mcpraft/server/operations/restartlock"
	"github.com/mcpraft/mcpraft/server/upstreams/packages"
)

// ErrFatal is wrapped by the error of Run if the process must not continue. The process should exit
// with a distinct code; a service manager can then restart it.
var ErrFatal = errors.New("fatal error")

// A Server is one mcpraft process. New opens the node, and Run serves until its context is done.
type Server struct {
	*dataPlane

	node         *raftnode.Node // dataPlane.node, with its other methods
	started      time.Time
	keyManager   *keymanager.Manager // key manager
	archiver     *archive.Archiver
	sinks        *auditsink.Sinks // audit log sinks
	auditReader  *audit.Reader
	membership   *membership.Membership
	restartLocks *restartlock.Watcher
	certificates *certificates.Monitor
	nodeStats    *nodestats.Recorder
	commits      nodestats.Latency // Raft commit latency since the last sample
	trials       *packages.Trials
	api          *admin.API
	tree         *supervise.Supervisor
	admin        *port.Port

	reloading sync.Mutex // held during a reload, and until the server is built

	draining atomic.Bool
	wasReady atomic.Bool // has been ready at least once, so startup is complete
	once     sync.Once   // guards failure
	failure  error       // the fatal error, if any
	failed   chan struct{}
}

// New validates c, opens the node and builds the components on top of it. ctx applies only to New.
// On failure, New closes the listeners of c and everything that it opened. On success, the caller
// must call Run.
func New(ctx context.Context, c Config) (*Server, error) {
	if err := c.Validate(); err != nil {
		return nil, errors.Join(fault.New(fault.Invalid, "invalid server configuration: %w", err), c.close())
	}
	c = c.withDefaults()
	c.onProcessMemory = limitMemory(c.MemoryLimit, c.Logger)
	s := &Server{started: time.Now(), failed: make(chan struct{})}
	s.dataPlane = newDataPlane(c, s)
	bytecache.SetMemoryLimit(s.resources.Memory)
	sizeStorage(&c.Node, s.resources.Memory)
	s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s.commands.RegisterSandboxMetrics(s.registry)
	c.Node.Commands, c.Node.Sandboxes, c.Node.Packages = s.commands.Names, s.commands.Sandboxes, s.offeredPackages
	c.Node.Fatal = s.fatal
	c.Node.Waiting = (&waitingStart{c: &s.c}).setReason
	var built atomic.Bool
	c.Node.Starting = func() bool { return !built.Load() }
	c.Node.Metrics = raftnode.NewMetrics(s.registry)
	c.Node.Metrics.Commits = &s.commits
	c.Node.Logger = c.Logger
	var floor *archive.Floor
	if c.Backup.PITR.Enabled {
		floor = archive.NewFloor(c.Backup.PITR)
		c.Node.ArchiveFloor = floor.Index
	}
	node, err := raftnode.Start(ctx, c.Node)
	if err != nil {
		if c.Node.Listener != nil {
			_ = c.Node.Listener.Close() // Start may already have closed it
		}
		return nil, errors.Join(err, c.close())
	}
	s.node = node
	if floor != nil {
		floor.Attach(node, node)
	}
	if err := s.build(ctx); err != nil {
		return nil, errors.Join(err, node.Close(), c.close())
	}
	built.Store(true)
	return s, nil
}

// close closes the listeners of a server that will not run.
func (c *Config) close() error {
	var errs []error
	for _, l := range []net.Listener{c.Admin, c.MCP, c.TCP} {
		if l != nil {
			errs = append(errs, l.Close())
		}
	}
	return errors.Join(errs...)
}

// build creates all components above the node. It starts nothing except leader tasks, which the
// node runs.
func (s *Server) build(ctx context.Context) error {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	self := s.principal()
	s.buildSeeder(self)
	s.buildNodeMetrics()
	if err := s.buildDataPlane(ctx, s.node); err != nil {
		return err
	}
	s.buildOperations(self)
	s.buildSinks(self)
	s.auditReader = s.newReader()
	s.node.Watch(s.deleteToolMetrics)
	s.buildTrials()
	s.buildAdmin()
	s.tree = s.supervision()
	return nil
}

// Ready blocks until the node can serve reads, writes and MCP, ctx is done or Run returns. It can
// be called concurrently with Run.
func (s *Server) Ready(ctx context.Context) error {
	if err := s.node.Ready(ctx); err != nil {
		return err
	}
	if err := s.awaitRules(ctx); err != nil {
		return err
	}
	s.wasReady.Store(true)
	return nil
}

// Run serves until ctx is done and then shuts down in the order given in the package comment. It
// returns nil after a graceful shutdown, an error that wraps ErrFatal if the node failed, or the
// supervision tree's error if the tree gave up. It must be called only once.
func (s *Server) Run(ctx context.Context) error {
	base, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	var ports sync.WaitGroup
	ports.Go(func() { s.admin.Accept(base) })
	s.startUnsupervised(base, &ports)
	var treeErr error
	tree := make(chan struct{})
	go func() { // awaited below through tree
		defer close(tree)
		treeErr = s.tree.Run(base)
	}()
	select {
	case <-ctx.Done():
		s.log.Info("stopping", "drain", s.c.Drain.String())
		s.drain()
	case <-s.failed:
	case <-tree:
	}
	stop()
	s.front.CutConnections()
	<-tree
	ports.Wait()
	s.cache.Close()
	closeErr := s.awaitClose(func() error { return errors.Join(s.audit.Close(), s.sessions.Close(), s.node.Close()) })
	return errors.Join(s.fatalError(), treeErr, closeErr)
}
