package httpclient

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestIdleConnectionsOfAllUpstreamsShareALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const guaranteed = 256
		extra := NewConnLimit(400)
		offer := func() *idlePool {
			p := newIdlePool(PoolConfig{Size: 1024, Guaranteed: guaranteed, Limit: extra, KeepAlive: time.Minute})
			for range 2000 {
				nc, _ := net.Pipe()
				p.put(&Conn{nc: nc, socket: newSocket(nc), expires: time.Now().Add(time.Second)})
			}
			return p
		}
		idle := func(p *idlePool) int {
			p.mu.Lock()
			defer p.mu.Unlock()
			return len(p.conns)
		}
		for name, empty := range map[string]func(*idlePool){
			"used": func(p *idlePool) {
				for p.pop() != nil {
				}
			},
			"expired": func(*idlePool) { time.Sleep(2 * time.Minute) },
			"closed":  (*idlePool).close,
		} {
			first, second := offer(), offer()
			if idle(first) != guaranteed+100 || idle(second) != guaranteed {
				t.Errorf("%d and %d idle connections", idle(first), idle(second))
			}
			empty(first)
			first.close()
			second.close()
			if extra.used != 0 || extra.idle != 0 {
				t.Errorf("%s: %d connections were not returned", name, extra.used)
			}
		}
	})
}
