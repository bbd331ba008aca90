package raftnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// maxForwards limits the batches in flight to the leader.
const maxForwards = 2

// A Node is a running cluster node, created by Start and stopped by Close. Its methods are safe for
// concurrent use.
type Node struct {
	cfg     Config
	log     *slog.Logger
	metrics *Metrics
	alarms  *alarms

	// On-disk stores, in the order they are opened.
	ident   *identity
	keys    *atrest.Store // nil if nothing is sealed
	fsm     *fsm.Machine
	store   *logstore.Store
	snaps   *snapshots
	machine *machine
	disk    *disk

	sealedLog *logstore.Sealed // layer below store; nil if keys is nil
	plainLog  error            // why the plaintext log could not be rewritten at startup

	// Peer connections and Raft.
	port          *peer.Port
	directory     *directory
	discovery     *discovery
	former        formerCluster
	instance      atomic.Pointer[instance]
	notify        chan bool             // Raft's leadership notifications; Raft blocks on it
	observed      chan raft.Observation // leader changes observed by Raft
	leaderChanged atomic.Int64          // time of the last change, in Unix nanoseconds
	moved         signal                // fires on notify and observed
	heal          chan struct{}         // capacity 1; requests a Raft restart
	health        health
	servingState  servingState
	withdrawal    withdrawal
	stalls        stalls
	clock         clusterClock
	election      *electionTiming
	holdChecked   bool // by holdAfterUpgrade; only announce uses it

	// Commands and reads.
	epoch        atomic.Pointer[epoch] // nil unless this node is the leader and ready
	transferring atomic.Bool
	stalled      atomic.Bool // the state machine is stalled on its disk
	producer     *producer
	queue        *queue
	batcher      *batcher
	envelopes    *inFlightBatches // from the queue into the log
	forwards     *inFlightBatches // from the queue to the leader
	confirm      *confirmer
	freshness    freshness
	leaderTasks  leaderTasks // of this package
	servingTasks leaderTasks // of LeaderTask
	watchers     watchers
	changing     chan struct{} // capacity 1; serializes membership changes

	// Lifecycle. Close cancels closing, which stops the background loops in tasks.
	closing  context.Context
	stop     context.CancelFunc
	tasks    sync.WaitGroup
	futures  group // goroutines waiting on Raft
	stopPort context.CancelFunc
	portDone chan struct{}
	once     sync.Once
	closed   error
}

// instance is one run of Raft. A node has one instance at a time.
type instance struct {
	raft      *raft.Raft
	transport *transport
	log       *sealable
	logger    *raftLogger
}

// raft returns the current Raft instance, or the previous one during a restart.
func (n *Node) raft() *raft.Raft { return n.instance.Load().raft }

// Start opens and checks the data directory and starts the node. ctx applies only to startup, and
// the node runs until Close. Start does not wait for the node to join a cluster; use Ready for
// that. Conflict and Integrity errors describe a problem with the data directory and how to fix it.
func Start(ctx context.Context, c Config) (*Node, error) {
	if err := c.Validate(); err != nil {
		return nil, fault.New(fault.Invalid, "node configuration: %w", err)
	}
	c = c.withDefaults()
	n := newNode(c)
	defer context.AfterFunc(ctx, func() { n.stalls.stopping.Store(true) })()
	err := n.open(ctx)
	if durable.IsFull(err) && n.disk.releaseBallast() && load(&n.health.failed) == nil {
		_ = n.closeStores() // the second attempt reports what still fails
		err = n.reopen(ctx)
	}
	if err != nil {
		return nil, errors.Join(ExplainFullDisk(n.cfg.Dir, err), n.closeStores())
	}
	if err := ctx.Err(); err != nil {
		return nil, errors.Join(err, n.closeStores())
	}
	if err := n.startLinks(); err != nil {
		return nil, errors.Join(ExplainFullDisk(n.cfg.Dir, err), n.closeStores())
	}
	n.startLoops()
	return n, nil
}

