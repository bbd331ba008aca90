package raftnode

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
	"github.com/mcpraft/mcpraft/test/sim/simstore"
)

// noticeWithin leaves a load balancer three of the ten seconds.
const noticeWithin = 7 * time.Second

// delayedLog delays every write, including those of the term and the vote.
type delayedLog struct {
	logstore.Base
	delay *atomic.Int64
}

func (l delayedLog) StoreLogs(logs []*raft.Log) error {
	time.Sleep(time.Duration(l.delay.Load()))
	return l.Base.StoreLogs(logs)
}

func (l delayedLog) SetUint64(key []byte, value uint64) error {
	time.Sleep(time.Duration(l.delay.Load()))
	return l.Base.SetUint64(key, value)
}

// A busyCluster has disks with adjustable delays, and clients that write through one node and then read
// their write at the others, as new sessions do behind a load balancer.
type busyCluster struct {
	*cluster
	delays      map[string]*atomic.Int64
	stopClients func()
}

func runBusy(t *testing.T, name string, f func(t *testing.T, c *busyCluster)) {
	t.Run(name, func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			c := &busyCluster{delays: make(map[string]*atomic.Int64), stopClients: func() {}}
			c.cluster = form(t, func(config *Config) {
				delay, fs := new(atomic.Int64), config.FS
				c.delays[config.Node] = delay
				config.OpenLog = func(dir string) (logstore.Base, error) {
					base, err := simstore.Open(fs, dir)
					return delayedLog{base, delay}, err
				}
			})
			defer c.closeAll()
			defer func() { c.stopClients() }()
			time.Sleep(2 * time.Second) // the startup timeouts end
			f(t, c)
		})
	})
}

func (c *busyCluster) delay(h *host, d time.Duration) { c.delays[h.name].Store(int64(d)) }

func (c *busyCluster) startClients(through *host) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var clients sync.WaitGroup
	c.stopClients = func() { cancel(); clients.Wait() }
	clients.Go(func() {
		for wait.Sleep(ctx, 300*time.Millisecond) == nil {
			clients.Go(func() {
				r, _ := through.tryPut("k", 5*time.Second)
				reading, cancel := context.WithTimeout(ctx, 3*time.Second)
				defer cancel()
				for _, h := range c.hosts {
					if h.node.CanServe() {
						_ = h.tryRead(reading, ReadOptions{Mode: Any, MinIndex: r.Index, Committed: true})
					}
				}
			})
		}
	})
}

// other returns a node other than h.
func (c *busyCluster) other(h *host) *host {
	if h.name == three[0] {
		return c.host(three[1])
	}
	return c.host(three[0])
}

// onlyOut fails the test unless, throughout d, every node other than out serves. out can be nil.
func (c *busyCluster) onlyOut(out *host, d time.Duration) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, h := range c.hosts {
			if serves := h.node.CanServe(); serves == (h == out) {
				c.t.Fatalf("%s serves: %v; withdrawn: %v; ready: %v", h.name, serves, h.node.Withdrawn(), h.node.Health().Ready)
			}
		}
	}
}

func TestImpairedNodeWithdrawsAndReturnsOnce(t *testing.T) {
	disk := func(d time.Duration) func(*busyCluster, *host) {
		return func(c *busyCluster, h *host) { c.delay(h, d) }
	}
	link := func(c *busyCluster, h *host, d time.Duration) {
		for _, name := range three {
			c.net.SetLatency(h.name, name, d)
		}
	}
	for name, impair := range map[string]func(*busyCluster, *host){
		"disk 0.4s": disk(400 * time.Millisecond),
		"disk 2.4s": disk(2400 * time.Millisecond),
		"disk 4s":   disk(4 * time.Second),
		"full":      func(_ *busyCluster, h *host) { h.setFree(1) },
		"cut":       func(_ *busyCluster, h *host) { h.cut() },
		"link 0.4s": func(c *busyCluster, h *host) { link(c, h, 400*time.Millisecond) },
		"link 2s":   func(c *busyCluster, h *host) { link(c, h, 2*time.Second) },
	} {
		for _, role := range []string{"leader", "follower"} {
			runBusy(t, name+" "+role, func(t *testing.T, c *busyCluster) {
				h := c.follower()
				if role == "leader" {
					h = c.leader()
				}
				c.startClients(c.other(h))
				impair(c, h)
				time.Sleep(noticeWithin)
				c.onlyOut(h, 15*time.Second)
				if c.leader() == h {
					t.Error("the impaired node leads")
				}
				c.stopClients() // a node must also notice its recovery while it is idle
				c.delay(h, 0)
				h.setFree(50)
				h.heal()
				link(c, h, 0)
				c.eventually("the node serves again", h.node.CanServe)
				c.onlyOut(nil, 10*time.Second)
				if alarms := h.node.Status().Alarms; len(alarms) > 0 {
					t.Errorf("alarms remain: %v", alarms)
				}
			})
		}
	}
}

