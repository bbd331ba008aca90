package cache

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// A levelID is one of the places where results are kept.
type levelID int

const (
	inMemory levelID = iota
	onDisk
	inRedis
	levels
)

func (id levelID) String() string { return [...]string{"memory", "disk", "redis"}[id] }

const (
	purpose = "cached result" // of seals and of names

	maxSealed = MaxResult + 4<<10 // bytes of a value that are read

	maxQueued      = 4096 // results that wait to be written back to one level
	maxQueuedBytes = 32 << 20

	maxFailures = 10 // in a row, until a level is left alone
	probeWeight = 4  // a probe that fails counts as so many: an idle node notices within seconds

	maxDamaged  = 100         // values that do not open, until there is an alarm
	damagedFade = time.Minute // without one, until they are forgotten
)

// errDamaged says that a store works, and has something else than was put there.
var errDamaged = errors.New("not a value of the cache")

// A store has sealed values outside the process. Each of its operations has a time limit of its own.
type store interface {
	// get is nil if there is no value.
	get(ctx context.Context, k key) ([]byte, error)
	put(ctx context.Context, k key, sealed []byte, h *head) error

	// probe tries whether values can be read, and written.
	probe(ctx context.Context) (read, write error)

	// describe names it for people, and says what they can do about it.
	describe() (name, advice string)
	close()
}

// A breaker knows whether one kind of operation fails.
type breaker struct {
	failures atomic.Int64 // in a row

	// The lock of the level guards these.
	since time.Time // of the first
	err   error     // the newest
}

func (b *breaker) open() bool { return b.failures.Load() >= maxFailures }

// A level is a store with what makes it harmless: seals, breakers and a queue. Reads and writes fail apart,
// since a store that is full still has what it has.
type level struct {
	c     *Config
	id    levelID
	store store
	alarm string

	queue  chan queued
	queued atomic.Int64 // bytes

	errors, damaged atomic.Uint64

	mu            sync.Mutex
	reads, writes breaker
	lately        int // values that were damaged
	lastDamaged   time.Time
}

type queued struct {
	key   key
	entry *entry
}

func newLevel(c *Config, id levelID, s store, alarm string) *level {
	return &level{c: c, id: id, store: s, alarm: alarm, queue: make(chan queued, maxQueued)}
}

// get is nil for a miss, whatever its reason.
func (l *level) get(ctx context.Context, k key) *entry {
	if l.reads.open() {
		return nil
	}
	sealed, err := l.store.get(context.WithoutCancel(ctx), k) // a caller who leaves is no failure of the store
	if errors.Is(err, errDamaged) {
		l.noteDamage()
		return nil
	}
	if l.note(&l.reads, err, 1); sealed == nil {
		return nil
	}
	plain, err := l.c.Keys.Open(purpose, k[:], sealed)
	var e *entry
	if err == nil {
		e, err = decodeEntry(plain)
	}
	if err != nil {
		l.noteDamage()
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
	sealed, err := l.c.Keys.Seal(purpose, k[:], plain)
	if err != nil { // with its head it is more than can be sealed
		return false
	}
	err = l.store.put(context.WithoutCancel(ctx), k, sealed, &e.head)
	l.note(&l.writes, err, 1)
	return err == nil
}

// enqueue has a result written back, or dropped if too much waits. It does not block.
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

// note takes the outcome of an operation.
func (l *level) note(b *breaker, err error, weight int64) {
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

func (l *level) noteDamage() {
	l.damaged.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.lastDamaged) > damagedFade {
		l.lately = 0
	}
	l.lately++
	l.lastDamaged = time.Now()
}

// probe finds out how the store is, so that no caller has to, and keeps the alarm true.
func (l *level) probe(ctx context.Context) {
	read, write := l.store.probe(ctx)
	if ctx.Err() != nil {
		return
	}
	l.note(&l.reads, read, probeWeight)
	l.note(&l.writes, write, probeWeight)
	if problem := l.problem(); problem != "" {
		l.c.Raise(l.alarm, problem)
	} else {
		l.c.Clear(l.alarm)
	}
}

// problem is what an operator must look at; "" if all is well.
func (l *level) problem() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	name, advice := l.store.describe()
	since := func(b *breaker) string { return b.since.UTC().Format(time.RFC3339) }
	switch {
	case l.reads.open():
		return fmt.Sprintf("%s has not been usable since %s (%v); calls go on without it: %s", name, since(&l.reads), l.reads.err, advice)
	case l.writes.open():
		return fmt.Sprintf("%s has taken no results since %s (%v); calls go on without it: %s", name, since(&l.writes), l.writes.err, advice)
	case l.lately >= maxDamaged && time.Since(l.lastDamaged) <= damagedFade:
		return fmt.Sprintf("%d values in %s were not what this cluster had put there, and were ignored: find out who else writes to it", l.lately, name)
	default:
		return ""
	}
}
