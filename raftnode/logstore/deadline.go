package logstore

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// errClosed is returned by operations after Close. It does not count as a store failure.
var errClosed = fault.New(fault.Unavailable, "the raft log is closed")

// deadline applies a timeout to every operation on the base by running it in another goroutine.
// Writes run sequentially in one goroutine. Each read gets a new goroutine, so their number is
// bounded by the number of callers. No read starts after a missed deadline.
type deadline struct {
	base    Base
	limit   time.Duration
	stalled func(time.Time, time.Duration) bool
	path    string
	metrics *Metrics
	failure *failure
	latency latencyMeter
	hung    atomic.Bool // a deadline was missed, so the disk must not be used again

	writes chan write
	closed chan error // result of closing the base, sent as the writer exits

	mu      sync.RWMutex // orders the start of a read or write before close
	closing bool
	stop    chan struct{} // closed when closing is set
	reads   sync.WaitGroup
}

// write is a request to the writer goroutine.
type write struct {
	act  string // description for error messages
	do   func() error
	done chan error // capacity 1
}

func newDeadline(base Base, o Options, f *failure) *deadline {
	d := &deadline{
		base:    base,
		limit:   o.Deadline,
		stalled: o.Stalled,
		path:    o.Path,
		metrics: o.Metrics,
		failure: f,
		writes:  make(chan write),
		closed:  make(chan error, 1),
		stop:    make(chan struct{}),
	}
	go d.run() // close waits for it
	return d
}

// run is the writer goroutine. When the store is closed, it closes the base and exits.
func (d *deadline) run() {
	for {
		select {
		case w := <-d.writes:
			w.done <- d.commit(w)
		case <-d.stop:
			d.reads.Wait()
			d.closed <- d.base.Close()
			return
		}
	}
}

// commit runs one write, unless the store failed while the write was queued. An error is latched
// before the next write begins.
func (d *deadline) commit(w write) error {
	if err := d.failure.get(); err != nil {
		return err
	}
	d.latency.begin()
	err := w.do()
	d.metrics.commit.Observe(d.latency.end().Seconds())
	if err != nil {
		return d.failed(w.act, err)
	}
	return nil
}

func (d *deadline) write(act string, do func() error) error {
	if err := d.failure.get(); err != nil {
		return err
	}
	w := write{act, do, make(chan error, 1)}
	select { // the caller of the write in progress watches the disk
	case d.writes <- w:
	case <-d.failure.tripped:
		return d.failure.get()
	case <-d.stop:
		return errClosed
	}
	left := newCountdown(d.limit)
	defer left.timer.Stop()
	for {
		select {
		case err := <-w.done:
			return err
		case <-left.timer.C:
			if d.givesUp(left) {
				return d.missed(act)
			}
		}
	}
}

// givesUp reports a stalled operation each time the timer of left fires, and returns whether the operation fails.
func (d *deadline) givesUp(left *countdown) bool {
	expired := left.expired()
	return d.stalled(left.began, left.elapsed()) && expired
}

// read runs do under the deadline. The errors that Raft expects for a missing entry or key are
// returned unchanged. Any other error fails the store.
func read[T any](d *deadline, act string, do func() (T, error)) (T, error) {
	type answer struct {
		value T
		err   error
	}
	var none T
	if err := d.failure.get(); err != nil && d.hung.Load() {
		return none, err
	}
	done := make(chan answer, 1)
	if !d.start(func() {
		v, err := do()
		done <- answer{v, err}
	}) {
		return none, errClosed
	}
	left := newCountdown(d.limit)
	defer left.timer.Stop()
	for {
		select {
		case a := <-done:
			if a.err != nil && !isAbsent(a.err) {
				return none, d.failed(act, a.err)
			}
			return a.value, a.err
		case <-left.timer.C:
			if d.givesUp(left) {
				return none, d.missed(act)
			}
		}
	}
}