// newNode returns a node whose stores are not open.
func newNode(c Config) *Node {
	n := &Node{
		cfg: c, log: c.Logger, metrics: c.Metrics,
		alarms: newAlarms(c.Logger, c.Metrics), discovery: newDiscovery(c.Join),
		notify: make(chan bool, 16), observed: make(chan raft.Observation, 16), heal: make(chan struct{}, 1),
		producer: newProducer(), queue: newQueue(MaxQueued, MaxQueuedBytes),
		changing: make(chan struct{}, 1), election: newElectionTiming(), stalls: stalls{probe: make(chan struct{}, 1)},
		disk: &disk{fs: c.FS, dir: c.Dir, ballast: c.BallastBytes, basis: c.DiskBasis, free: c.FreeDisk},
	}
	n.envelopes, n.forwards = newFlights(maxEnvelopes, n.queue.ring), newFlights(maxForwards, n.queue.ring)
	n.closing, n.stop = context.WithCancel(context.Background())
	n.leaderTasks.failed = func(name string, term Term, err error) {
		n.metrics.taskFailures.WithLabelValues(name).Inc()
		n.log.Warn("leader task failed and will be retried", "duty", name, "term", uint64(term), "error", err)
	}
	n.servingTasks.failed = n.leaderTasks.failed
	n.confirm = newConfirmer(func(ctx context.Context) (uint64, error) { return n.readIndex(ctx, false) })
	return n
}

// reopen is like open, after closeStores.
func (n *Node) reopen(ctx context.Context) error {
	n.ident = nil
	n.keys = nil
	n.fsm = nil
	n.store = nil
	return n.open(ctx)
}

// open opens the on-disk stores and checks that they are consistent with each other.
func (n *Node) open(ctx context.Context) (err error) {
	c := &n.cfg
	if n.ident, err = openIdentity(c.FS, c.Dir, c.Node, c.Cluster, c.WallClock()); err != nil {
		return err
	}
	if err := n.disk.releaseBallastIfFull(); err != nil {
		return err
	}
	if err := n.openKeys(ctx); err != nil {
		return err
	}
	data := dataFS(c.FS, n.keys)
	if n.fsm, err = fsm.Open(c.FS.PathJoin(c.Dir, stateDir), fsm.Options{
		FS: data, CacheBytes: c.CacheBytes, MemTableBytes: c.MemTableBytes,
		Fatal:    n.fatal,
		Notice:   func(text string) { n.log.Warn("state machine", "notice", text) },
		Changed:  n.watchers.notify,
		MakeRoom: func() { n.disk.releaseBallast() },
	}); err != nil {
		return err
	}
	if err := checkLogFile(c.FS, c.Dir, n.ident.get().ClusterID); err != nil {
		return err
	}
	base, err := n.openLog()
	if err != nil {
		return err
	}
	n.store = logstore.Chain(base, logstore.Options{
		Path: c.FS.PathJoin(c.Dir, logDir), Fatal: n.fatal, Floor: n.compactionLimit, Metrics: n.metrics.log, Ahead: true,
		Deadline: c.diskHangTimeout, Stalled: n.logStalled,
		CacheBytes: 8 << 20, // covers replication; a follower that is further behind is served from disk
	})
	if err := checkStart(c.FS, c.Dir, n.store, n.fsm.Meta()); err != nil {
		return err
	}
	if err := n.checkIdentity(); err != nil {
		return err
	}
	if err := n.readDivergence(); err != nil {
		return err
	}
	if n.health.diverged() == nil { // otherwise the node starts only to report that
		if err := checkRecords(ctx, n.fsm); err != nil {
			return err
		}
	}
	if n.snaps, err = newSnapshots(c.FS, data, c.Dir, n.fsm, n.store, n.damaged, n.health.diverged); err != nil {
		return err
	}
	n.machine = &machine{
		fsm: n.fsm, log: n.store, snaps: n.snaps, metrics: n.metrics,
		onFault: n.fatal, onInstall: n.installed, switched: make(chan struct{}, 1),
	}
	n.machine.switches.Store(n.fsm.Switches())
	n.machine.waits.advance(n.fsm.Meta().Index)
	n.batcher = newBatcher(n.metrics)
	return nil
}

