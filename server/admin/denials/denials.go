// Package denials collects every node's record of the actions that no role allowed, for the admin API.
package denials

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// opDenials requests a node's record of actions that no role allowed (docs/format/peer.md).
var opDenials = peer.Op[struct{}, []admin.Refusal](peerop.Denials)

// Limits that keep a node's response within one frame.
const (
	maxDenials     = 8       // per caller
	maxDenialBytes = 2 << 20 // total size of the item names
)

// A Log provides any node's record of actions that no role allowed.
type Log struct {
	node  *raftnode.Node
	rules *access.Access
}

// NewLog returns a Log, and serves this node's record to the other nodes.
func NewLog(node *raftnode.Node, rules *access.Access) *Log {
	r := &Log{node, rules}
	node.Handle(opDenials.ServedBy(func(context.Context, peer.From, struct{}) ([]admin.Refusal, error) {
		return r.local(), nil
	}))
	return r
}

// local returns this node's records, limited to the most frequent actions of each caller.
func (r *Log) local() []admin.Refusal {
	list := []admin.Refusal{}
	of, n, bytes := record.Principal{}, 0, 0
	for _, noted := range r.rules.Noted() {
		if noted.Who != of {
			of, n = noted.Who, 0
		}
		on := noted.On.String()
		if noted.On.What == record.PatternResource {
			on = redact.URI(on)
		}
		if n++; n > maxDenials {
			continue
		}
		if bytes += len(on); bytes > maxDenialBytes {
			break
		}
		list = append(list, admin.Refusal{
			Who: noted.Who, Permission: noted.Permission, On: on, Via: noted.Via, Passed: !noted.Refused, Times: noted.Times, Last: noted.Last.UnixMilli(),
		})
	}
	return list
}

// Refusals returns the records of the given node.
func (r *Log) Refusals(ctx context.Context, node string) ([]admin.Refusal, error) {
	if node == r.node.Status().Node {
		return r.local(), nil
	}
	return opDenials.Call(ctx, r.node, node, struct{}{})
}
