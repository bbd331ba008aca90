package router

import (
	"context"
	"crypto/sha256"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Attach serves the process that the sender of q runs for the endpoint's upstream, until ctx or its
// connection ends. It calls accept to open the connection, unless it returns an error first.
func (r *Router) Attach(ctx context.Context, q *exchange.Request, accept func(pipe.Limits) (pipe.Wire, error)) error {
	if _, _, err := r.enter(ctx, q); err != nil {
		return err
	}
	return r.dispatcher.Attach(ctx, q, accept)
}

var errProcessAtAggregate = fault.New(fault.Invalid, "a client can run a process only for one upstream").
	WithHint("add --server with the name of an upstream whose transport is client")

// processHash identifies the client's own process in a task. It returns zero if q names no process.
func processHash(q *exchange.Request) record.ID {
	if q.Process == "" {
		return record.ID{}
	}
	sum := sha256.Sum256([]byte(q.Process))
	return record.ID(sum[:])
}

// listProcess prepares the private listing of the client's own process for m, if there is such a process. l
// is the session, or nil for a modern request from caller. It returns the error as the outcome of m.
func (r *Router) listProcess(ctx context.Context, q *exchange.Request, m *exchange.Message, l *session.Live, caller upstream.Caller) (err error) {
	if q.Process == "" {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(untilCanceled(ctx, m), cancel)()
	if l != nil {
		caller, _, err = r.sessionCaller(q, q.Alias, l)
	}
	if err == nil {
		err = r.dispatcher.ListProcess(ctx, caller, m.Method())
	}
	if err != nil {
		return r.dispatcher.Unsent(m, err)
	}
	return nil
}
