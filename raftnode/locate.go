package raftnode

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// locateMembers searches for members that are unreachable at their known addresses, sends the
// cluster ID to members that lack it, and detects whether this node has been removed.
func (n *Node) locateMembers(ctx context.Context) {
	heard, _ := n.hellos(ctx, n.unconnectedAddresses())
	for _, h := range heard {
		if h.ClusterID.IsZero() && n.hasServer(serverID(h.Node, h.Disk)) {
			n.sendClusterID(ctx, h)
		}
		for _, k := range h.Known {
			if _, _, ok := n.directory.resolve(k.Node); !ok {
				n.directory.learn(k)
			}
		}
	}
	_, led := n.leaderName()
	switch {
	case led: // a new node follows the leader before its log has reached its own admission
		n.servingState.removed.Store(false)
		n.alarms.clear(AlarmRemoved)
		n.discovery.clearRejection()
	case len(n.servers()) > 0 && !n.isMember(), n.wasRemoved(ctx):
		n.servingState.removed.Store(true)
		n.alarms.raise(AlarmRemoved, "this node was removed from the cluster; to rejoin, move its data directory aside (mcpraft offline move-aside) and restart it")
	}
}

// wasRemoved reports whether a majority of the other voters have a configuration without this node.
// In that case the node was removed while it was unavailable, and its log does not show the
// removal. A minority is not enough, because those voters may not have learned of a newly added
// node yet. The request also gives the voters this node's current address.
func (n *Node) wasRemoved(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	self := n.ident.serverID()
	without, members := 0, 0
	for _, h := range callVoters(ctx, n, opHello, helloRequest{Addr: n.cfg.PeerAddr}) {
		if len(h.Servers) > 0 && !slices.Contains(h.Servers, self) {
			without, members = without+1, max(members, len(h.Servers))
		}
	}
	return without > min(members, n.otherVoters())/2 || n.wasRevoked() // the cluster may have shrunk or grown since
}

// wasRevoked reports whether a majority of the other voters reject this node's certificate as revoked.
// Links to former members do not count: they have the same reason if this node rejects them.
func (n *Node) wasRevoked() bool {
	peers, rejecting := n.port.Peers(), 0
	for _, id := range votersOf(n.raft()) {
		node, _, _ := splitServerID(string(id))
		if slices.ContainsFunc(peers, func(s peer.Status) bool {
			return s.Node == node && !s.Connected && peer.ReasonOf(s.Err) == peer.ReasonCertRevoked
		}) {
			rejecting++
		}
	}
	return rejecting > n.otherVoters()/2
}

// unconnectedAddresses returns the addresses to try for members that this node needs but is not
// connected to. The leader needs every member, and a follower needs the leader. The members' known
// addresses come before the join addresses.
func (n *Node) unconnectedAddresses() []string {
	up := make(map[string]string) // addresses of connected nodes
	for _, s := range n.port.Peers() {
		if s.Connected {
			up[s.Node] = s.Addr
		}
	}
	var addrs []string
	missing := false
	leader, _, known := n.Leader()
	for _, s := range n.servers() {
		node, _, _ := splitServerID(string(s.ID))
		if node == n.cfg.Node || up[node] != "" || known && leader != n.cfg.Node && leader != node {
			continue
		}
		missing = true
		if addr, _, ok := n.directory.resolve(node); ok {
			addrs = append(addrs, addr)
		}
	}
	if !missing && n.isMember() {
		return nil
	}
	for _, addr := range n.discovery.addresses() {
		if !slices.Contains(addrs, addr) && !slices.Contains(slices.Collect(maps.Values(up)), addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// hello returns this node's description of itself.
func (n *Node) hello() hello {
	id := n.ident.get()
	h := hello{
		Node: id.Node, Disk: id.Disk, Cluster: id.Cluster, ClusterID: id.ClusterID, Timeline: id.Timeline,
		PeerAddr: n.cfg.PeerAddr, Expect: n.cfg.BootstrapExpect,
		Empty: n.empty(), Sees: n.discovery.ids(),
	}
	for _, s := range n.servers() {
		node, _, _ := splitServerID(string(s.ID))
		h.Servers = append(h.Servers, string(s.ID))
		if node != id.Node {
			h.Known = append(h.Known, n.directory.known([]string{node})...)
		}
	}
	return h
}

// serveHello responds with this node's hello. A member without a leader may have moved and cannot
// update its member record, so the address in its request is accepted unless the member is already
// connected.
func (n *Node) serveHello(_ context.Context, from peer.From, q helloRequest) (hello, error) {
	connected := func(s peer.Status) bool { return s.Node == from.Node && s.Connected }
	if n.hasServer(serverID(from.Node, from.Disk)) && !slices.ContainsFunc(n.port.Peers(), connected) {
		n.directory.learn(knownNode{Node: from.Node, Disk: from.Disk, Addr: q.Addr})
	}
	return n.hello(), nil
}

// hellos sends a hello request to every address in addrs except this node's. It returns the
// responses sorted by node name, and the addresses that did not respond. If a node responds at
// several addresses, the first is used.
func (n *Node) hellos(ctx context.Context, addrs []string) (heard []hello, silent []string) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	answers := supervise.Map(addrs, func(addr string) hello {
		if addr == n.cfg.PeerAddr {
			return hello{}
		}
		h, err := opHello.Call(ctx, byAddress{n.port}, addr, helloRequest{})
		if err != nil {
			n.noHello(addr, err)
			return hello{}
		}
		h.claims, h.PeerAddr = h.PeerAddr, addr // use the address at which it actually responded
		return h
	})
	for i, addr := range addrs {
		if answers[i].Disk.IsZero() && addr != n.cfg.PeerAddr {
			silent = append(silent, addr)
		}
	}
	own := n.ident.get().Disk
	heard = slices.DeleteFunc(answers, func(h hello) bool { return h.Disk.IsZero() || h.Disk == own })
	slices.SortStableFunc(heard, func(a, b hello) int {
		return cmp.Or(strings.Compare(a.Node, b.Node), slices.Compare(a.Disk[:], b.Disk[:]))
	})
	heard = slices.CompactFunc(heard, func(a, b hello) bool { return a.Disk == b.Disk })
	for _, h := range heard {
		// Keep a known address that was not tried in this round. The node did respond at
		// h.PeerAddr, but that may be a join address shared by several nodes.
		if addr, _, ok := n.directory.resolve(h.Node); !ok || slices.Contains(addrs, addr) {
			n.directory.learn(knownNode{Node: h.Node, Disk: h.Disk, Addr: h.PeerAddr})
		}
	}
	return heard, silent
}

// noHello handles a failed hello. It warns the operator if the node at addr is reachable but one
// side rejected the other, because retries do not fix that. It logs any other error while this node
// has no leader, and therefore waits for its peers.
func (n *Node) noHello(addr string, err error) {
	switch peer.ReasonOf(err) {
	case "", peer.ReasonNetwork, peer.ReasonStopped, peer.ReasonLimit:
		if _, leader := n.raft().LeaderWithID(); leader == "" && peer.ReasonOf(err) != peer.ReasonStopped && n.discovery.shouldWarn("unreachable "+addr) {
			n.log.Info("cannot reach a node", "addr", addr, "error", err)
		} else {
			n.log.Debug("no hello", "addr", addr, "error", err)
		}
		return
	}
	e := fault.As(err)
	n.discovery.recordRejection(e)
	if n.discovery.shouldWarn(addr) {
		n.log.Warn("rejected the connection to a node", "addr", addr, "reason", e.Message, "hint", e.Hint)
	}
}
