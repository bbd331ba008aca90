package nemesis

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A moment is a failpoint of the product at which a node ends as if it were killed.
type moment struct {
	point  string
	within int  // it ends when it comes there for the 1st to this time
	leads  bool // only a leader comes there
	empty  bool // only a node with an empty disk is sure to come there
}

var moments = []moment{
	{point: "logstore/store", within: 200},
	{point: "logstore/stored", within: 200},
	{point: "raftnode/apply", within: 200},
	{point: "raftnode/applied", within: 200},
	{point: "raftnode/snapshot", within: 2},
	{point: "raftnode/propose", within: 50, leads: true},
	{point: "admin/answer", within: 20},
	{point: "raftnode/install", within: 1, empty: true},
	{point: "raftnode/marked", within: 1, empty: true},
	{point: "raftnode/installed", within: 1, empty: true},
}

// momentLimit is how long it is waited for a node to come to its moment.
const momentLimit = 20 * time.Second

// endAtMoment has a node end where a random kill rarely hits it.
func (n *Nemesis) endAtMoment() (*active, error) {
	node, err := n.sole()
	if err != nil {
		return nil, err
	}
	m := pick(n, moments...)
	hit := 1 + n.rng.IntN(m.within)
	node.Excuse(true)
	node.Kill()
	if m.empty {
		if err := node.Wipe(); err != nil {
			return nil, err
		}
	}
	if err := node.StartTo(fmt.Sprintf("%s=%d#exit(3)", m.point, hit)); err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(n.ctx, momentLimit)
	defer cancel()
	if m.leads {
		n.crown(limited, node)
	}
	there := node.Ended(limited) && strings.Contains(node.LastWords(), "failpoint "+m.point)
	node.Kill() // it must not come there later
	return &active{
		detail: fmt.Sprintf("%s, at %s, the %d. time", node.Name, m.point, hit),
		down:   []string{node.Name},
		hold:   n.between(100*time.Millisecond, 3*time.Second),
		proof: func() string {
			if !there {
				return ""
			}
			return "the node said that it ended there"
		},
		end: node.Start,
	}, nil
}

// crown has node lead, or end in the attempt.
func (n *Nemesis) crown(ctx context.Context, node *cluster.Node) {
	for ctx.Err() == nil && node.Running() {
		if l := n.cluster.Leader(ctx); l == node {
			return
		}
		r := &adminapi.TransferLeaderRequest{To: node.Name}
		_ = n.ask(func(ctx context.Context, c *adminapi.Client) error {
			_, _, err := c.TransferLeader(ctx, r)
			return err
		}, node.Name) // it is asked again until it leads
		n.sleep(ctx, 200*time.Millisecond)
	}
}
