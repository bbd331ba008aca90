package peer

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

const (
	// minConnectionLifetime is the minimum lifetime of a successful connection. A shorter one
	// counts as a failed dial, so that a node that closes immediately is not redialed in a tight
	// loop.
	minConnectionLifetime = time.Second

	// redialPeriod is how long a link keeps redialing after the last call.
	redialPeriod = time.Minute
)

// A link manages an outgoing RPC connection to one node. The connection is dialed on demand, and
// one goroutine maintains it as long as calls keep arriving.
//
// Calls wait for the first dial, and for the first redial after a healthy connection ends. If that
// dial fails, calls fail immediately with its error while the link redials in the background. A
// node that is down therefore does not slow its callers.
type link struct {
	port  *Port
	node  string
	class Class         // 0 for the main link
	kick  chan struct{} // capacity 1; cuts the backoff short

	mu       sync.Mutex    // never held while blocking
	running  bool          // the run goroutine is active
	called   time.Time     // time of the last call
	up       *connection   // nil if not connected
	dialling chan struct{} // closed when the awaited dial ends; set if running, up is nil and failures is 0
	failures int           // consecutive failed dials or short-lived connections
	since    time.Time     // when the link last connected or disconnected
	last     error         // last dial or connection error
	addr     string        // last address dialed
	rtt      time.Duration // of the last ping on up

	classes map[classKey]*link // nil except in the main link; guarded by mu, which is locked before theirs
}

// link returns the link to a known node, creating it if necessary.
func (p *Port) link(node string) (*link, error) {
	p.mu.Lock()
	l := p.links[node]
	p.mu.Unlock()
	if l != nil {
		return l, nil
	}
	if _, err := p.resolve(node); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.links[node] == nil {
		p.links[node] = &link{port: p, node: node, kick: make(chan struct{}, 1), classes: make(map[classKey]*link)}
	}
	return p.links[node], nil
}

// resolve returns the dial target for calls to node. If the node is no longer known, its link is
// dropped.
func (p *Port) resolve(node string) (dialTarget, error) {
	addr, disk, ok := p.o.Resolve(node)
	if ok {
		return dialTarget{protocol: protocolCalls, addr: addr, node: node, disk: disk}, nil
	}
	p.mu.Lock()
	delete(p.links, node)
	p.mu.Unlock()
	return dialTarget{}, reject(ReasonUnknownNode, fault.Unreachable, "unknown node %s", node)
}

// resetBackoff resets the backoff for a node that has just connected, because it is probably
// reachable again.
func (p *Port) resetBackoff(node string) {
	p.mu.Lock()
	l := p.links[node]
	p.mu.Unlock()
	if l != nil {
		l.resetBackoff()
	}
}

func (l *link) resetBackoff() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.up != nil || l.failures == 0 {
		return
	}
	l.failures, l.dialling = 0, make(chan struct{})
	wait.Wake(l.kick)
}

// connection returns the open connection, waiting for a dial if necessary. It fails immediately
// while the node is known to be down.
func (l *link) connection(ctx context.Context) (*connection, error) {
	for {
		c, wait, err := l.state()
		if c != nil || err != nil {
			return c, err
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return nil, fault.New(fault.Timeout, "node %s is not connected yet: %w", l.node, context.Cause(ctx))
		}
	}
}

// state returns a connection, a channel to wait on, or an error. It starts the link's goroutine if
// necessary.
func (l *link) state() (*connection, <-chan struct{}, error) {
	own := l.port.o.Identity()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.called = time.Now()
	if c := l.up; c != nil {
		if c.local != own {
			c.end(errAdopted)
		} else if c.frames.Err() == nil {
			return c, nil, nil
		}
		return nil, c.gone, nil
	}
	if !l.running {
		if !l.port.spawn(l.run) {
			return nil, nil, errStopped
		}
		l.running, l.failures, l.dialling = true, 0, make(chan struct{})
	}
	if l.failures > 0 {
		return nil, nil, l.last
	}
	return nil, l.dialling, nil
}

// Reasons for closing a working connection.
var (
	errAdopted  = errors.New("this node has joined a cluster and must reconnect to announce it")
	errReplaced = errors.New("the peer's disk is no longer a member")
)

// run keeps the link connected until there have been no calls for a while.
func (l *link) run() {
	for {
		c, err := l.dial()
		pause := l.dialled(c, err)
		if err == nil {
			pause = l.serve(c)
		}
		if !l.waitToRedial(pause) {
			return
		}
	}
}

func (l *link) dial() (*connection, error) {
	g, err := l.port.resolve(l.node)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.addr = g.addr
	l.mu.Unlock()
	return l.port.dialCalls(l.port.ctx, g)
}

