package session

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Place reports the position of this node's replica and its changes. *raftnode.Node implements
// it.
type Place interface {
	Timeline() record.Timeline
	Meta() fsm.Meta
	Watch(func(changes []fsm.Change))
}

// Peers provides access to the other nodes. *raftnode.Node implements it.
type Peers interface {
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
	Status() raftnode.Status
	Vacant(ctx context.Context, node string) bool
}

// A Node is the cluster node that Sessions runs on. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	Place
	Peers

	Room() error
	CheckClock() error
	Raise(alarm, message string)
	Clear(alarm string)
}

// Defaults for Config.
const (
	DefaultCreateRate  = 50 // sessions per second, per principal and node
	DefaultCreateBurst = 100
	DefaultRingBytes   = 128 << 20
)

// A KeyRing signs the IDs of sessions and encrypts their secrets.
type KeyRing interface {
	Keys
	Sealer

	Revision() uint64 // changes with the keys

	// CatchUp waits until the keys are at least as new as the local replica.
	CatchUp(ctx context.Context) error
}

// Config holds the options of Sessions. Zero values select the defaults.
type Config struct {
	// Dir is the directory of the node backend, and Store holds the options for opening it. Only
	// FS, Fatal and Notice are used.
	Dir   string
	Store fsm.Options

	CreateRate  float64 // sessions per second that a principal may create on this node
	CreateBurst int     // burst size for CreateRate
	RingBytes   int64   // limit on events retained for resumption; one principal can use half

	Capacity *capacity.Node // lowers RingBytes when memory is short; can be nil

	Metrics *Metrics     // nil means unregistered
	Logger  *slog.Logger // nil means discard
}

// Sessions holds a node's cached sessions and their calls and streams. Activity is tracked
// separately, by Activity. The methods may be called from any goroutine. Run must be called once;
// changes to sessions are not processed until it runs.
type Sessions struct {
	c       Config
	node    Node
	self    string // name of this node
	actor   record.Principal
	keys    KeyRing
	ended   func(*record.Session)
	letGo   func(context.Context, *Live)
	log     *slog.Logger
	metrics *Metrics

	cluster          *localStore // replicated sessions
	inMemory, onDisk localBackend
	disk             diskName // this node's disk
	disks            atomic.Pointer[diskList]
	absent           absences
	toNotify         changedSet // exported sessions that have changed

	shards       [shardCount]sessionShard
	callStatuses callStatusTable
	starts       limiter
	shared       sharedSessions
	events       budget
	records      callRecords
	nodes        nodeList

	remoteReads *semaphore.Weighted // limited to maxRemoteReads

	process [8]byte // first half of every stream ID from this process
	streams atomic.Uint64
	asked   atomic.Uint32 // see newRequestNumber

	firstID  string                            // sorts before the record IDs of the sessions that are younger than this process
	listened bytecache.Cache[string, struct{}] // sessions that have opened a GET stream on any node

	changed  changedSet    // sessions whose records have changed
	draining chan struct{} // closed when Drain starts
	stopped  chan struct{} // closed when Drain stops accepting calls
	late     atomic.Uint64 // calls opened since Drain started
	expected atomic.Int64  // see ExpectCall
}

// A sessionShard holds a subset of the sessions, selected by record ID. While mu is held, only the
// locks of a stream's ring and of pendingRequests may be acquired.
type sessionShard struct {
	mu         sync.Mutex
	generation uint64 // counts changes, so that stale reads are not cached
	live       bytecache.Cache[string, *Live]
	used       map[string]bool           // sessions that have been in live; ended reports them even after an eviction
	hubs       map[string]*hub           // sessions with something open on this node
	arrivals   map[*arrival]arrivalEntry // limited like the requests in flight
	followers  map[string]map[chan struct{}]struct{}
	exported   map[string]struct{}  // live single-node sessions that other nodes have requested
	called     map[string]time.Time // new sessions that have made a call here → when they stop being new
}

const (
	maxCachedBytes   = 32 << 20 // of sessions; others are read from the replica on demand
	liveBytes        = 512      // of a Live without its variable parts
	partBytes        = 384      // of an attachment, sealed and opened, or of a metadata entry
	maxUsedSessions  = 1 << 18
	maxListenedBytes = 32 << 20
)