// start runs f in a goroutine that close waits for. It returns false if the store is closed.
func (d *deadline) start(f func()) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.closing {
		return false
	}
	d.reads.Go(f)
	return true
}

// isAbsent reports whether err means a missing entry or key, which Raft treats as a normal result.
func isAbsent(err error) bool {
	return errors.Is(err, raft.ErrLogNotFound) || err.Error() == "not found"
}

func (d *deadline) missed(act string) error {
	d.hung.Store(true)
	return d.failure.trip(fault.New(fault.Unavailable,
		"raft log%s: %s took longer than %v: the disk is not responding", at(d.path), act, d.limit).
		WithHint("this process exits without further writes to the log, and the other nodes elect a new leader; " +
			"check the disk (kernel log, SMART, iostat), then restart the node, which reloads its log"))
}

func (d *deadline) failed(act string, err error) error {
	kind, hint := fault.Unavailable, hintUnknown
	if fault.Of(err) == fault.Integrity {
		kind, hint = fault.Integrity, hintDamaged
	}
	return d.failure.trip(fault.New(kind, "raft log%s: %s: %w", at(d.path), act, err).WithHint("%s", hint))
}

const hintUnknown = "this process exits without further writes to the log, because the disk contents are unknown after an error; " +
	"free up space or repair the disk, then restart the node, which reloads its log"

func (d *deadline) close() error {
	d.mu.Lock()
	again := d.closing
	d.closing = true
	d.mu.Unlock()
	if again {
		return nil
	}
	close(d.stop)
	timer := time.NewTimer(d.limit)
	defer timer.Stop()
	select {
	case err := <-d.closed:
		return err
	case <-timer.C:
		return fault.New(fault.Unavailable, "raft log%s: closing took longer than %v: the disk is not responding", at(d.path), d.limit).
			WithHint("stop this process; the log is intact up to its last completed write")
	}
}

// The following methods run the base's operations under the deadline.

func (d *deadline) FirstIndex() (uint64, error) {
	return read(d, "read the first index", d.base.FirstIndex)
}

func (d *deadline) LastIndex() (uint64, error) {
	return read(d, "read the last index", d.base.LastIndex)
}

// GetLog reads into a temporary Log, so that a read that completes after its deadline cannot modify
// the caller's Log.
func (d *deadline) GetLog(index uint64, log *raft.Log) error {
	l, err := read(d, fmt.Sprintf("read entry %d", index), func() (*raft.Log, error) {
		l := new(raft.Log)
		return l, d.base.GetLog(index, l)
	})
	if err != nil {
		return err
	}
	*log = *l
	return nil
}

func (d *deadline) StoreLog(log *raft.Log) error { return d.StoreLogs([]*raft.Log{log}) }

func (d *deadline) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	act := fmt.Sprintf("store entries %d to %d", logs[0].Index, logs[len(logs)-1].Index)
	return d.write(act, func() error {
		if err := failpoint.Eval("logstore/store"); err != nil {
			return err
		}
		if err := d.base.StoreLogs(logs); err != nil {
			return err
		}
		return failpoint.Eval("logstore/stored")
	})
}

func (d *deadline) DeleteRange(first, last uint64) error {
	act := fmt.Sprintf("delete entries %d to %d", first, last)
	return d.write(act, func() error { return d.base.DeleteRange(first, last) })
}

func (d *deadline) Set(key, value []byte) error {
	return d.write(fmt.Sprintf("set %s", key), func() error { return d.base.Set(key, value) })
}

func (d *deadline) SetUint64(key []byte, value uint64) error {
	return d.write(fmt.Sprintf("set %s", key), func() error { return d.base.SetUint64(key, value) })
}

func (d *deadline) Get(key []byte) ([]byte, error) {
	return read(d, fmt.Sprintf("get %s", key), func() ([]byte, error) { return d.base.Get(key) })
}

func (d *deadline) GetUint64(key []byte) (uint64, error) {
	return read(d, fmt.Sprintf("get %s", key), func() (uint64, error) { return d.base.GetUint64(key) })
}
