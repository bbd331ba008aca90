package capacity

import "testing"

func TestUpstreamConnectionsUseTheDescriptorsThatClientsLeaveFree(t *testing.T) {
	n := NewNode(Resources{Requests: 8192, Descriptors: 1024})
	holds := fill(n.UpstreamConnections, at("ann", "crm"))
	if len(holds) < 768 { // the size of a default pool with that many descriptors
		t.Errorf("a lone user has %d connections", len(holds))
	}
	clients := fill(n.ClientConnections, Holder{})
	if len(clients) == 0 || len(fill(n.UpstreamConnections, at("bob", "wiki"))) == 0 || len(clients)+len(holds) > 1024 {
		t.Errorf("beside %d upstream connections, there are %d client connections", len(holds), len(clients))
	}
	for _, h := range append(holds, clients...) {
		h.Release()
	}
	if used, _ := n.ClientConnections.Counts(); used > 0 {
		t.Errorf("%d descriptors were not returned", used)
	}
}

func TestLoneUserOfASmallNodeHasAllTheMemoryForRequests(t *testing.T) {
	n := NewNode(Resources{Requests: 8192, Memory: 768 << 20})
	for i := range 16 {
		if err := n.RequestMemory.AcquireNow(new(Hold), at("ann", "crm"), 16<<20); err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
	}
}

func TestMemoryLimitEqualsTheUsageWhenAnyKindOfMessageWaits(t *testing.T) {
	for _, kind := range []func(*Node) *Limiter{
		func(n *Node) *Limiter { return n.RequestMemory }, func(n *Node) *Limiter { return n.MediumResults },
		func(n *Node) *Limiter { return n.LargeResults }, func(n *Node) *Limiter { return n.InputMemory },
	} {
		n := NewNode(Resources{Requests: 8192})
		l := kind(n)
		used := float64(l.c.Common)
		if l.TryAcquire(new(Hold), at("ann", "crm"), l.c.Common); n.MemoryLimit(used) != used {
			t.Errorf("%s: the limit is %v, with %v in use", l.c.Limit, n.MemoryLimit(used), used)
		}
	}
}
