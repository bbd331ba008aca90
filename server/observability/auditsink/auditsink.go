package auditsink

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// MaxSinks is the maximum number of sinks on a node.
const MaxSinks = 16

// Options configures one sink.
type Options struct {
	Name     string
	Type     string // for display only
	Required bool   // retain events until the sink has them, up to the size limit
	Target   Target
}

// Alarms raises and clears the alarm for failing sinks.
type Alarms interface {
	Raise(name, message string)
	Clear(name string)
}

// Members returns the cluster's nodes and whether each node is reachable.
type Members func(context.Context) (map[string]bool, error)

// Config holds the options of Sinks.
type Config struct {
	Sinks []Options
	Dir   string          // contains one subdirectory per chain
	Disk  auditstore.Disk // storage and encryption of the chains
	Node  string
	Actor record.Principal

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger

	pace pace // for tests
}

// A pace holds the intervals and timeouts of Sinks.
type pace struct {
	poll       time.Duration // between polls for new events
	checkpoint time.Duration // between reading the state and storing the cursors
	failover   time.Duration // how long a node is unreachable before another sends its events
	retry      time.Duration // maximum retry delay; the first delay is 1/100 of it
	alarm      time.Duration // how long a sink can fail before the alarm is raised
	send       time.Duration // timeout for one batch
}

var defaultPace = pace{poll: time.Second, checkpoint: 5 * time.Second, failover: 30 * time.Second, retry: time.Minute, alarm: time.Minute, send: time.Minute}

// Sinks exports audit events from one node to its configured sinks.
type Sinks struct {
	replica raftnode.Replica
	alarms  Alarms
	members Members
	row     func(chain string, r *auditstore.Row) adminapi.AuditRow
	c       Config
	metrics metrics
	workers []*worker

	mu               sync.Mutex
	known            replicatedState
	unreachableSince map[string]time.Time // when each unreachable node was first seen as unreachable
}

// replicatedState holds the records that were most recently read from the replica.
type replicatedState struct {
	read    bool
	cluster record.ID
	logTime record.LogTime
	cursors map[fsm.SinkID]record.SinkCursor
	heads   []record.AuditHead
	members map[string]bool // nil if not needed
}

// New returns the Sinks for c. Nothing is sent until Run is called.
// row converts a stored event.
func New(replica raftnode.Replica, alarms Alarms, members Members, row func(chain string, r *auditstore.Row) adminapi.AuditRow, c Config) *Sinks {
	if c.pace == (pace{}) {
		c.pace = defaultPace
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Sinks{replica: replica, alarms: alarms, members: members, row: row, c: c, metrics: newMetrics(c.Registerer), unreachableSince: make(map[string]time.Time)}
	for _, o := range c.Sinks {
		s.workers = append(s.workers, newWorker(s, o))
	}
	if c.Registerer != nil {
		c.Registerer.MustRegister(s)
	}
	return s
}

// Run sends events until ctx is done.
func (s *Sinks) Run(ctx context.Context) error {
	if !s.awaitCursors(ctx) {
		return nil
	}
	var wg sync.WaitGroup
	for _, w := range s.workers {
		wg.Go(func() { supervise.Repeat(ctx, w.recordResult, w.run) })
	}
	tick := aligned.NewTicker(s.c.pace.checkpoint)
	defer tick.Stop()
	for ctx.Err() == nil {
		_ = wait.For(ctx, tick.C)
		if ctx.Err() == nil {
			s.refresh(ctx)
			s.saveCursors(ctx)
			s.alarm()
		}
	}
	wg.Wait()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second) // store the cursors, or recent events are sent twice
	defer cancel()
	s.saveCursors(last)
	return nil
}

// awaitCursors waits until the cursors are read from the state. It returns false if ctx is done
// first.
func (s *Sinks) awaitCursors(ctx context.Context) bool {
	tick := time.NewTicker(s.c.pace.poll)
	defer tick.Stop()
	for {
		if s.refresh(ctx); s.now().read {
			return true
		}
		if wait.For(ctx, tick.C) != nil {
			return false
		}
	}
}

func (s *Sinks) now() replicatedState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

