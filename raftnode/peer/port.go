package peer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// Config configures a Port. Its functions must be safe for concurrent use and must not block.
type Config struct {
	// Identity returns this node's current identity. Only ClusterID and Timeline may change, and
	// only once, from zero.
	Identity func() Identity

	Credentials *Credentials
	Listener    net.Listener // the Port takes ownership in New

	// Dial opens a connection to host:port. nil means TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	// Resolve returns a node's listen address and expected disk ID. A zero disk matches any disk.
	// ok is false if the node is unknown.
	Resolve func(node string) (addr string, disk record.ID, ok bool)

	// Starting reports whether handlers are still being registered. A call to an unregistered
	// operation then fails with Unreachable, because Unsupported would tell the caller that this node
	// runs an older release. nil means false.
	Starting func() bool

	Logger  *slog.Logger // nil means discard
	Metrics *Metrics     // nil means unregistered
	Limits  Limits
}

// Limits holds a Port's resource limits and timeouts. A zero field means the default.
type Limits struct {
	HandshakeTimeout time.Duration // total time to dial or accept a connection; default 5s
	HalfOpen         int           // concurrent handshakes, beyond which the oldest is closed; default 64
	PerNode          int           // accepted connections per node; default 64
	MaxBody          int           // bytes per request or response; must match on all nodes; default 4 MiB
	MaxInFlight      int           // concurrent calls per connection and direction; default 1,024
	SilentAfter      time.Duration // idle timeout on RPC connections and in the middle of a Raft request; default 4s
	PingInterval     time.Duration // between round-trip measurements; default 2s
	RedialMin        time.Duration // initial redial backoff, which doubles; default 50ms
	RedialMax        time.Duration // maximum redial backoff; default 1s
	DrainTimeout     time.Duration // for handlers to finish when the Port stops; default 1s
}

func (l Limits) withDefaults() Limits {
	l.HandshakeTimeout = or(l.HandshakeTimeout, 5*time.Second)
	l.HalfOpen = or(l.HalfOpen, 64)
	l.PerNode = or(l.PerNode, 64)
	l.MaxBody = or(l.MaxBody, 4<<20)
	l.MaxInFlight = or(l.MaxInFlight, 1024)
	l.SilentAfter = or(l.SilentAfter, 4*time.Second)
	l.PingInterval = or(l.PingInterval, 2*time.Second)
	l.RedialMin = or(l.RedialMin, 50*time.Millisecond)
	l.RedialMax = or(l.RedialMax, time.Second)
	l.DrainTimeout = or(l.DrainTimeout, time.Second)
	return l
}

func or[T int | time.Duration](v, fallback T) T {
	if v > 0 {
		return v
	}
	return fallback
}

// A Port is a node's endpoint for all connections to and from other nodes.
type Port struct {
	o          Config
	log        *slog.Logger
	logLimiter logLimiter // rate-limits log messages that unauthenticated clients can trigger

	// ctx is canceled when the Port stops. It is stored here because Raft dials without a context.
	ctx  context.Context
	stop context.CancelCauseFunc
	wg   sync.WaitGroup // all of the Port's goroutines; start them only with spawn

	mu       sync.Mutex // guards the fields below; never held while blocking
	stopped  bool       // spawn starts no more goroutines
	halfOpen []net.Conn // accepted connections still in the handshake, oldest first
	handlers map[uint16]handler
	streams  map[*stream]struct{}     // all established connections
	present  map[string]*inboundConns // incoming connections by node
	links    map[string]*link         // outgoing RPC connections by node
	serving  map[*session]struct{}    // incoming RPC connections
	layer    *RaftLayer               // nil if Raft is not running
	revoked  map[string]time.Time     // see SetRevoked
}

var errStopped error = reject(ReasonStopped, fault.Unavailable, "this node is shutting down")

