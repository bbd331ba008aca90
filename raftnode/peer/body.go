package peer

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// HandlerOf returns a Handler that decodes a CBOR request of type Q, calls serve, and encodes the
// response of type A.
func HandlerOf[Q, A any](serve func(context.Context, From, Q) (A, error)) Handler {
	return func(ctx context.Context, from From, body []byte) ([]byte, error) {
		var q Q
		if err := record.DecodeMessage(body, &q); err != nil {
			return nil, fault.New(fault.Invalid, "cannot decode the %T from node %s: %w", q, from.Node, err)
		}
		a, err := serve(ctx, from, q)
		if err != nil {
			return nil, err
		}
		return record.Encode(a)
	}
}

// Ask calls an operation that the peer serves with [HandlerOf]. call is either [Port.Call], with a
// node name in to, or [Port.CallAddr], with an address. Errors from call are returned unchanged.
// Prefer [Op.Call], which also checks the types.
func Ask[A any](ctx context.Context, call func(context.Context, string, uint16, []byte) ([]byte, error), to string, op uint16, q any) (A, error) {
	var a A
	body, err := record.Encode(q)
	if err != nil {
		return a, err
	}
	if body, err = call(ctx, to, op, body); err != nil {
		return a, err
	}
	if err := record.DecodeMessage(body, &a); err != nil {
		return a, fault.New(fault.Internal, "cannot decode the response from %s to operation %d: %w", to, op, err)
	}
	return a, nil
}