// dialled records the result of a dial. After a failure it returns the backoff delay.
func (l *link) dialled(c *connection, err error) (pause time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		pause = l.failedLocked(err)
	} else {
		l.up, l.since, l.rtt = c, time.Now(), 0
		for _, class := range l.classes {
			class.resetBackoff()
		}
	}
	if l.dialling != nil {
		close(l.dialling)
		l.dialling = nil
	}
	return pause
}

// serve runs c until it closes. It returns a backoff delay if the connection was short-lived.
func (l *link) serve(c *connection) (pause time.Duration) {
	log := l.port.log.With("node", l.node, "addr", c.target.addr)
	level := slog.LevelInfo
	if l.class != 0 {
		log, level = log.With("class", l.class), slog.LevelDebug
	}
	log.Log(c.ctx, level, "connected to a peer")
	defer c.end(nil)
	var wg sync.WaitGroup
	wg.Go(func() { l.watch(c) })
	err := c.frames.Run(c.ctx)
	wg.Wait()
	log.Log(c.ctx, level, "connection to a peer ended", "error", err)

	l.mu.Lock()
	defer l.mu.Unlock()
	defer close(c.gone)
	if l.class == 0 {
		l.port.o.Metrics.rtt.DeleteLabelValues(l.node)
	}
	lived := time.Since(l.since)
	l.up, l.since, l.last = nil, time.Now(), unreachable(c.target, err)
	if lived < minConnectionLifetime && !errors.Is(err, errAdopted) {
		return l.failedLocked(l.last)
	}
	l.failures, l.dialling = 0, make(chan struct{})
	return 0
}

// waitToRedial waits between dials. It returns false if dialing should stop, because the link is
// idle or the Port is stopping.
func (l *link) waitToRedial(pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-l.kick:
	case <-l.port.ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.port.ctx.Err() == nil && time.Since(l.called) < redialPeriod {
		return true
	}
	l.running, l.failures = false, 0
	if l.dialling != nil { // waiters retry, which restarts the goroutine
		close(l.dialling)
		l.dialling = nil
	}
	return false
}

// failedLocked records a failure and returns the backoff delay.
func (l *link) failedLocked(err error) time.Duration {
	o := l.port.o.Limits
	pause := min(o.RedialMax, o.RedialMin<<min(l.failures, 16))
	l.failures++
	if l.failures == 1 {
		l.since = time.Now()
	}
	l.last = err
	if reason := ReasonOf(err); l.port.logLimiter.allow("dial " + l.node + string(reason)) {
		l.port.log.Log(context.Background(), reason.Level(), "cannot connect to a peer", "node", l.node, "addr", l.addr, "error", err)
	}
	return pause/2 + rand.N(pause/2+1) // jitter, to spread out nodes that lost the same peer
}

// watch periodically measures the round-trip time of c. It closes c if the node's disk ID changes
// or the node is no longer known. An address change alone does not close a working connection.
func (l *link) watch(c *connection) {
	tick := time.NewTicker(l.port.o.Limits.PingInterval)
	defer tick.Stop()
	for {
		if l.class == 0 {
			l.ping(c)
		}
		select {
		case <-tick.C:
		case <-c.frames.Done():
			return
		}
		if g, err := l.port.resolve(l.node); err != nil || !g.disk.IsZero() && g.disk != c.other.Disk {
			c.end(errReplaced)
			return
		}
	}
}

// ping measures one round trip. It ignores errors, because a ping fails only if the connection
// does.
func (l *link) ping(c *connection) {
	start := time.Now()
	if _, err := c.call(l.port.ctx, peerop.Ping, nil); err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rtt = time.Since(start)
	l.port.o.Metrics.rtt.WithLabelValues(l.node).Set(l.rtt.Seconds())
}

// A Status describes the outgoing connection to a node.
type Status struct {
	Node      string
	Addr      string // last address dialed
	Connected bool
	Since     time.Time     // when it last connected or disconnected; zero if never dialed
	RTT       time.Duration // of the last ping; 0 if there was none
	Err       error         // why it is not connected, or why the last connection broke
}

// Peers returns the status of every node that this node has called, sorted by name.
func (p *Port) Peers() []Status {
	p.mu.Lock()
	links := make([]*link, 0, len(p.links))
	for _, l := range p.links {
		links = append(links, l)
	}
	p.mu.Unlock()
	all := make([]Status, 0, len(links))
	for _, l := range links {
		all = append(all, l.status())
	}
	slices.SortFunc(all, func(a, b Status) int { return strings.Compare(a.Node, b.Node) })
	return all
}

func (l *link) status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	st := Status{Node: l.node, Addr: l.addr, Since: l.since, RTT: l.rtt, Err: l.last}
	st.Connected = l.up != nil && l.up.frames.Err() == nil
	return st
}
