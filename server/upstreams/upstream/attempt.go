package upstream

import (
	"context"
	"errors"
	"net/http"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

func (mcpTransport) attempt(ctx context.Context, up *upstream, d *delivery, sink Sink) (reply *mcp.Message, repaired bool, err error) {
	if d.pending == nil && up.ctx.Err() != nil { // it would replace the sessions of the upstream's new address
		if err := d.caller.recheck(ctx); err != nil {
			return nil, false, err
		}
	}
	p, err := up.pathFor(ctx, d)
	if err != nil {
		return nil, false, err
	}
	defer p.release(ctx)
	p.renewed = d.renewed
	out := d.pending
	if out == nil {
		if reply := p.localResponse(&d.caller, d.message); reply != nil {
			return reply, false, nil
		}
		out, repaired, err = p.prepare(ctx, d)
	}
	if err == nil {
		reply, repaired, err = p.send(ctx, out, sink)
	}
	if d.renewed = p.renewed; p.lost && d.bound() {
		return nil, false, errSessionEnded
	}
	return reply, repaired, err
}

// prepare returns the call for d, after every request and check that must precede it.
func (p *path) prepare(ctx context.Context, d *delivery) (out *call, repaired bool, err error) {
	c, m := &d.caller, d.message
	p.raiseLevel(ctx, c, m)
	if p.session == nil && m.Method() == mcp.ToolsCall {
		name, _ := mcp.Text(mcp.Field(m.Params(), "name"))
		p.up.tools.prepare(ctx, p, c, name)
	}
	if c.AtMostOnce && p.needsVerification() {
		if repaired, err := p.verify(ctx, c); err != nil {
			return nil, repaired, err
		}
	}
	if err := c.recheck(ctx); err != nil {
		return nil, false, err
	}
	if out, err = p.newCall(ctx, c, m); err != nil {
		return nil, false, err
	}
	if out.delivery = d; c.Rechecker != nil {
		out.gate = (*callerGate)(c)
	}
	return out, false, nil
}

// send writes out, unless tryFast has written it, and returns the results of transport.attempt.
func (p *path) send(ctx context.Context, out *call, sink Sink) (reply *mcp.Message, repaired bool, err error) {
	d := out.delivery
	out.sink = sink
	if child := p.channel().childLink(); child != nil {
		reply, err = child.run(ctx, out)
	} else {
		reply, err = out.do(ctx)
	}
	err = p.up.budgetFault(err)
	if err == nil && reply.Kind() == mcp.KindFailure {
		// Protocol and session errors can also arrive with status 200.
		r := &rejection{status: http.StatusOK, failure: reply}
		if code := r.code(); p.era != nil && (code == mcp.CodeUnsupportedVersion || code == mcp.CodeHeaderMismatch) || p.state != nil && r.mayConcernSession() {
			err = r
		}
	}
	if err == nil {
		return p.forCaller(d, reply), false, nil
	}
	if r, ok := errors.AsType[*rejection](err); ok {
		declined, repaired := p.repair(ctx, out, r)
		if declined {
			d.recordDeclined()
		}
		if r.mayHaveRun = !d.maySend(); d.caller.AtMostOnce && r.status == http.StatusTooManyRequests {
			storeNow(p.lastThrottled())
		}
		return nil, repaired, err
	}
	if _, unsent := errors.AsType[*httpclient.NotSentError](err); unsent && !p.up.overHTTP && ctx.Err() == nil {
		p.session.clearState(p.state) // the process or connection just ended; retry with a new session
		p.lost = true
		return nil, true, err
	}
	return nil, false, err
}

// forCaller returns the upstream's response to d with the caller's ID. reply must not be used afterward.
func (p *path) forCaller(d *delivery, reply *mcp.Message) *mcp.Message {
	if reply.Kind() == mcp.KindResult {
		reply = p.applyResult(&d.caller, d.message, reply)
	}
	if reply = p.explainMissingCapability(reply); p.channel() != nil {
		return reply.WithID(d.message.ID())
	}
	return reply.TakeID(d.message.ID()) // only this call has the bytes of an HTTP response
}

// rejectionToResponse converts a rejection that contains a result or a JSON-RPC error into a response. An
// error stays a rejection if the status is 401 or 403, or if the gateway has a better explanation.
func rejectionToResponse(err error, id mcp.ID) (*mcp.Message, error) {
	if r, ok := errors.AsType[*rejection](err); ok && r.result != nil {
		return r.result, nil
	}
	if r, ok := errors.AsType[*rejection](err); ok && r.failure != nil && !r.repeatedLoss && r.status != http.StatusUnauthorized && r.status != http.StatusForbidden {
		return r.failure.WithID(id), nil
	}
	return nil, err
}
