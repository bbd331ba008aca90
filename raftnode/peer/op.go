package peer

import "context"

// An Op is the number of an operation whose request Q and response A are encoded as CBOR. It lets
// the compiler check that the callers and the handler agree on both types.
type Op[Q, A any] uint16

// A Caller sends requests to other nodes. [*Port] and *raftnode.Node implement it.
type Caller interface {
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// Call runs op on node. Errors from c are returned unchanged.
func (op Op[Q, A]) Call(ctx context.Context, c Caller, node string, q Q) (A, error) {
	return Ask[A](ctx, c.Call, node, uint16(op), q)
}

// A LeaderCaller sends requests to the current leader. *raftnode.Node implements it.
type LeaderCaller interface {
	CallLeader(ctx context.Context, op uint16, body []byte) ([]byte, error)
}

// CallLeader runs op on the current leader. Errors from c are returned unchanged.
func (op Op[Q, A]) CallLeader(ctx context.Context, c LeaderCaller, q Q) (A, error) {
	call := func(ctx context.Context, _ string, op uint16, body []byte) ([]byte, error) {
		return c.CallLeader(ctx, op, body)
	}
	return Ask[A](ctx, call, "the leader", uint16(op), q)
}

// ServedBy returns the arguments with which [Port.Handle] registers serve for op.
func (op Op[Q, A]) ServedBy(serve func(context.Context, From, Q) (A, error)) (uint16, Handler) {
	return uint16(op), HandlerOf(serve)
}