// New returns a new Sessions, registers its peer operations with the node, and watches the node's
// state. It must be called before the node starts serving.
//
// actor is this node, and its Subject is the node's name. activity tracks the replicated sessions. letGo is as in
// NewExpiry, for this node's single-node sessions.
//
// ended is called when a session that this node has served ends, on any node and for any reason. It receives
// the session's last record, or only the ID if the record is already gone. It is called from Run and must not
// block. It can be called twice for a session.
func New(node Node, actor record.Principal, keys KeyRing, activity *Activity, letGo func(context.Context, *Live), ended func(*record.Session), c Config) *Sessions {
	if c.Metrics == nil {
		c.Metrics = NewMetrics(nil)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.CreateRate = orDefault(c.CreateRate, DefaultCreateRate)
	c.CreateBurst = orDefault(c.CreateBurst, DefaultCreateBurst)
	c.RingBytes = orDefault(c.RingBytes, DefaultRingBytes)
	s := &Sessions{
		c: c, node: node, self: actor.Subject, actor: actor, keys: keys, ended: ended, letGo: letGo, log: c.Logger, metrics: c.Metrics,
		starts:      newLimiter(c.CreateRate, c.CreateBurst),
		cluster:     newLocalStore(node, activity),
		disk:        nameOfDisk(node.Status().Disk),
		absent:      absences{homes: make(map[home]*absence)},
		toNotify:    newChangedSet(),
		events:      newBudget(c.Capacity, c.RingBytes, c.Metrics.ringBytes),
		records:     newCallRecords(),
		remoteReads: semaphore.NewWeighted(maxRemoteReads),
		changed:     newChangedSet(),
		draining:    make(chan struct{}),
		stopped:     make(chan struct{}),
	}
	s.shared.ids.Limit, s.shared.full.Limit = maxSharedBytes, maxRejectedBytes
	s.callStatuses.start = time.Now()
	s.inMemory = localBackend{s: s, backend: record.BackendMemory, ready: make(chan struct{})}
	s.onDisk = localBackend{s: s, backend: record.BackendNode, ready: make(chan struct{})}
	for i := range s.shards {
		s.shards[i].live.Limit = maxCachedBytes / shardCount
		s.shards[i].used = make(map[string]bool)
		s.shards[i].arrivals = make(map[*arrival]arrivalEntry)
		s.shards[i].hubs = make(map[string]*hub)
		s.shards[i].followers = make(map[string]map[chan struct{}]struct{})
		s.shards[i].exported = make(map[string]struct{})
	}
	_, _ = rand.Read(s.process[:]) // never fails
	s.asked.Store(binary.BigEndian.Uint32(s.process[:]))
	s.firstID, s.listened.Limit = recordIDsFrom(time.Now()), maxListenedBytes
	s.serve()
	s.node.Watch(s.watch)
	return s
}

// Close closes the local session stores, which discards the memory backend's sessions. Call it
// after Run has returned.
func (s *Sessions) Close() error { return errors.Join(s.inMemory.close(), s.onDisk.close()) }

func orDefault[T comparable](v, d T) T {
	var zero T
	if v == zero {
		return d
	}
	return v
}

var shardSeed = maphash.MakeSeed()

// shard returns the shard for a record ID.
func (s *Sessions) shard(id string) *sessionShard {
	return &s.shards[maphash.String(shardSeed, id)%shardCount]
}

// newStreamID returns a stream ID that is, in practice, unique in the cluster.
func (s *Sessions) newStreamID() record.ID {
	var id record.ID
	copy(id[:], s.process[:])
	binary.BigEndian.PutUint64(id[8:], s.streams.Add(1))
	return id
}

// toolStream is a bit in the counter of a stream ID, which the counter never reaches. It marks the stream of a tool
// call, so that a node that has only an event ID can fail the call with a tool error.
const toolStream = 0x80

// newCallStreamID is like newStreamID, for the stream of a call.
func (s *Sessions) newCallStreamID(tool bool) record.ID {
	id := s.newStreamID()
	if tool {
		id[8] |= toolStream
	}
	return id
}

func isToolStream(id record.ID) bool { return id[8]&toolStream != 0 }

// responseOn returns the event data for the response m on a call's stream. The frontend does not see it.
func responseOn(stream record.ID, m *mcp.Message, modern bool) []byte {
	if isToolStream(stream) {
		m = mcp.AsToolError(m, modern)
	}
	return m.Bytes()
}

// isLocalStream reports whether this process generated the stream ID.
func (s *Sessions) isLocalStream(id record.ID) bool { return [8]byte(id[:8]) == s.process }

// Intervals used by Run.
const (
	sweepInterval = time.Second
	openTouch     = ReportInterval // how often open calls and streams count as activity
)

// Run does the node's background work until ctx is done: it processes state changes, activates
// sessions, writes call records and removes expired state. It waits for its goroutines before
// returning.
func (s *Sessions) Run(ctx context.Context) error {
	crew, ctx := supervise.NewCrew(ctx)
	defer crew.Stop()
	crew.Go(func() { s.takeChanges(ctx) })
	crew.Go(func() { s.move(ctx, s.cluster) })
	crew.Go(func() { s.writeCalls(ctx) })
	crew.Go(func() { s.syncListeners(ctx) })
	crew.Go(func() { s.pollHomes(ctx) })
	crew.Go(func() { s.notifyPeers(ctx) })
	crew.Go(func() { s.maintainLocal(ctx) })
	for _, o := range s.owns() {
		crew.Go(func() { o.run(ctx) })
	}
	sweep := aligned.NewTicker(sweepInterval)
	defer sweep.Stop()
	touched := time.Now()
	for wait.For(ctx, sweep.C) == nil {
		touch := time.Since(touched) >= openTouch
		if touch {
			touched = time.Now()
		}
		s.sweep(touch)
	}
	return nil
}

// sweep removes expired in-memory state. If touch is set, it also records activity for sessions
// with an open call or stream.
func (s *Sessions) sweep(touch bool) {
	now := time.Now()
	known := 0
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		known += sh.live.Len()
		maps.DeleteFunc(sh.called, func(_ string, until time.Time) bool { return now.After(until) })
		for id, h := range sh.hubs {
			if touch && h.inUse() {
				if a := s.activityOf(id); a != nil {
					a.Touch(id, h.ttl)
				}
			}
			if h.sweep(now) {
				delete(sh.hubs, id)
			}
		}
		sh.mu.Unlock()
	}
	s.metrics.known.Set(float64(known))
	s.starts.sweep(now)
	s.cluster.victims.sweep(now)
	for _, o := range s.owns() {
		if g := o.local.Load(); g != nil {
			g.victims.sweep(now)
		}
	}
}
