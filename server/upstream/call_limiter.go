package upstream

import (
	"cmp"
	"container/list"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/upstream/internal/httpclient"
)

// Defaults for the zero fields of a pool. DefaultPoolSize and DefaultPoolOverflow are the part of
// the default pool that every upstream is guaranteed. An HTTP upstream can grow beyond that while
// the node has room: see Config.ExtraConnections.
const (
	DefaultPoolSize     = 256 // connections that stay open when idle
	DefaultPoolOverflow = 256 // additional connections, closed after use
	DefaultPoolWait     = 5 * time.Second
	DefaultKeepAlive    = 90 * time.Second
)

// The default pool of an HTTP upstream when it has fully grown.
const (
	grownPoolSize     = 1024
	grownPoolOverflow = 5120
)

const (
	// maxWaiting is how many calls may wait for a slot, per upstream.
	maxWaiting = 4096

	// maxDefaultCalls limits the running and waiting calls of a default pool together. It is below
	// the 8,192 requests that a node accepts by default, so that a hanging upstream leaves room
	// for the others.
	maxDefaultCalls = 7168
)

// defaultExtraConnections is used if Config.ExtraConnections is 0.
const defaultExtraConnections = 8192

// A callLimiter limits the concurrent calls to an upstream to the size of its pool. Waiting calls
// are admitted in order. Messages that belong to a running call, such as cancellations and
// responses to the upstream's requests, bypass the limiter: the call would otherwise wait for
// itself.
type callLimiter struct {
	extra *httpclient.ConnLimit // nil unless each call needs a connection

	mu sync.Mutex
	poolLimits
	running int
	charged int       // running calls that are charged to extra
	waiters list.List // of chan struct{}, closed on admission

	rejected atomic.Uint64
	yielded  atomic.Int64 // calls that have given up their slots; see callSlot
}

// poolLimits holds the limits that follow from the pool settings of an upstream.
type poolLimits struct {
	size        int // idle connections
	overflow    int
	keepAlive   time.Duration
	waitTimeout time.Duration
	maxCalls    int    // running and waiting together
	hint        string // for a rejected call; "" suggests a larger pool

	// Calls and idle connections beyond these numbers are charged to callLimiter.extra.
	guaranteedCalls, guaranteedIdle int
}

// newLimiter returns the limiter for the transport and the pool of rec.
func (u *Upstreams) newLimiter(rec *record.Upstream) *callLimiter {
	return traitsOf(rec).transport.newLimiter(u, rec.Pool)
}

// newCallLimiter returns a limiter for calls that share a process or a connection.
func newCallLimiter(p record.Pool) *callLimiter {
	g := &callLimiter{poolLimits: poolLimits{
		size:        cmp.Or(int(p.Size), DefaultPoolSize),
		overflow:    int(p.MaxOverflow),
		keepAlive:   cmp.Or(milliseconds(p.KeepAlive), DefaultKeepAlive),
		waitTimeout: poolWait(p),
	}}
	if p.Size == 0 && p.MaxOverflow == 0 {
		g.overflow = DefaultPoolOverflow
	}
	g.guaranteedCalls, g.guaranteedIdle, g.maxCalls = g.slots(), g.size, g.slots()+maxWaiting
	return g
}

// newHTTPCallLimiter returns a limiter for calls that each need a connection.
func newHTTPCallLimiter(p record.Pool, extra *httpclient.ConnLimit) *callLimiter {
	g := newCallLimiter(p)
	g.extra = extra
	g.guaranteedCalls, g.guaranteedIdle = min(g.slots(), 2*record.SmallPool), min(g.size, record.SmallPool)
	if p.Size == 0 && p.MaxOverflow == 0 {
		slots := min(grownPoolSize+grownPoolOverflow, g.guaranteedCalls+extra.Size())
		g.size = min(grownPoolSize, g.guaranteedIdle+extra.Size()/4)
		g.overflow, g.maxCalls = slots-g.size, maxDefaultCalls
	}
	return g
}

// httpPool returns the limits on idle connections for one URL of the upstream.
func (g *callLimiter) httpPool() httpclient.PoolConfig {
	l := g.limits()
	return httpclient.PoolConfig{Size: l.size, Guaranteed: l.guaranteedIdle, Limit: g.extra, KeepAlive: l.keepAlive}
}

// limits returns the current limits.
func (g *callLimiter) limits() poolLimits {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.poolLimits
}