// New validates c and returns a Port. The Port can make calls immediately, but accepts no
// connections until Run is called.
func New(c Config) (*Port, error) {
	if c.Identity == nil || c.Credentials == nil || c.Listener == nil || c.Resolve == nil {
		return nil, errors.New("peer: Identity, Credentials, Listener and Resolve are required")
	}
	own := c.Identity()
	if err := own.validate(); err != nil {
		return nil, fmt.Errorf("peer: %w", err)
	}
	if name := c.Credentials.Name(); name != (Name{own.Cluster, own.Node}) {
		return nil, fault.New(fault.Invalid, "the certificate is for node %s of cluster %s, but this is node %s of cluster %s",
			name.Node, name.Cluster, own.Node, own.Cluster).
			WithStep(fault.StepRenewCertificate).
			WithHint("issue a certificate with `mcpraft cluster cert issue %s`, using the CA of cluster %s", own.Node, own.Cluster)
	}
	if c.Dial == nil {
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return netdial.Dialer{}.DialContext(ctx, "tcp", addr)
		}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Metrics == nil {
		c.Metrics = NewMetrics(nil)
	}
	c.Credentials.logTo(c.Logger)
	c.Limits = c.Limits.withDefaults()
	ctx, stop := context.WithCancelCause(context.Background())
	p := &Port{
		o:        c,
		log:      c.Logger,
		ctx:      ctx,
		stop:     stop,
		handlers: make(map[uint16]handler),
		streams:  make(map[*stream]struct{}),
		present:  make(map[string]*inboundConns),
		links:    make(map[string]*link),
		serving:  make(map[*session]struct{}),
	}
	p.Handle(peerop.Ping, func(context.Context, From, []byte) ([]byte, error) { return nil, nil }, BeforeMembership())
	p.updateExpiryMetric()
	return p, nil
}

// CertExpiry returns when this node's certificate expires.
func (p *Port) CertExpiry() time.Time { return p.o.Credentials.Expiry() }

// updateExpiryMetric updates the certificate expiry metric. It runs for every connection, because
// the certificate may have been reloaded.
func (p *Port) updateExpiryMetric() {
	p.o.Metrics.certExpiry.Set(float64(p.o.Credentials.Expiry().Unix()))
}

// Run accepts connections until ctx is done or the listener is closed. It then gives handlers
// DrainTimeout to finish, closes all connections, including Raft's, and waits for the Port's
// goroutines. It returns nil if ctx is done, and the listener's error otherwise.
//
// Run must be called exactly once. To release a Port that was never started, call Run with a
// canceled context.
func (p *Port) Run(ctx context.Context) error {
	stopAccept := context.AfterFunc(ctx, func() { p.o.Listener.Close() })
	err := p.acceptAll(ctx)
	stopAccept()
	_ = p.o.Listener.Close() // already closed
	if ctx.Err() != nil {
		err = nil
	}
	p.shutdown()
	return err
}

// acceptAll accepts connections until the listener is closed. It backs off after a temporary error,
// such as too many open files.
func (p *Port) acceptAll(ctx context.Context) error {
	backoff := wait.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		nc, err := p.o.Listener.Accept()
		if err == nil {
			backoff.Reset()
			p.admit(nc)
			continue
		}
		if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("peer port %s: %w", p.o.Listener.Addr(), err)
		}
		if p.logLimiter.allow("accept") {
			p.log.Warn("cannot accept peer connections", "error", err)
		}
		_ = backoff.Sleep(ctx)
	}
}

// shutdown stops the Port. Canceling the Port's context closes all connections except Raft's, which
// are closed through their layer.
func (p *Port) shutdown() {
	p.drain()
	p.mu.Lock()
	p.stopped = true
	layer := p.layer
	p.mu.Unlock()
	p.stop(errStopped)
	if layer != nil {
		_ = layer.Close()
	}
	p.wg.Wait()
}

// drain waits up to DrainTimeout for the calls in progress to finish.
func (p *Port) drain() {
	ctx, cancel := context.WithTimeout(p.ctx, p.o.Limits.DrainTimeout)
	defer cancel()
	var wg sync.WaitGroup
	p.mu.Lock()
	for s := range p.serving {
		wg.Go(func() { _ = s.frames.Shutdown(ctx) }) // an error only means that the timeout expired
	}
	p.mu.Unlock()
	wg.Wait()
}

// spawn runs f in a goroutine that shutdown waits for. It returns false if the Port has stopped.
func (p *Port) spawn(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return false
	}
	p.wg.Go(f)
	return true
}

// logLimiter rate-limits log messages to one per key every logLimiterInterval.
type logLimiter struct {
	mu   sync.Mutex
	last map[string]time.Time // cleared when it reaches logLimiterKeys entries
}

const (
	logLimiterKeys     = 128
	logLimiterInterval = 10 * time.Second
)

func (r *logLimiter) allow(key string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if last, ok := r.last[key]; ok && now.Sub(last) < logLimiterInterval {
		return false
	}
	if r.last == nil || len(r.last) >= logLimiterKeys {
		r.last = make(map[string]time.Time)
	}
	r.last[key] = now
	return true
}
