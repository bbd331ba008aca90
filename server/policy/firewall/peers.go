package firewall

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// opFile is the peer operation that reports whether a node writes an nftables file
// (docs/format/peer.md).
var opFile = peer.Op[struct{}, fileResponse](peerop.FirewallFile)

type fileResponse struct {
	Has bool `cbor:"1,keyasint,omitempty"`
}

// A Node provides the replicated rules, alarms and calls to other nodes. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	Raise(name, message string)
	Clear(name string)
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
	Members(ctx context.Context) ([]raftnode.MemberStatus, error)
}

// peerTimeout is the timeout for opFile requests.
const peerTimeout = 2 * time.Second

// Enforceable returns an error if some node cannot enforce list. Only the operating system can
// enforce UDP and ICMP rules, so they require firewall.nft_file on every node.
func (f *Firewall) Enforceable(ctx context.Context, list *record.Firewall) error {
	foreign := Foreign(list)
	if len(foreign) == 0 {
		return nil
	}
	lacking, err := f.nodesWithoutFile(ctx)
	if err != nil || len(lacking) == 0 {
		return err
	}
	return fault.New(fault.Invalid, "mcpraft listens only on tcp, so the operating system must enforce %s, but these nodes do not report an nftables file: %s", formatRuleNumbers(foreign), strings.Join(lacking, ", ")).
		WithStep(fault.StepConfigure).
		WithHint("set firewall.nft_file in the configuration of every node, do a rolling restart, and configure each system to load that file; or remove the udp and icmp rules")
}

// nodesWithoutFile describes the nodes that do not confirm that they write an nftables file.
func (f *Firewall) nodesWithoutFile(ctx context.Context) ([]string, error) {
	members, err := f.node.Members(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	why := supervise.Map(members, func(m raftnode.MemberStatus) string { return f.checkNodeFile(ctx, m.Node) })
	return slices.DeleteFunc(why, func(text string) bool { return text == "" }), nil
}

// checkNodeFile returns "" if node confirms that it writes an nftables file. Otherwise it returns
// the node's name, with the reason if the node could not be queried.
func (f *Firewall) checkNodeFile(ctx context.Context, node string) string {
	if node == f.c.Node {
		if f.c.File == "" {
			return node
		}
		return ""
	}
	answer, err := opFile.Call(ctx, f.node, node, struct{}{})
	switch {
	case err != nil:
		return node + " (unreachable)"
	case !answer.Has:
		return node
	}
	return ""
}
