package peers

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// A nameServer resolves every name to the same IPv4 addresses.
type nameServer struct {
	conn      net.PacketConn
	addresses atomic.Pointer[[]string]
}

func startNameServer(t *testing.T, addresses ...string) *nameServer {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &nameServer{conn: conn}
	s.addresses.Store(&addresses)
	var running sync.WaitGroup
	running.Go(s.serve)
	t.Cleanup(func() { conn.Close(); running.Wait() })
	return s
}

func (s *nameServer) serve() {
	for packet := make([]byte, 1500); ; {
		n, from, err := s.conn.ReadFrom(packet)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(packet[:n]) != nil || len(m.Questions) != 1 {
			continue
		}
		m.Response, m.Authoritative, m.Additionals = true, true, nil
		if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
			for _, address := range *s.addresses.Load() {
				record := &dnsmessage.AResource{A: netip.MustParseAddr(address).As4()}
				m.Answers = append(m.Answers, dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: record})
			}
		}
		response, _ := m.Pack()
		_, _ = s.conn.WriteTo(response, from)
	}
}

// counters is a cluster in front of replicas of test/e2e/peers/programs/counter.mjs.
type counters struct {
	*clustertest.Cluster
	dns      *nameServer
	replicas map[string]*clustertest.Process // by address
	sessions []*counterSession
	calls    atomic.Int64
}

type counterSession struct {
	goclient.Raw
	replica string // "" if the next call can open a session anywhere
	count   int
}

// count makes a call, and checks that the session has its state.
func (c *counters) count(s *counterSession, node int, wait bool) {
	c.T.Helper()
	r := s.Must(c.T, c.Nodes[node].MCP, "tools/call", s.ToolCall("count", goclient.Object{"key": fmt.Sprint(c.calls.Add(1)), "wait": wait}))
	if !r.Result.Has("") {
		c.T.Errorf("the call failed: %v", r)
		return
	}
	got := r.Result.Content[0].Text
	if s.count++; s.replica == "" {
		s.replica, s.count = strings.Fields(got)[0], 1
	}
	if want := fmt.Sprint(s.replica, " ", s.count); got != want {
		c.T.Errorf("node %d returned %q, want %q", node+1, got, want)
	}
}

func (c *counters) countAll(nodes ...int) {
	c.T.Helper()
	var running sync.WaitGroup
	for _, s := range c.sessions {
		running.Go(func() {
			for _, node := range nodes {
				c.count(s, node, false)
			}
		})
	}
	running.Wait()
}

func (c *counters) open(node int) *counterSession {
	s := &counterSession{UpstreamPath: goclient.PathsOf("crm")[len(c.sessions)%2], Token: c.Token, Era: goclient.LegacyEra}
	s.Initialize(c.T, c.Nodes[node].MCP)
	c.count(s, node, false)
	c.sessions = append(c.sessions, s)
	return s
}

// openAt opens sessions until the given replica gets one.
func (c *counters) openAt(node int, replica string) (s *counterSession) {
	clustertest.Eventually(c.T, "a session at "+replica, func() bool {
		s = c.open(node)
		return s.replica == replica
	})
	return s
}

// publish changes DNS, and waits until the given node uses exactly these addresses.
func (c *counters) publish(node int, addresses ...string) {
	c.dns.addresses.Store(&addresses)
	admin := c.Client(node)
	clustertest.Eventually(c.T, fmt.Sprint("the replicas ", addresses), func() bool {
		u, _, _ := admin.Upstream(c.T.Context(), &adminapi.UpstreamRequest{Alias: "crm"})
		var inUse []string
		for _, h := range u.Health {
			if _, address, _ := strings.Cut(h.Target, " at "); h.InUse && h.Node == c.Nodes[node].ID {
				inUse = append(inUse, address)
			}
		}
		return slices.Equal(inUse, addresses)
	})
}

// Only Linux has these loopback addresses without configuration.
func TestOfficialReplicasRetainTheirSessions(t *testing.T) {
	t.Parallel()
	const first, second, third = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	c := &counters{Cluster: clustertest.New(t, "e2e", 3), dns: startNameServer(t, first, second), replicas: make(map[string]*clustertest.Process)}
	_, port, _ := net.SplitHostPort(clustertest.FreeAddrs(t, 1)[0])
	for _, address := range []string{first, second, third} {
		c.replicas[address] = procs.StartProgram(t, address, t.TempDir(), nodejs.Binary(t), nodejs.PeerFile(t, "counter.mjs"), address, port)
		procs.AwaitListener(t, net.JoinHostPort(address, port))
	}
	c.Settings = []string{"upstreams.dns_server=" + c.dns.conn.LocalAddr().String()}
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.Must("upstreams", "add", "crm", "http://crm.test:"+port+"/mcp", "--balance", "dns", "--pin", "changes")
	fixture.AwaitListed(c.Cluster, 1)
	c.openAt(0, first)
	drained := c.openAt(0, second)
	c.countAll(0, 1, 2)

	t.Log("add a replica, and kill the node that opened all sessions")
	c.publish(0, first, second, third)
	c.openAt(0, third)
	c.Nodes[0].Kill()
	c.countAll(1, 2)

	t.Log("drain a replica during a call")
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	started := fmt.Sprintf("call %d.", c.calls.Load()+1)
	running.Go(func() { c.count(drained, 1, true) })
	c.replicas[second].Says(started)
	c.publish(1, first, third)
	for range 10 {
		if c.open(1).replica == second {
			t.Error("the drained replica got a new session")
		}
	}
	c.replicas[second].Signal(syscall.SIGUSR2)
	running.Wait()

	t.Log("start the node again, which can learn of the drained replica only from the others")
	c.Start(0)
	c.Ready(0)
	c.countAll(0, 1, 2)

	t.Log("kill the replica that supplies the catalog")
	c.replicas[first].Kill()
	for _, s := range c.sessions {
		if s.replica == first {
			s.replica = ""
		}
	}
	c.countAll(0, 1, 2)
	c.Must("upstreams", "refresh", "crm")
	shown, _, _ := c.Run("upstreams", "show", "crm")
	if t.Log(shown); !strings.Contains(shown, "connection refused") || !strings.Contains(shown, "draining") {
		t.Error("upstreams show lacks the failing or the draining replica")
	}

	received := c.replicas[first].Output.String() + c.replicas[second].Output.String() + c.replicas[third].Output.String()
	for key := range c.calls.Load() {
		if n := strings.Count(received, fmt.Sprintf("call %d.", key+1)); n != 1 {
			clustertest.Violation(t, "call %d was received %d times", key+1, n)
		}
	}
}
