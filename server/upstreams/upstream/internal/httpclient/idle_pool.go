package httpclient

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A PoolConfig limits the idle connections of a client.
type PoolConfig struct {
	Size       int // maximum number of idle connections
	Guaranteed int // idle connections beyond this number are charged to Limit
	Limit      *ConnLimit
	KeepAlive  time.Duration // how long a connection may be idle
}

// An idlePool holds the idle connections of a fastClient.
type idlePool struct {
	keepAlive atomic.Int64 // config.KeepAlive, for readers that do not hold mu

	mu     sync.Mutex // never held while blocking
	config PoolConfig
	conns  []*Conn
	sweep  *time.Timer // runs while conns is not empty
	closed bool
}

func newIdlePool(config PoolConfig) *idlePool {
	p := &idlePool{config: config}
	p.sweep = time.AfterFunc(time.Hour, p.expire)
	p.sweep.Stop()
	p.keepAlive.Store(int64(config.KeepAlive))
	return p
}

// configure replaces the limits. It retains the newest connections that both configurations guarantee,
// unless they would expire too late.
func (p *idlePool) configure(config PoolConfig) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := len(p.conns)
	surplus := max(before-min(p.config.Guaranteed, config.Guaranteed), 0)
	if config.KeepAlive < p.config.KeepAlive {
		surplus = before
	}
	for _, c := range p.conns[:surplus] {
		c.Close()
	}
	p.conns = slices.Delete(p.conns, 0, surplus)
	p.releaseRemoved(before)
	p.config = config
	p.keepAlive.Store(int64(config.KeepAlive))
}

// pop returns the most recently used connection that has not expired, or nil. Surplus connections
// thus stay unused and expire.
func (p *idlePool) pop() *Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.releaseRemoved(len(p.conns))
	now := time.Now()
	for last := len(p.conns) - 1; last >= 0; last-- {
		c := p.conns[last]
		p.conns[last] = nil
		p.conns = p.conns[:last]
		if now.Before(c.expires) {
			return c
		}
		c.Close()
	}
	return nil
}

// put adds a connection whose exchange is complete, or closes it if there is no room.
func (p *idlePool) put(c *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.conns)
	if p.closed || n >= p.config.Size || n >= p.config.Guaranteed && !p.config.Limit.acquire(forIdle) {
		c.Close()
		return
	}
	if n == 0 {
		p.sweep.Reset(p.config.KeepAlive)
	}
	p.conns = append(p.conns, c)
}

// expire closes the connections that have expired.
func (p *idlePool) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.releaseRemoved(len(p.conns))
	now := time.Now()
	p.conns = slices.DeleteFunc(p.conns, func(c *Conn) bool {
		if now.Before(c.expires) {
			return false
		}
		c.Close()
		return true
	})
	if len(p.conns) > 0 {
		p.sweep.Reset(p.config.KeepAlive / 2)
	}
}

// close closes all idle connections, and those that are returned later.
func (p *idlePool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.releaseRemoved(len(p.conns))
	p.closed = true
	p.sweep.Stop()
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

// releaseRemoved updates the node's connection limit for the connections removed since the pool had
// the size before. p.mu must be held.
func (p *idlePool) releaseRemoved(before int) {
	p.config.Limit.release(forIdle, max(before-max(len(p.conns), p.config.Guaranteed), 0))
}
