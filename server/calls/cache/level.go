package cache

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// A levelID identifies a cache level.
type levelID int

const (
	inMemory levelID = iota
	onDisk
	inRedis
	levels
)

func (id levelID) String() string { return [...]string{"memory", "disk", "redis"}[id] }

const (
	purpose = "cached result" // for seals and for the MACs that name Redis keys

	maxSealed = MaxResult + 4<<10 // maximum number of bytes read for one value

	maxQueued      = 4096 // results in a level's write-back queue
	maxQueuedBytes = 32 << 20

	maxFailures = 10 // consecutive failures that open a breaker
	probeWeight = 4  // weight of a failed probe, so that an idle node notices within seconds

	maxDamaged       = 100         // damaged values that raise an alarm
	damageResetAfter = time.Minute // time without damage after which the count resets
)

// errDamaged means that a store is working but holds a value that the cache did not write.
var errDamaged = errors.New("not a valid cache entry")

// A store holds sealed values outside the process. Each operation applies its own timeout.
type store interface {
	// get returns nil if there is no value.
	get(ctx context.Context, k key) ([]byte, error)
	put(ctx context.Context, k key, sealed []byte, h *head) error

	// probe checks whether values can be read and written.
	probe(ctx context.Context) (read, write error)

	// describe returns the store's name and troubleshooting advice, for alarms.
	describe() (name, advice string)
	close()
}

// A breaker is the circuit breaker for one kind of operation.
type breaker struct {
	failures atomic.Int64 // consecutive

	// Guarded by level.mu.
	since time.Time // time of the first failure
	err   error     // latest error
}

func (b *breaker) open() bool { return b.failures.Load() >= maxFailures }

// A level wraps a store with sealing, circuit breakers and a write-back queue. Reads and writes
// have separate breakers, because a full store can still serve reads.
type level struct {
	c     *Cache
	id    levelID
	store store
	alarm string

	queue  chan queued
	queued atomic.Int64 // bytes in queue

	errors, damaged atomic.Uint64

	mu            sync.Mutex
	reads, writes breaker
	recentDamage  int // number of recently damaged values
	lastDamaged   time.Time
}

type queued struct {
	key   key
	entry *entry
}

func newLevel(c *Cache, id levelID, s store, alarm string) *level {
	return &level{c: c, id: id, store: s, alarm: alarm, queue: make(chan queued, maxQueued)}
}

// get returns the entry for k, or nil on a miss or any error.
func (l *level) get(ctx context.Context, k key) *entry {
	if l.reads.open() {
		return nil
	}
	sealed, err := l.store.get(context.WithoutCancel(ctx), k) // a canceled request must not count as a store failure
	if errors.Is(err, errDamaged) {
		l.recordDamage()
		return nil
	}
	if l.recordResult(&l.reads, err, 1); sealed == nil {
		return nil
	}
	plain, err := l.c.keys.Open(purpose, k[:], sealed)
	var e *entry
	if err == nil {
		e, err = decodeEntry(plain)
	}
	if err != nil {
		l.recordDamage()
	}
	return e
}

func (l *level) put(ctx context.Context, k key, e *entry) {
	if !l.written(ctx, k, e) {
		e.plan.server.counts[l.id].dropped.Add(1)
	}
}

func (l *level) written(ctx context.Context, k key, e *entry) bool {
	if l.reads.open() || l.writes.open() {
		return false
	}
	plain, err := e.encode()
	if err != nil {
		return false
	}
	sealed, err := l.c.keys.Seal(purpose, k[:], plain)
	if err != nil { // too large to seal together with its metadata
		return false
	}
	err = l.store.put(context.WithoutCancel(ctx), k, sealed, &e.head)
	l.recordResult(&l.writes, err, 1)
	return err == nil
}

// enqueue queues a result for write-back, or drops it if the queue is full. It does not block.
func (l *level) enqueue(k key, e *entry) {
	size := int64(len(e.result))
	if l.queued.Add(size) <= maxQueuedBytes {
		select {
		case l.queue <- queued{k, e}:
			return
		default:
		}
	}
	l.queued.Add(-size)
	e.plan.server.counts[l.id].dropped.Add(1)
}

func (l *level) writeBack(ctx context.Context) {
	for {
		select {
		case q := <-l.queue:
			l.put(ctx, q.key, q.entry)
			l.queued.Add(-int64(len(q.entry.result)))
		case <-ctx.Done():
			return
		}
	}
}

// recordResult records the result of an operation in b.
func (l *level) recordResult(b *breaker, err error, weight int64) {
	if err == nil {
		if b.failures.Load() != 0 {
			b.failures.Store(0)
		}
		return
	}
	l.errors.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.failures.Add(weight) == weight {
		b.since = time.Now()
	}
	b.err = err
}

func (l *level) recordDamage() {
	l.damaged.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.lastDamaged) > damageResetAfter {
		l.recentDamage = 0
	}
	l.recentDamage++
	l.lastDamaged = time.Now()
}

// probe checks the store in the background, so that requests do not have to, and updates the alarm.
func (l *level) probe(ctx context.Context) {
	read, write := l.store.probe(ctx)
	if ctx.Err() != nil {
		return
	}
	l.recordResult(&l.reads, read, probeWeight)
	l.recordResult(&l.writes, write, probeWeight)
	if problem := l.problem(); problem != "" {
		l.c.node.Raise(l.alarm, problem)
	} else {
		l.c.node.Clear(l.alarm)
	}
}

// problem returns the alarm message for the level, or "" if it is healthy.
func (l *level) problem() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	name, advice := l.store.describe()
	since := func(b *breaker) string { return b.since.UTC().Format(time.RFC3339) }
	switch {
	case l.reads.open():
		return fmt.Sprintf("%s has been unavailable since %s (%v); calls continue without it: %s", name, since(&l.reads), l.reads.err, advice)
	case l.writes.open():
		return fmt.Sprintf("%s has not accepted writes since %s (%v); calls continue without it: %s", name, since(&l.writes), l.writes.err, advice)
	case l.recentDamage >= maxDamaged && time.Since(l.lastDamaged) <= damageResetAfter:
		return fmt.Sprintf("ignored %d values in %s that this cluster did not write: check what else writes to it", l.recentDamage, name)
	default:
		return ""
	}
}