// checkIdentity checks node.json against the state. It also assigns a cluster ID if the node
// crashed in the middle of a bootstrap.
func (n *Node) checkIdentity() error {
	meta, id := n.fsm.Meta(), n.ident.get()
	switch {
	case !meta.ClusterID.IsZero() && id.ClusterID.IsZero():
		return n.ident.adopt(meta.ClusterID, meta.Timeline)
	case !meta.ClusterID.IsZero() && (meta.ClusterID != id.ClusterID || meta.Timeline != id.Timeline):
		return fault.New(fault.Integrity, "%s has cluster %s, timeline %s, but the state has cluster %s, timeline %s", identityFile, id.ClusterID.Short(), id.Timeline, meta.ClusterID.Short(), meta.Timeline).
			WithHint("the data directory mixes files from two different directories: " + hintRejoin)
	case id.ClusterID.IsZero():
		if _, last, err := logRange(n.store); err != nil || last == 0 {
			return err
		}
		return n.nameCluster()
	}
	return nil
}

// startLinks creates the peer port and starts Raft.
func (n *Node) startLinks() (err error) {
	n.directory = newDirectory(n.member)
	n.port, err = peer.New(peer.Config{
		Identity: n.ident.peer, Credentials: n.cfg.Credentials, Listener: n.cfg.Listener,
		Dial: n.cfg.Dial, Resolve: n.directory.resolve, Starting: n.cfg.Starting, Logger: n.log, Metrics: n.metrics.peer,
	})
	if err != nil {
		return err
	}
	if err := n.loadRevocations(); err != nil { // before the first connection
		return errors.Join(err, n.dropPort())
	}
	n.serve()
	if err := n.startRaft(); err != nil {
		return errors.Join(err, n.dropPort())
	}
	return nil
}

// dropPort releases a peer port that was never run.
func (n *Node) dropPort() error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	return n.port.Run(ended)
}