// refresh refreshes the state and, if this node has copies of other nodes' chains, the reachability
// of the members.
func (s *Sinks) refresh(ctx context.Context) {
	k, err := s.read(ctx)
	if err != nil {
		s.c.Logger.Debug("cannot read audit sink positions", "err", err)
		return
	}
	chains, err := auditstore.Chains(s.c.Dir)
	if err != nil {
		s.c.Logger.Warn("cannot read the audit log directory", "err", err)
		return
	}
	for _, chain := range chains {
		if nodeOf(chain) != s.c.Node && k.members == nil && len(s.workers) > 0 {
			if k.members, err = s.members(ctx); err != nil {
				return
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known = k
	for node, there := range k.members {
		if _, known := s.unreachableSince[node]; there {
			delete(s.unreachableSince, node)
		} else if !known {
			s.unreachableSince[node] = time.Now()
		}
	}
}

func (s *Sinks) read(ctx context.Context) (k replicatedState, err error) {
	view, _, err := s.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return k, err
	}
	defer view.Close()
	if view.Meta().ClusterID.IsZero() { // a joining node may have imported chains, and must not send them without the cursors
		return k, errors.New("this node has not received the state of its cluster yet")
	}
	list, err := view.SinkCursors(0)
	if err != nil {
		return k, err
	}
	k = replicatedState{read: true, cluster: view.Meta().ClusterID, logTime: view.Meta().LogTime, cursors: make(map[fsm.SinkID]record.SinkCursor)}
	for _, c := range list {
		k.cursors[fsm.SinkID{Sink: c.Sink, Chain: c.Chain}] = c
	}
	for h, err := range view.AuditHeads(0) {
		if err != nil {
			return k, err
		}
		k.heads = append(k.heads, h)
	}
	return k, nil
}

// nodeOf returns the node that owns chain.
func nodeOf(chain string) string {
	node, _, _ := strings.Cut(chain, ".")
	return node
}

// sends reports whether this node is responsible for sending a chain that it stores. A node sends
// its own chains, and the chains that it has the copy of if their owner has been unavailable for
// pace.failover. whole reports that no other node has the events missing from this node's files.
func (s *Sinks) sends(chain string) (sends, whole bool) {
	node := nodeOf(chain)
	if node == s.c.Node {
		return true, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	gone := func(node string) bool {
		since, away := s.unreachableSince[node]
		_, member := s.known.members[node]
		return !member || away && time.Since(since) >= s.c.pace.failover
	}
	_, member := s.known.members[node]
	left := !member || s.known.followed(chain)
	if s.known.members == nil || !left && !gone(node) {
		return false, false
	}
	if h := s.known.head(chain); h != nil && h.Copy != "" && h.Copy != s.c.Node && !gone(h.Copy) {
		return false, false
	}
	return true, left
}

// followed reports whether the owner of chain has started a newer chain, in which case it could
// have lost this chain.
func (k *replicatedState) followed(chain string) bool {
	return slices.ContainsFunc(k.heads, func(h record.AuditHead) bool {
		return nodeOf(h.Chain) == nodeOf(chain) && (len(h.Chain) > len(chain) || len(h.Chain) == len(chain) && h.Chain > chain)
	})
}

// cursor returns the stored cursor of a sink for a chain.
func (s *Sinks) cursor(sink, chain string) record.SinkCursor {
	return s.now().cursors[fsm.SinkID{Sink: sink, Chain: chain}]
}

// Has returns the number of the last event of chain that every required sink has received. Later
// events must not be removed except to enforce the size limit. If no sink is required, Has returns
// math.MaxUint64.
func (s *Sinks) Has(chain string) uint64 {
	least := uint64(math.MaxUint64)
	for _, o := range s.c.Sinks {
		if o.Required {
			least = min(least, s.cursor(o.Name, chain).Row)
		}
	}
	return least
}

// saveCursors stores changed cursors in the replicated state and drops outdated cursors.
func (s *Sinks) saveCursors(ctx context.Context) {
	k := s.now()
	var c fsm.NoteSinks
	for _, w := range s.workers {
		for _, at := range w.cursors() {
			old := k.cursors[fsm.SinkID{Sink: at.Sink, Chain: at.Chain}]
			if at.Row > old.Row || at.Row == old.Row && (at.Error != old.Error || at.Since != old.Since || at.Rejected > old.Rejected) {
				c.Put = append(c.Put, at)
			}
		}
	}
	c.Drop = s.outdated(&k)
	if len(c.Put)+len(c.Drop) == 0 {
		return
	}
	if _, err := s.replica.Propose(ctx, raftnode.Request{Actor: s.c.Actor, Command: &c}); err != nil {
		s.c.Logger.Debug("cannot record audit sink positions", "err", err)
	}
}

// cursorRetention is how long a cursor is retained for a chain that no longer exists.
const cursorRetention = 24 * time.Hour

// outdated returns the cursors to drop: cursors on this node's chains for sinks that it no longer
// has, and cursors on chains that no longer exist.
func (s *Sinks) outdated(k *replicatedState) (list []fsm.SinkID) {
	for id, c := range k.cursors {
		switch {
		case nodeOf(c.Chain) == s.c.Node && s.named(c.Sink) == nil:
			list = append(list, id)
		case k.head(c.Chain) == nil && k.logTime.Sub(c.At) > cursorRetention:
			list = append(list, id)
		}
	}
	return list
}

func (s *Sinks) named(sink string) *Options {
	for i := range s.c.Sinks {
		if s.c.Sinks[i].Name == sink {
			return &s.c.Sinks[i]
		}
	}
	return nil
}

func (k *replicatedState) head(chain string) *record.AuditHead {
	for i := range k.heads {
		if k.heads[i].Chain == chain {
			return &k.heads[i]
		}
	}
	return nil
}

// alarm raises the sink alarm if any sink has been failing for pace.alarm, and clears it otherwise.
func (s *Sinks) alarm() {
	var texts []string
	for _, w := range s.workers {
		if why, since, oldest := w.failing(); why != "" && time.Since(since) >= s.c.pace.alarm {
			text := "sink " + w.Name + " has accepted no events since " + since.UTC().Format(time.RFC3339)
			if !oldest.IsZero() {
				text += ", and is missing events from " + oldest.UTC().Format(time.RFC3339) + " onward"
			}
			texts = append(texts, text+": "+why)
		}
	}
	if len(texts) == 0 {
		s.alarms.Clear(raftnode.AlarmSink)
		return
	}
	s.alarms.Raise(raftnode.AlarmSink, strings.Join(texts, "; "))
}

func (s *Sinks) dir(chain string) string { return filepath.Join(s.c.Dir, chain) }
