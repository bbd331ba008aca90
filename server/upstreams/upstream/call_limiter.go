package upstream

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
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

// poolReserve is the reserve of a default pool, in addition to its size. A configured pool has none, because its
// size can be what the server accepts, and one user must be able to use all of it.
const poolReserve = 128

// defaultExtraConnections is used if Config.ExtraConnections is 0.
const defaultExtraConnections = 8192

// A callLimiter limits the concurrent calls to an upstream to the size of its pool. Messages that
// belong to a running call, such as cancellations and responses to the upstream's requests, bypass
// the limiter: the call would otherwise wait for itself.
type callLimiter struct {
	alias string
	calls *capacity.Limiter

	// These limits of the node are nil unless each call needs a connection.
	extra       *httpclient.ConnLimit
	connections *capacity.Limiter

	mu sync.Mutex
	poolLimits

	rejected atomic.Uint64
	yielded  atomic.Int64 // calls that have given up their slots; see callSlot
}

// poolLimits holds the limits that follow from the pool settings of an upstream.
type poolLimits struct {
	size        int // idle connections
	overflow    int
	keepAlive   time.Duration
	waitTimeout time.Duration
	reserve     int
	hint        string // follows capacity.RetryHint for a rejected call; "" suggests a larger pool

	// Calls and idle connections beyond these numbers are charged to callLimiter.extra.
	guaranteedCalls, guaranteedIdle int
}

// newLimiter returns the limiter for the transport and the pool of rec.
func (u *Upstreams) newLimiter(rec *record.Upstream) *callLimiter {
	g := traitsOf(rec).transport.newLimiter(u, rec.Pool)
	if g.alias = rec.Alias; g.extra != nil {
		g.connections = u.config.Capacity.UpstreamConnections
	}
	g.calls = u.config.Capacity.NewLimiter(g.bounds())
	return g
}

func (g *callLimiter) bounds() capacity.Bounds {
	c := capacity.Bounds{Limit: capacity.PoolSlots, Of: upstreamLabel(g.alias), Common: int64(g.slots()), Reserve: int64(g.reserve), Wait: g.waitTimeout}
	if g.extra != nil {
		c.Parent, c.Guaranteed = g.extra, int64(g.guaranteedCalls)
	}
	return c
}

// upstreamLabel names an upstream in the overload alarm.
func upstreamLabel(alias string) string { return fmt.Sprintf("upstream %q", alias) }

// newCallLimiter returns a limiter for calls that share a process or a connection.
func newCallLimiter(p record.Pool) *callLimiter {
	g := &callLimiter{
		size:        cmp.Or(int(p.Size), DefaultPoolSize),
		overflow:    int(p.MaxOverflow),
		keepAlive:   cmp.Or(milliseconds(p.KeepAlive), DefaultKeepAlive),
		waitTimeout: poolWait(p),
	}
	if p.Size == 0 && p.MaxOverflow == 0 {
		g.overflow, g.reserve = DefaultPoolOverflow, poolReserve
	}
	g.guaranteedCalls, g.guaranteedIdle = g.slots(), g.size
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
		g.overflow = slots - g.size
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
	g.calls.Resize(g.bounds())
}

// poolWait returns how long a call waits for a slot.
func poolWait(p record.Pool) time.Duration { return cmp.Or(milliseconds(p.Timeout), DefaultPoolWait) }

func milliseconds(n uint64) time.Duration { return time.Duration(n) * time.Millisecond }

// slots returns how many calls may run at once.
func (l poolLimits) slots() int { return l.size + l.overflow }

// counts returns the numbers of running and waiting calls.
func (g *callLimiter) counts() (running, waiting int) {
	used, waiting := g.calls.Counts()
	return int(used), waiting
}

// inUse returns the number of running calls.
func (g *callLimiter) inUse() int {
	running, _ := g.counts()
	return running
}

// A poolSlot is what one request holds of a callLimiter. It must not be copied while it is in use.
type poolSlot struct {
	who              capacity.Holder // without the upstream
	call, connection capacity.Hold
}

// slotFor returns an empty slot for a request of c. u, which can be nil, lets the slot be reclaimed.
func slotFor(c *Caller, u *capacity.Usage) poolSlot {
	return poolSlot{
		who:  capacity.Holder{User: capacity.User(c.Principal), Separate: c.Instance != nil}, // which continues a call
		call: capacity.Hold{Owner: u}, connection: capacity.Hold{Owner: u},
	}
}

// at returns the holder of s in a limiter that several upstreams share.
func (s *poolSlot) at(alias string) capacity.Holder {
	return capacity.Holder{User: s.who.User, Upstream: alias, Separate: s.who.Separate}
}

func (s *poolSlot) release() {
	s.connection.Release()
	s.call.Release()
}

// countsConnections reports whether g.connections applies. It does not to a configured pool, whose size would
// otherwise lose its meaning.
func (g *callLimiter) countsConnections() bool { return g.connections != nil && g.limits().reserve > 0 }

// tryAcquire takes a slot if one is free. If it returns true, the caller must release s.
func (g *callLimiter) tryAcquire(s *poolSlot) bool {
	ok := g.calls.TryAcquire(&s.call, s.who, 1) && (!g.countsConnections() || g.connections.TryAcquire(&s.connection, s.at(g.alias), 1))
	if !ok {
		s.release()
	}
	return ok
}

// acquire waits for a slot, at most for the pool's timeout. If it returns nil, the caller must release s.
func (g *callLimiter) acquire(ctx context.Context, s *poolSlot) error {
	if g.tryAcquire(s) {
		return nil
	}
	defer trace.Wait(ctx, "a place in the pool").End(trace.Upstream, g.alias)
	began := time.Now()
	err := g.calls.Acquire(ctx, &s.call, s.who, 1)
	if err != nil {
		err = g.overloadedError(g.inUse(), time.Since(began))
	} else if g.countsConnections() {
		waiting, cancel := context.WithDeadline(ctx, began.Add(g.limits().waitTimeout))
		defer cancel()
		if g.connections.Acquire(waiting, &s.connection, s.at(g.alias), 1) != nil && ctx.Err() == nil {
			if err = g.connections.AcquireNow(&s.connection, s.at(g.alias), 1); err != nil {
				err = fault.As(err).WithHint(capacity.RetryHint+moreResources).WithDetail("upstream", g.alias)
			}
		}
	}
	if err != nil && ctx.Err() == nil {
		g.rejected.Add(1)
	}
	if err = cmp.Or(ctx.Err(), err); err != nil {
		s.release()
	}
	return err
}

const moreResources = ", or give the node more file descriptors (ulimit -n) and memory: they limit the connections to all upstreams"

// overloadedError returns the error for a call that got no slot while running calls were in flight.
func (g *callLimiter) overloadedError(running int, waited time.Duration) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	alias := g.alias
	waited = min(waited.Truncate(time.Millisecond), g.waitTimeout)
	var hint string
	switch {
	case g.hint != "":
		hint = g.hint
	case g.extra != nil && (running < g.slots() || running >= g.guaranteedCalls+g.extra.Size()):
		hint = moreResources
	case g.size < record.MaxPool:
		hint = fmt.Sprintf(", or enlarge the pool: mcpraft upstreams set %s --pool-size %d", alias, min(2*g.slots(), record.MaxPool))
	default:
		hint = ", or add nodes: each node has its own pool"
	}
	return fault.New(fault.Overloaded, "upstream %q: all %d pool slots were in use for %v", alias, running, waited).
		WithHint("%s%s", capacity.RetryHint, hint).
		WithDetail("upstream", alias).After(time.Second)
}
