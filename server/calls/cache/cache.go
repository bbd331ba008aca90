package cache

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Limits.
const (
	MaxResult = 1 << 20         // maximum size in bytes of a cached result
	AwayAfter = 5 * time.Second // time without leader contact after which the cache is bypassed

	tick       = time.Second      // between checks of the leader, the members and the levels
	sweepEvery = 10 * time.Second // between removals of expired and invalidated entries
)

// Options holds the cache settings from the node's configuration. The zero value caches nothing,
// but the node still sends invalidations to the other nodes.
type Options struct {
	Memory  int64 // in bytes; 0 disables the memory level
	MaxSize int   // results in memory; 0 means defaults.CacheMaxSize
	Disk    int64 // in bytes; 0 disables the disk level
	Redis   RedisOptions
}

// Keys provides the cluster's keys. *keyring.KeyRing implements it.
type Keys interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
	MAC(purpose string, parts ...[]byte) []byte
}

// A Node is the cluster node of a Cache. *raftnode.Node implements it.
type Node interface {
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
	Status() raftnode.Status
	Staleness() time.Duration // since the last contact with the leader
	Raise(alarm, message string)
	Clear(alarm string)
}

// Config holds the options of a Cache.
type Config struct {
	Options
	Dir    string       // directory of the disk level; other files in it are deleted
	FS     vfs.FS       // nil means the real file system
	Logger *slog.Logger // nil discards logs
}

// A Cache is one node's response cache. It is safe for concurrent use.
type Cache struct {
	node       Node
	self       string
	keys       Keys
	lookup     func(alias string) (record.Upstream, error)
	generation func(alias string) uint64
	listedName record.NameLookup

	c             Config
	invalidations *invalidationLog
	peers         *peers
	memory        *memory  // nil if disabled
	disk          *disk    // nil if disabled
	outer         []*level // in lookup order: disk, then Redis
	servers       sync.Map // *server by alias
	flights       flights

	startedAt      time.Time
	connectedUntil atomic.Int64 // offset from startedAt until which this node counts as connected
	connectedMu    sync.Mutex   // guards stores to connectedUntil
	sweeping       sync.Mutex
}

// New returns the Cache of the node named self. generation returns the version of an upstream's catalog
// lists. Until Run is called, the Cache sends no invalidations to other nodes and does no write-back.
func New(node Node, self string, keys Keys, lookup func(alias string) (record.Upstream, error), generation func(alias string) uint64, listedName record.NameLookup, c Config) *Cache {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	k := &Cache{
		node: node, self: self, keys: keys, lookup: lookup, generation: generation, listedName: listedName,
		c: c, invalidations: newInvalidationLog(), startedAt: time.Now(),
	}
	k.connectedUntil.Store(-1)
	k.peers = newPeers(k)
	if c.Memory > 0 {
		k.memory = newMemory(c.Memory, c.MaxSize)
	}
	if c.Disk > 0 {
		k.disk = newDisk(c.FS, c.Dir, c.Disk)
		k.outer = append(k.outer, newLevel(k, onDisk, k.disk, raftnode.AlarmCacheDisk))
	}
	if c.Redis.Addr != "" {
		k.outer = append(k.outer, newLevel(k, inRedis, newRedis(c.Redis, keys), raftnode.AlarmCacheRedis))
	}
	return k
}

// Run performs the background work until ctx is done. It can be called again after it returns.
func (c *Cache) Run(ctx context.Context) error {
	crew, running := supervise.NewCrew(ctx)
	defer crew.Stop()
	crew.Go(func() { c.peers.run(running) })
	crew.Go(func() { every(running, tick, func() { c.refreshConnected() }) })
	crew.Go(func() { every(running, sweepEvery, c.prune) })
	for _, l := range c.outer {
		crew.Go(func() { l.writeBack(running) })
		crew.Go(func() { every(running, tick, func() { l.probe(running) }) })
	}
	<-running.Done()
	return nil
}

// Close closes the cache's connections. Call it after the last Run has returned.
func (c *Cache) Close() {
	for _, l := range c.outer {
		l.store.close()
	}
}

// every calls f immediately and then at each interval, until ctx is done.
func every(ctx context.Context, interval time.Duration, f func()) {
	t := aligned.NewTicker(interval)
	defer t.Stop()
	for {
		f()
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

// connected reports whether this node is connected to the cluster, so that it can rely on having
// received all invalidations.
func (c *Cache) connected() bool {
	return int64(time.Since(c.startedAt)) <= c.connectedUntil.Load() || c.refreshConnected()
}

// refreshConnected extends connectedUntil if the node has recent contact with the leader. If
// connectedUntil had already passed, the node was partitioned or paused, so refreshConnected
// invalidates everything.
func (c *Cache) refreshConnected() (here bool) {
	c.connectedMu.Lock()
	defer c.connectedMu.Unlock()
	stale := c.node.Staleness()
	if stale >= AwayAfter {
		return false
	}
	now := time.Since(c.startedAt)
	if int64(now) > c.connectedUntil.Load() {
		c.invalidations.invalidateAll()
		c.peers.refreshMembers()
	}
	c.connectedUntil.Store(int64(now + AwayAfter - stale))
	return true
}

// prune removes unusable entries and the state of deleted upstreams.
func (c *Cache) prune() {
	c.sweep()
	for s := range c.all {
		if s.plan.Load() == nil && s.wanted.Load() == 0 || !c.connected() {
			continue
		}
		if _, err := c.lookup(s.alias); fault.Of(err) == fault.NotFound {
			c.servers.Delete(s.alias)
		}
	}
}

// sweep removes expired and invalidated entries from memory and disk, and counts the remaining
// entries.
func (c *Cache) sweep() {
	c.sweeping.Lock()
	defer c.sweeping.Unlock()
	now := time.Now()
	held := make(map[*server]*[levels]struct{ entries, bytes int64 })
	stays := func(at levelID) func(*head, int) bool {
		return func(h *head, size int) bool {
			if h.plan != h.plan.server.plan.Load() || !c.usable(h, at, now) {
				return false
			}
			s := h.plan.server
			if held[s] == nil {
				held[s] = new([levels]struct{ entries, bytes int64 })
			}
			held[s][at].entries++
			held[s][at].bytes += int64(size)
			return true
		}
	}
	c.memory.sweep(stays(inMemory))
	c.disk.sweep(stays(onDisk))
	for s := range c.all {
		for at := range levels {
			var entries, bytes int64
			if h := held[s]; h != nil {
				entries, bytes = h[at].entries, h[at].bytes
			}
			s.counts[at].entries.Store(entries)
			s.counts[at].bytes.Store(bytes)
		}
	}
}

// usable reports whether an entry has neither expired nor been invalidated.
func (c *Cache) usable(h *head, at levelID, now time.Time) bool {
	if !h.unexpired(now) {
		return false
	}
	if !c.invalidations.isValid(h.stamp, h.tags) {
		h.plan.server.counts[at].invalidated.Add(1)
		return false
	}
	return true
}
