package upstream

import (
	"context"
	"sync/atomic"
)

// A ReplyGate checks a client's reply to a server again just before it is sent, because the reply can
// wait for a token or a pool slot. The context of the server's request carries it from the code that
// checks the reply to the code that sends it. A nil ReplyGate passes everything.
type ReplyGate struct {
	check atomic.Pointer[func(context.Context) error]
}

type replyGateKey struct{}

// WithReplyGate returns a context for one request of a server and its reply.
func WithReplyGate(ctx context.Context) context.Context {
	return context.WithValue(ctx, replyGateKey{}, new(ReplyGate))
}

// ReplyGateOf returns the ReplyGate of ctx, or nil.
func ReplyGateOf(ctx context.Context) *ReplyGate {
	g, _ := ctx.Value(replyGateKey{}).(*ReplyGate)
	return g
}

// Set sets the check.
func (g *ReplyGate) Set(check func(context.Context) error) {
	if g != nil {
		g.check.Store(&check)
	}
}

// Recheck implements Rechecker.
func (g *ReplyGate) Recheck(ctx context.Context) error {
	if g == nil || g.check.Load() == nil {
		return nil
	}
	return (*g.check.Load())(ctx)
}

// BeforeWrite implements Rechecker.
func (*ReplyGate) BeforeWrite() error { return nil }
