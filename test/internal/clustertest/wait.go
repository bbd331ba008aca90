package clustertest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Timeout bounds every wait. It measures nothing: a test that needs all of it has failed.
const Timeout = 40 * time.Second

const pollInterval = 20 * time.Millisecond

// Eventually waits until want returns true, and fails the test after Timeout.
func Eventually(t *testing.T, what string, want func() bool) {
	t.Helper()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	limit := time.After(Timeout)
	for !want() {
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("not within %v: %s", Timeout, what)
		}
	}
}

// Ready waits until node i serves and follows a leader.
func (c *Cluster) Ready(i int) {
	c.T.Helper()
	client := c.Client(i)
	Eventually(c.T, c.Nodes[i].ID+" is ready", func() bool {
		if n := c.Nodes[i]; n.Process != nil && n.Exited() {
			c.T.Fatalf("%s exited with code %d before it was ready", n.ID, n.Wait())
		}
		health, err := client.Health(c.T.Context(), adminapi.Readyz)
		return err == nil && health.Status == "ok" && !slices.ContainsFunc(health.Checks, func(c adminapi.Check) bool { return c.Detail != "" })
	})
}

// Leader waits until a linearizable read names the leader, and returns the leader's index.
func (c *Cluster) Leader() int {
	c.T.Helper()
	client := c.Client()
	leader := ""
	Eventually(c.T, "a leader", func() bool {
		ctx, cancel := context.WithTimeout(c.T.Context(), 2*time.Second)
		defer cancel()
		l, _, err := client.Leader(ctx, &adminapi.LeaderRequest{Consistency: adminapi.Linearizable})
		leader = l.Node
		return err == nil && leader != ""
	})
	return c.Index(leader)
}

// Member waits until want accepts the member with the given name, and returns that member.
func (c *Cluster) Member(id, what string, want func(adminapi.Member) bool) adminapi.Member {
	c.T.Helper()
	client := c.Client()
	var found adminapi.Member
	Eventually(c.T, id+" is "+what, func() bool {
		list, _, err := client.Members(c.T.Context(), &adminapi.MembersRequest{})
		for _, m := range list.Items {
			if m.Node == id && err == nil && want(m) {
				found = m
				return true
			}
		}
		return false
	})
	return found
}

// AwaitClusterVersion waits until every node has the given cluster version.
func (c *Cluster) AwaitClusterVersion(version uint32) {
	c.T.Helper()
	for i, n := range c.Nodes {
		Eventually(c.T, fmt.Sprint(n.ID, " is at cluster version ", version), func() bool { return c.Status(i).ClusterVersion == version })
	}
}

// SameDigest waits until the nodes have applied the same index, and fails the test unless their states
// have the same digest.
func (c *Cluster) SameDigest(nodes ...int) {
	c.T.Helper()
	var clients []*adminapi.Client
	for _, i := range nodes {
		clients = append(clients, c.Client(i))
	}
	digests := make([]adminapi.Digest, len(nodes))
	Eventually(c.T, "one index on all nodes", func() bool {
		for i, client := range clients {
			var err error
			if digests[i], _, err = client.Digest(c.T.Context(), &adminapi.DigestRequest{}); err != nil || digests[i].Index != digests[0].Index {
				return false
			}
		}
		return true
	})
	for _, d := range digests {
		if d.Digest != digests[0].Digest {
			Violation(c.T, "at index %d %s has digest %s, %s has %s", d.Index, d.Node, d.Digest, digests[0].Node, digests[0].Digest)
		}
	}
}

// AwaitUnreachable waits until the other nodes know that they cannot reach node i. Call it after Cut;
// Kill includes it.
func (c *Cluster) AwaitUnreachable(i int) {
	c.T.Helper()
	c.awaitUnreachable(c.Nodes[i])
}

func (c *Cluster) awaitUnreachable(gone *Node) {
	c.T.Helper()
	for _, n := range c.Nodes {
		if n == gone {
			continue
		}
		client := n.probe()
		defer client.Close()
		Eventually(c.T, n.ID+" cannot reach "+gone.ID, func() bool {
			if !n.active() {
				return true
			}
			status, _, err := client.Status(c.T.Context(), &adminapi.StatusRequest{})
			return err == nil && !slices.ContainsFunc(status.Members, func(m adminapi.Member) bool { return m.PeerAddr == gone.Advertised && m.Reachable })
		})
	}
}

// AwaitApplied waits until the running members have applied everything that any of them had applied
// before the call. It ignores nodes that are paused, stopping or isolated. Run includes it.
//
// A node loads its rules and its catalog shortly after it applies a change. In virtual time, AwaitApplied
// waits for that too. A test with real processes must wait for the effect itself.
func (c *Cluster) AwaitApplied() {
	c.T.Helper()
	if Virtual() {
		// Time advances only when every worker is idle. Unlike synctest.Wait, this allows concurrent callers.
		defer time.Sleep(time.Nanosecond)
	}
	nodes := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.active() })
	if len(nodes) < 2 {
		return
	}
	clients, applied := make([]*adminapi.Client, len(nodes)), make([]uint64, len(nodes))
	poll := func(i int) bool {
		d, _, err := clients[i].Digest(c.T.Context(), &adminapi.DigestRequest{})
		applied[i] = max(applied[i], d.Index)
		return err == nil
	}
	for i, n := range nodes {
		clients[i] = n.probe()
		defer clients[i].Close()
		Eventually(c.T, n.ID+" reports its applied index", func() bool { return poll(i) || !n.active() })
	}
	want := slices.Max(applied)
	foremost := clients[slices.Index(applied, want)]
	isOutsider := func(n *Node) bool { // it was removed or has not joined, so it receives no entries
		status, _, err := foremost.Status(c.T.Context(), &adminapi.StatusRequest{})
		return err == nil && !slices.ContainsFunc(status.Members, func(m adminapi.Member) bool { return m.Node == n.ID })
	}
	for i, n := range nodes {
		Eventually(c.T, fmt.Sprint(n.ID, " applies index ", want), func() bool {
			return applied[i] >= want || poll(i) && applied[i] >= want || !n.active() || isOutsider(n)
		})
	}
}