// startRaft starts a new Raft instance on the node's stores.
func (n *Node) startRaft() (err error) {
	defer func() {
		if r := recover(); r != nil { // Raft panics if it cannot read its log
			err = fault.New(fault.Integrity, "cannot start Raft: %v", r).WithHint(hintRejoin)
			if failure := n.store.Err(); failure != nil {
				err = fmt.Errorf("cannot start Raft: %w", failure) // its hint fits the cause
			}
		}
	}()
	in := &instance{log: &sealable{Store: n.store, snaps: n.snaps}, logger: newRaftLogger(n.log)}
	in.transport = newTransport(n.port.RaftLayer(), in.logger, n.cfg.Timing.Lease/2, n)
	id := raft.ServerID(n.ident.serverID())
	in.raft, err = raft.NewRaft(raftConfig(&n.cfg, id, n.notify, in.logger), n.machine, in.log, voteStore{n.store, n.election}, n.snaps, in.transport)
	if err != nil {
		if failure := n.store.Err(); failure != nil {
			err = failure // Raft's error keeps the message but loses the hint
		}
		return errors.Join(fmt.Errorf("raft: %w", err), in.transport.Close())
	}
	in.raft.RegisterObserver(raft.NewObserver(n.observed, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	n.instance.Store(in)
	n.setTiming(n.cfg.Timing.atStartup())
	return nil
}

// stopRaft shuts down a Raft instance. On shutdown, Raft never completes the futures of commands
// that are waiting for the state machine, so stopRaft forces it to step down first. It closes the
// log to new entries, and the next failed append ends Raft's leadership. Raft then completes every
// future that it had accepted.
func (n *Node) stopRaft(in *instance) {
	in.logger.silence()
	in.log.sealed.Store(true)
	if in.raft.State() == raft.Leader {
		_ = in.raft.Apply(nil, time.Second).Error() // expected to fail because the log is closed
	}
	n.batcher.wait()
	in.transport.stopHeartbeats()
	stopped := in.raft.Shutdown()
	_ = in.transport.Close() // aborts the RPCs that Shutdown waits for; never fails
	_ = stopped.Error()      // never fails
}

// sealable is the log store of one Raft instance. It can be closed to appends while it continues to
// serve reads.
type sealable struct {
	*logstore.Store
	snaps  *snapshots
	sealed atomic.Bool
}

var (
	_         raft.MonotonicLogStore = (*sealable)(nil)
	errSealed                        = errors.New("the log is closed: Raft is stopping")
)

// GetLog returns the entry at index. It also synthesizes the index and term of an installed
// snapshot's last entry, which the log does not hold.
//
// Raft checks that term when the leader resends the first entries after the snapshot because the
// response was lost. If the check failed, the leader would walk back through its whole log, one
// entry at a time, and resend the snapshot. The synthesized entry has no data, but it is never
// replicated, because Raft sends an entry only if it also has the preceding one.
func (s *sealable) GetLog(index uint64, l *raft.Log) error {
	err := s.Store.GetLog(index, l)
	if last := s.snaps.installed.Load(); last != nil && last.Index == index && errors.Is(err, raft.ErrLogNotFound) {
		*l = raft.Log{Index: last.Index, Term: last.Term}
		return nil
	}
	return err
}

func (s *sealable) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s *sealable) StoreLogs(logs []*raft.Log) error {
	if s.sealed.Load() {
		return errSealed
	}
	return s.Store.StoreLogs(logs)
}

// startLoops starts the background goroutines that run until Close.
func (n *Node) startLoops() {
	n.leaderTasks.add(leaderTask{"cluster", n.clusterTask})
	n.leaderTasks.add(leaderTask{"promote", n.promoteTask})
	n.leaderTasks.add(leaderTask{"digest", n.digestTask})
	n.leaderTasks.add(leaderTask{"sweep", n.sweepTask})
	n.leaderTasks.add(leaderTask{"serving", n.runServingTasks})

	port, stopPort := context.WithCancel(context.Background())
	n.stopPort, n.portDone = stopPort, make(chan struct{})
	go func() { // Close waits for this on portDone
		defer close(n.portDone)
		if err := n.port.Run(port); err != nil {
			n.fatal(fault.New(fault.Unavailable, "peer port: %w", err))
		}
	}()
	for _, loop := range []func(context.Context){
		n.leadership, n.observe, n.superviseRaft, n.endStartupTiming, n.dispatch, n.confirm.run, n.maintainFreshness,
		n.announce, n.findCluster, n.watchLeader, n.watchDisk, n.watchClock, n.watchCertificates, n.compact,
		n.adaptElections, n.probeDisk, n.watchCommits, n.watchCondition,
	} {
		n.tasks.Go(func() { loop(n.closing) })
	}
}

// observe wakes waiters whenever the leader changes.
func (n *Node) observe(ctx context.Context) {
	for wait.For(ctx, n.observed) == nil {
		n.leaderChanged.Store(time.Now().UnixNano())
		n.moved.fire()
	}
}

// installed is called on Raft's goroutine after a snapshot has replaced the state.
func (n *Node) installed(divergent bool) {
	n.log.Info("installed a snapshot", "index", n.fsm.Meta().Index, "divergent_log", divergent)
	if !divergent {
		return
	}
	wait.Wake(n.heal)
}

// superviseRaft restarts Raft when its in-memory log state has been superseded by a snapshot, and
// stops Raft after a fatal error.
func (n *Node) superviseRaft(ctx context.Context) {
	for {
		failed := n.health.changed.wait()
		if load(&n.health.failed) != nil {
			n.stopRaft(n.instance.Load())
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-failed:
		case <-n.heal:
			if err := n.restartRaft(); err != nil {
				n.fatal(err)
				continue
			}
			n.tasks.Go(func() { n.endStartupTiming(ctx) })
		}
	}
}

// restartRaft restarts Raft with an empty log on top of the installed state.
func (n *Node) restartRaft() error {
	n.log.Info("restarting raft with a clean log")
	n.stopRaft(n.instance.Load())
	if err := wipeLog(n.store); err != nil {
		return err
	}
	n.metrics.restarts.Inc()
	return n.startRaft()
}

// fatal handles an error that requires the process to exit. It may be called from any goroutine,
// including Raft's, and does not wait for other goroutines.
func (n *Node) fatal(err error) {
	if durable.IsFull(err) {
		n.disk.releaseBallast() // for the next start
		err = ExplainFullDisk(n.cfg.Dir, err)
	}
	if !n.health.failed.CompareAndSwap(nil, &err) {
		return
	}
	n.log.Error("this node is stopping", "error", err)
	if n.machine != nil {
		n.machine.waits.close(fault.New(fault.Unavailable, "this node has stopped: %w", err))
	}
	n.health.changed.fire()
	n.cfg.Fatal(err)
}

// Handle registers a peer RPC handler for a higher-level package. It panics if op is below FirstOp
// or is already registered.
func (n *Node) Handle(op uint16, h peer.Handler) {
	if op < FirstOp {
		panic(fmt.Sprintf("raftnode: operation %d is below FirstOp", op))
	}
	n.port.Handle(op, h)
}

// Call invokes an operation on another node. See peer.Port.Call for its errors.
func (n *Node) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	return n.port.CallIn(ctx, peer.Class(peerop.ClassOf(op)), node, op, body)
}

