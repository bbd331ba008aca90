package capacity

import (
	"context"
	"errors"
	"time"
)

// The largest size of each class of messages.
const (
	Small  = 64 << 10 // needs no memory beyond CallMemory, so it never waits
	medium = 1 << 20
	large  = 16 << 20
)

const (
	// listUpstream gives all lists together the share of one upstream, so that unread lists leave room for results.
	// No alias has this form.
	listUpstream = "(lists)"

	listWait  = time.Minute      // for the memory of a list, while other lists get memory
	listStall = 10 * time.Second // while no list does
)

// ErrNoMemory reports that a message from an upstream was dropped.
var ErrNoMemory = errors.New("memory budget exhausted")

// A Reservation is the memory for a message in flight to a client. It is not safe for concurrent use.
type Reservation struct {
	node          *Node
	who           Holder
	medium, large Hold
	size          int64
	isLarge       bool
}

// NewReservation returns an empty reservation for the request u, which can be nil.
func (n *Node) NewReservation(who Holder, u *Usage) *Reservation {
	return &Reservation{node: n, who: who, medium: Hold{Owner: u}, large: Hold{Owner: u}}
}

// NewReservation returns an empty reservation for a message from upstream.
func (u *Usage) NewReservation(upstream string) *Reservation {
	return u.node.NewReservation(u.At(upstream), u)
}

// Covers reports whether a message of size bytes needs no more memory than r has. r can be nil.
func (r *Reservation) Covers(size int64) bool {
	return size <= Small || r != nil && (size <= r.size+Small || r.size >= large)
}

// Grow waits for the memory to continue reading a message that has reached size bytes. It reserves the whole
// message: its declared size, or else the maximum of its class. Readers that each held a part while they waited
// for more would block each other.
func (r *Reservation) Grow(ctx context.Context, size, declared int64) error {
	switch {
	case declared > 0 && size <= declared+Small:
		size = min(declared, large)
	case size <= medium:
		size = medium
	default:
		size = large
	}
	if size <= medium {
		return r.update(size, false, r.node.MediumResults.Acquire(ctx, &r.medium, r.who, size))
	}
	return r.update(size, true, r.node.LargeResults.Acquire(ctx, &r.large, r.who, size))
}

// Set changes the reservation to size bytes without waiting, for a message that is already in memory.
func (r *Reservation) Set(size int64) error {
	if size <= Small {
		r.Release()
		return nil
	}
	if size <= medium && !r.isLarge && r.node.MediumResults.TryAcquire(&r.medium, r.who, size) {
		return r.update(size, false, nil)
	}
	return r.update(size, true, r.node.LargeResults.AcquireNow(&r.large, r.who, size))
}

func (r *Reservation) update(size int64, isLarge bool, err error) error {
	if err != nil {
		return err
	}
	if r.size, r.isLarge = size, isLarge; isLarge {
		r.medium.Release()
	}
	return nil
}

// Release frees the memory. r can be nil, and can be used again.
func (r *Reservation) Release() {
	if r != nil {
		r.medium.Release()
		r.large.Release()
		r.size, r.isLarge = 0, false
	}
}

// AdoptResult retains the reservation r, with which a result of size bytes was read, until the response is written.
func (u *Usage) AdoptResult(r *Reservation, size int64) {
	_ = r.Set(size)            // if a conversion has enlarged the result and there is no room, r retains its size
	if u.Batch && r.size > 0 { // its later results need the medium class to be read
		_ = r.update(r.size, true, u.node.LargeResults.AcquireNow(&r.large, r.who, r.size))
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.node.retained.Add(r.size)
	if u.results = append(u.results, r); u.references == 0 {
		u.releaseResults()
	}
}

// HoldResult is like AdoptResult for a result that arrived on a stream that calls share. Such a stream cannot wait
// for one client, so the result must be dropped if HoldResult returns ErrNoMemory.
func (u *Usage) HoldResult(upstream string, size int64) error {
	if u == nil || size <= Small {
		return nil
	}
	r := u.NewReservation(upstream)
	if r.Set(size) != nil {
		return ErrNoMemory
	}
	u.AdoptResult(r, size)
	return nil
}

// AwaitResult is like HoldResult for a result that another node retains until there is room for it.
func (u *Usage) AwaitResult(ctx context.Context, upstream string, size int64) error {
	if u == nil || u.Batch { // its own results may hold the memory
		return u.HoldResult(upstream, size)
	}
	r := u.NewReservation(upstream)
	if err := r.Grow(ctx, size, size); err != nil {
		return err
	}
	u.AdoptResult(r, size)
	return nil
}

// AwaitResponse waits for the memory of a list of about size bytes, which the gateway must build only afterward.
// A request that waits thus holds no copy. After an error, the gateway must not build the list, and HoldResponse
// rejects the request.
func (u *Usage) AwaitResponse(ctx context.Context, size int64) error {
	if u.isList.Store(true); size <= Small || u.Batch {
		return nil
	}
	u.BeginRound() // a repeated request must not wait for its own memory
	for range listWait / listStall {
		granted := u.node.listsGranted.Load()
		round, cancel := context.WithTimeout(ctx, listStall)
		err := u.AwaitResult(round, listUpstream, size)
		if cancel(); err == nil {
			u.node.listsGranted.Add(1)
			return nil
		}
		if !errors.Is(err, context.DeadlineExceeded) || u.node.listsGranted.Load() == granted {
			break
		}
	}
	u.listRejected.Store(true)
	return LargeResultMemory.rejection()
}

// HoldResponse is like HoldResult for the part of a response that the gateway has built, such as a list.
func (u *Usage) HoldResponse(size int64) error {
	if u != nil && u.listRejected.Load() {
		return LargeResultMemory.rejection()
	}
	if u == nil || size <= Small {
		return nil
	}
	u.mu.Lock()
	for _, r := range u.results {
		size -= 4 * r.size // conversions and redactions can enlarge a result, which must not lose it
	}
	u.mu.Unlock()
	upstream := ""
	if u.isList.Load() {
		upstream = listUpstream
	}
	if u.HoldResult(upstream, size) != nil {
		return LargeResultMemory.rejection()
	}
	return nil
}

// BeginRound frees the result of a call's previous request to its upstream.
func (u *Usage) BeginRound() {
	if u != nil && !u.Batch {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.releaseResults()
	}
}

func (u *Usage) releaseResults() {
	for _, r := range u.results {
		u.node.retained.Add(-r.size)
		r.Release()
	}
	u.results = nil
}

// AwaitBacklog waits while who holds much of the memory for results, and has no room for another result. It
// returns a rejection after timeout.
func (n *Node) AwaitBacklog(ctx context.Context, who Holder, timeout time.Duration) error {
	for _, class := range [...]struct {
		*Limiter
		size int64
	}{{n.LargeResults, large}, {n.MediumResults, medium}} {
		if !class.hasBacklog(who) {
			continue
		}
		var probe Hold
		ctx, cancel := context.WithTimeout(ctx, timeout)
		err := class.Acquire(ctx, &probe, who, class.size)
		cancel()
		if probe.Release(); err != nil {
			return class.c.Limit.rejection()
		}
		return nil
	}
	return nil
}

// hasBacklog reports whether who has several results waiting, or holds a quarter of the common part while as much
// is unread. The reservations of incomplete results alone are no backlog, because they can be mostly unused.
func (l *Limiter) hasBacklog(who Holder) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.used[common] < l.c.Common/2 {
		return false
	}
	a := l.accounts.of(who)
	return min(a.held, l.node.RetainedBytes()) >= l.c.Common/4 || a.waiting >= fewWaiting
}