// resize replaces the limits, also for waiting calls. Running calls finish, even beyond a lower limit.
func (g *callLimiter) resize(to poolLimits) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.poolLimits = to
	g.admitWaiters()
}

// poolWait returns how long a call waits for a slot.
func poolWait(p record.Pool) time.Duration { return cmp.Or(milliseconds(p.Timeout), DefaultPoolWait) }

func milliseconds(n uint64) time.Duration { return time.Duration(n) * time.Millisecond }

// slots returns how many calls may run at once.
func (l poolLimits) slots() int { return l.size + l.overflow }

// counts returns the numbers of running and waiting calls.
func (g *callLimiter) counts() (running, waiting int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.running, g.waiters.Len()
}

// inUse returns the number of running calls.
func (g *callLimiter) inUse() int {
	running, _ := g.counts()
	return running
}

// tryAcquire takes a slot if one is free. If it returns true, the caller must call release.
func (g *callLimiter) tryAcquire() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.admitWaiters() && g.takeSlot()
}

// acquire waits for a slot, at most for the pool's timeout. If it returns nil, the caller must call
// release.
func (g *callLimiter) acquire(ctx context.Context, alias string) error {
	g.mu.Lock()
	if g.admitWaiters() && g.takeSlot() {
		g.mu.Unlock()
		return nil
	}
	if running, waiting := g.running, g.waiters.Len(); waiting >= maxWaiting || running+waiting >= g.maxCalls {
		defer g.mu.Unlock()
		return g.overloadedError(alias, running, 0)
	}
	admitted := make(chan struct{})
	waiter, wait := g.waiters.PushBack(admitted), g.waitTimeout
	g.mu.Unlock()

	defer trace.Wait(ctx, "a place in the pool").End(trace.Upstream, alias)
	for left := wait; left > 0; {
		select {
		case <-admitted:
			left = 0
		case <-ctx.Done():
			left = 0
		case <-time.After(left):
			left = max(g.limits().waitTimeout-wait, 0) // the timeout may have been raised
			wait += left
		}
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-admitted:
		if ctx.Err() != nil {
			g.freeSlot()
		}
		return ctx.Err()
	default:
		g.waiters.Remove(waiter)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return g.overloadedError(alias, g.running, wait)
}

func (g *callLimiter) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.freeSlot()
}

// takeSlot counts one more running call if there is room. g.mu must be held.
func (g *callLimiter) takeSlot() bool {
	if g.running >= g.slots() {
		return false
	}
	if g.running >= g.guaranteedCalls {
		if !g.extra.TryAcquire() {
			return false
		}
		g.charged++
	}
	g.running++
	return true
}

// freeSlot gives a slot to the first waiting call, or releases it. g.mu must be held.
func (g *callLimiter) freeSlot() {
	if first := g.waiters.Front(); first != nil && g.running <= g.slots() {
		close(g.waiters.Remove(first).(chan struct{}))
		g.admitWaiters() // another upstream may have returned part of the connection limit
		return
	}
	for g.running--; g.charged > max(g.running-g.guaranteedCalls, 0); g.charged-- {
		g.extra.Release()
	}
}

// admitWaiters admits calls while there is room, and reports whether none is left waiting. g.mu
// must be held.
func (g *callLimiter) admitWaiters() bool {
	for g.waiters.Len() > 0 && g.takeSlot() {
		close(g.waiters.Remove(g.waiters.Front()).(chan struct{}))
	}
	return g.waiters.Len() == 0
}

// overloadedError returns the error for a call that got no slot while running calls were in flight.
// g.mu must be held.
func (g *callLimiter) overloadedError(alias string, running int, waited time.Duration) error {
	g.rejected.Add(1)
	var hint string
	switch {
	case g.hint != "":
		hint = g.hint
	case g.extra != nil && (running < g.slots() || running >= g.guaranteedCalls+g.extra.Size()):
		hint = "try again, or give the node more file descriptors (ulimit -n) and memory: they limit the connections to all upstreams"
	case g.size < record.MaxPool:
		hint = fmt.Sprintf("try again, or enlarge the pool: mcpraft upstreams set %s --pool-size %d", alias, min(2*g.slots(), record.MaxPool))
	default:
		hint = "try again, or add nodes: each node has its own pool"
	}
	return fault.New(fault.Overloaded, "upstream %q: all %d pool slots were in use for %v", alias, running, waited).
		WithHint("%s", hint).
		WithDetail("upstream", alias).After(time.Second)
}