func TestSharedImpairmentMovesNeitherTrafficNorLeadership(t *testing.T) {
	for name, test := range map[string]struct {
		alarm  string
		impair func(c *busyCluster, h *host)
	}{
		"disks 0.4s": {AlarmSlowDisk, func(c *busyCluster, h *host) { c.delay(h, 400*time.Millisecond) }},
		"disks 1.2s": {AlarmSlowDisk, func(c *busyCluster, h *host) { c.delay(h, 1200*time.Millisecond) }},
		"full":       {AlarmDisk, func(_ *busyCluster, h *host) { h.setFree(1) }},
	} {
		runBusy(t, name, func(t *testing.T, c *busyCluster) {
			leader := c.leader()
			term := leader.node.Status().Term
			c.startClients(leader)
			for _, h := range c.hosts {
				test.impair(c, h)
			}
			c.onlyOut(nil, 30*time.Second)
			for _, h := range c.hosts {
				if s := h.node.Status(); s.Term != term || !raised(s.Alarms, test.alarm) {
					t.Errorf("%s is in term %d with the alarms %v, want term %d and %s", h.name, s.Term, s.Alarms, term, test.alarm)
				}
			}
		})
	}
}

func TestSlowLeaderStaysIfTheMajorityNeedsItsDisk(t *testing.T) {
	runBusy(t, "one voter is down", func(t *testing.T, c *busyCluster) {
		leader := c.leader()
		term := leader.node.Status().Term
		c.follower().crash()
		c.startClients(leader)
		c.delay(leader, time.Second)
		time.Sleep(20 * time.Second)
		if s := leader.node.Status(); s.Role != "leader" || s.Term != term {
			t.Errorf("the node is %s in term %d, want the leader in term %d", s.Role, s.Term, term)
		}
	})
}

func TestLeaderHandsOverToAMuchFasterMajority(t *testing.T) {
	for follower, handsOver := range map[time.Duration]bool{160 * time.Millisecond: true, 400 * time.Millisecond: true, 1500 * time.Millisecond: false} {
		runBusy(t, follower.String(), func(t *testing.T, c *busyCluster) {
			leader, slower := c.leader(), c.follower()
			c.delay(slower, follower)
			c.delay(leader, 3*time.Second)
			c.startClients(leader)
			time.Sleep(30 * time.Second)
			if now := c.leader(); (now != leader) != handsOver || leader.node.CanServe() == handsOver {
				t.Errorf("%s leads after %s, which is withdrawn: %v", now.name, leader.name, leader.node.Withdrawn())
			}
		})
	}
}

func TestOneStallIsNotASlowDisk(t *testing.T) {
	runBusy(t, "leader", func(t *testing.T, c *busyCluster) {
		leader := c.leader()
		c.delay(leader, 3*time.Second)
		leader.put("k")
		c.delay(leader, 0)
		c.onlyOut(nil, 10*time.Second)
		if c.leader() != leader {
			t.Error("the leader has changed")
		}
	})
}

func TestLastCommitsOfAFailedMajorityProveNoPartition(t *testing.T) {
	runBusy(t, "follower", func(t *testing.T, c *busyCluster) {
		h, leader := c.follower(), c.leader()
		h.cut()
		indexes := []uint64{leader.put("a").Index, leader.put("b").Index, leader.put("c").Index}
		for _, other := range c.hosts {
			if other != h {
				other.crash()
			}
		}
		for range 10 { // clients retry
			h.keepsServing(time.Second)
			for _, index := range indexes {
				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				_ = h.tryRead(ctx, ReadOptions{Mode: Any, MinIndex: index, Committed: true})
				cancel()
			}
		}
	})
}

func TestLeavingNodeReturnsUnlessItIsRemoved(t *testing.T) {
	runBusy(t, "follower", func(_ *testing.T, c *busyCluster) {
		h := c.follower()
		h.node.Leave(5 * time.Second)
		c.onlyOut(h, 5*time.Second)
		c.onlyOut(nil, time.Second)
	})
}
