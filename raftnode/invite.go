package raftnode

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	inviteTimeout      = 8 * time.Second        // for an invited node to join; admin API clients wait 10s
	invitePollInterval = 100 * time.Millisecond // between checks whether it has joined
)

// Invite requests that node, which listens at addr and must not belong to a cluster, join this
// cluster. It returns once the node is a non-voting member. The node is promoted after it has
// stayed caught up for a while. A node that does not join in time keeps trying until it is stopped.
func (n *Node) Invite(ctx context.Context, node, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, inviteTimeout)
	defer cancel()
	h, err := n.invitee(ctx, node, addr)
	if err != nil {
		return err
	}
	id := serverID(h.Node, h.Disk)
	n.discovery.invite(id)
	defer n.discovery.uninvite(id)
	if _, err := opInvite.Call(ctx, byAddress{n.port}, addr, inviteRequest{Addr: n.cfg.PeerAddr}); err != nil {
		return err
	}
	for !n.hasServer(id) {
		if wait.Sleep(ctx, invitePollInterval) != nil {
			return n.notJoined(context.WithoutCancel(ctx), h)
		}
	}
	return nil
}

// invitee fetches the hello of the node at addr and checks that it has the expected name.
func (n *Node) invitee(ctx context.Context, node, addr string) (hello, error) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	h, err := opHello.Call(ctx, byAddress{n.port}, addr, helloRequest{})
	if err == nil && h.Node != node {
		err = fault.New(fault.Conflict, "the node at %s is %s, not %s; it was not invited", addr, h.Node, node).
			WithHint("correct the name or the address")
	}
	return h, err
}

// notJoined returns an error that explains why the invited node, which sent h, is not a member yet.
func (n *Node) notJoined(ctx context.Context, h hello) error {
	if !h.ClusterID.IsZero() { // must be this cluster's ID, or the node would have rejected the invitation
		return fault.New(fault.Conflict, "node %s cannot join: it has the data of a removed member of this cluster", h.Node).
			WithHint("move its data directory aside (mcpraft offline move-aside) and restart it")
	}
	const hint = "check the node's log to see what it is waiting for; it keeps trying to join until it is stopped"
	why := n.discovery.rejectionError(serverID(h.Node, h.Disk))
	if former, err := n.server(h.Node); why == nil && err == nil { // the members reject a second process before it can ask
		why = n.checkStopped(ctx, former.ID)
	}
	if why != nil {
		return fault.New(fault.Conflict, "node %s was invited but not admitted: %s", h.Node, fault.As(why).Message).WithHint(hint)
	}
	return fault.New(fault.OutcomeUnknown, "node %s was invited but has not joined yet: it may be unable to reach %s", h.Node, n.cfg.PeerAddr).WithHint(hint)
}

func (n *Node) serveInvite(_ context.Context, from peer.From, q inviteRequest) (hello, error) {
	own := n.ident.get()
	switch {
	case from.ClusterID.IsZero():
		return hello{}, fault.New(fault.Forbidden, "node %s has not joined a cluster", from.Node)
	case own.ClusterID == from.ClusterID:
		return n.hello(), nil
	case !n.empty():
		return hello{}, foreignCluster(own, from.ClusterID, record.Timeline{})
	}
	n.discovery.invited(q.Addr)
	return n.hello(), nil
}

// invite starts tracking join results for the server ID, until uninvite is called.
func (f *discovery) invite(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.invitees[id] = nil
}

func (f *discovery) uninvite(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.invitees, id)
}

// recordJoinResult records the result of a join request if the server was invited.
func (f *discovery) recordJoinResult(id string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, invited := f.invitees[id]; invited {
		f.invitees[id] = err
	}
}

func (f *discovery) rejectionError(id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.invitees[id]
}
