package operation

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/supervise"
)

// nodeTimeout limits the wait for one node. The responses of the other nodes are returned without it.
const nodeTimeout = 3 * time.Second

// StatusTimeout limits the wait for one node's contribution to a status or metrics view. A
// node that hangs is detected within a few seconds and is then no longer waited for.
const StatusTimeout = 500 * time.Millisecond

// NodeNames returns the names of all members.
func NodeNames(view *fsm.View) (nodes []string, err error) {
	for m, err := range view.Members() {
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, m.Node)
	}
	return nodes, nil
}

// A NodeResponse is the response or error from one node.
type NodeResponse[T any] struct {
	Node  string
	Value T
	Err   error
}

// QueryNodes queries nodes concurrently, for at most nodeTimeout. The results are in the order of
// nodes.
func QueryNodes[T any](ctx context.Context, nodes []string, ask func(ctx context.Context, node string) (T, error)) []NodeResponse[T] {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	return supervise.Map(nodes, func(node string) NodeResponse[T] {
		answer, err := ask(ctx, node)
		return NodeResponse[T]{node, answer, err}
	})
}