// Vacant reports whether node is known to have no running process. See peer.Port.Vacant.
func (n *Node) Vacant(ctx context.Context, node string) bool { return n.port.Vacant(ctx, node) }

// Close stops the node. It spends up to three seconds transferring leadership, lets calls from
// other nodes finish, and closes the stores. Later calls return the same result.
func (n *Node) Close() error {
	n.once.Do(func() { n.closed = n.close() })
	return n.closed
}

func (n *Node) close() error {
	n.stalls.stopping.Store(true)
	n.retire()
	n.stop()
	n.tasks.Wait()
	n.stopRaft(n.instance.Load())
	n.machine.waits.close(errStopping())
	n.stopPort()
	<-n.portDone
	n.futures.wait()
	return n.closeStores()
}

// retire transfers leadership if another voter can take over. It returns when this node knows its
// successor, whose election can need this node's vote.
func (n *Node) retire() {
	if n.raft().State() != raft.Leader || n.otherVoters() == 0 || load(&n.health.failed) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
	defer cancel()
	if err := n.transferLeadership(ctx, ""); err != nil {
		n.log.Info("stopping without transferring leadership", "reason", fault.As(err).Message)
	}
	if n.raft().State() != raft.Leader {
		election, stop := n.whileLeading(ctx, n.cfg.Node)
		defer stop()
		<-election.Done()
	}
}

// closeStores closes the stores in the reverse order of open.
func (n *Node) closeStores() error {
	var errs []error
	if n.store != nil {
		errs = append(errs, n.store.Close())
	}
	if n.fsm != nil {
		errs = append(errs, n.fsm.Close())
	}
	if n.ident != nil {
		errs = append(errs, n.ident.close())
	}
	return errors.Join(errs...)
}

// openBolt opens the log as a single bbolt file under dir.
func openBolt(dir string) (logstore.Base, error) {
	if err := durable.MkdirAll(vfs.Default, dir, dirMode); err != nil {
		return nil, err
	}
	return logstore.OpenBolt(filepath.Join(dir, logFile))
}
