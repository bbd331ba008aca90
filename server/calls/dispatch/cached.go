package dispatch

import (
	"context"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// fetch returns the response to t's request, from the cache if possible. The request has already
// passed authorization, rate limits and auditing. The gateway's own requests bypass the cache.
func (d *Dispatcher) fetch(ctx context.Context, by upstream.Caller, scope upstream.Scope, t *Target, await upstream.Await) (answer *mcp.Message, delivered receipt.Receipt, err error) {
	if t.of == nil {
		return d.send(ctx, by, t, await)
	}
	use := d.cache.Consider(cache.Request{
		Server: t.server, Message: t.request, Item: t.item, ReadOnly: t.hints.ReadOnly,
		Principal: by.Principal, Holding: t.of.Request.Caller.Holding, Session: by.Session, Account: scope.Key,
		Modern: by.Modern, Version: string(by.Version), Capabilities: by.Capabilities, Tasks: by.Tasks, NoInput: by.NoInput,
	})
	if use.Watched || use.Question != nil {
		return d.fetchWatched(ctx, by, t, await, use)
	}
	answer, delivered, err = d.send(ctx, by, t, await)
	if use.Writes && delivered.MayHaveRun() {
		d.cache.Wrote(ctx, t.server)
	}
	return answer, delivered, err
}

// fetchWatched is like fetch, but lets the cache observe the messages that precede the response.
func (d *Dispatcher) fetchWatched(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await, use cache.Use) (answer *mcp.Message, delivered receipt.Receipt, err error) {
	if await == nil {
		await = upstream.Awaiting(ctx, nil)
	}
	if q := use.Question; q != nil {
		defer func() {
			cacheable := answer
			if d.upstreams.Holds(t.server, delivered.Instance) {
				cacheable = nil // the results of a held replica must not reach others
			}
			q.Done(ctx, cacheable)
		}()
		if err := by.Ticket.Check(); err != nil { // q comes from the latest cache rules
			return nil, receipt.Receipt{Status: receipt.Unsent}, err
		}
		answer, err = q.Find(ctx, func() (context.Context, error) {
			waiting, s, err := await()
			await = upstream.Awaiting(waiting, s) // await must be called only once
			return waiting, err
		})
		if err != nil {
			return nil, receipt.Receipt{Status: receipt.Unsent}, err
		} else if t.of.Cached = answer != nil; t.of.Cached {
			return answer, receipt.Receipt{}, nil // it uses the charge and the approval like any result
		}
	}
	answer, delivered, err = d.send(ctx, by, t, func() (context.Context, upstream.Sink, error) {
		waiting, s, err := await()
		return waiting, d.observed(t.server, use.Question, s), err
	})
	if use.Writes && delivered.MayHaveRun() {
		d.cache.Wrote(ctx, t.server)
	}
	return answer, delivered, err
}

// observed wraps s so that the cache observes its messages. q may be nil.
func (d *Dispatcher) observed(server string, q *cache.Question, s upstream.Sink) upstream.Sink {
	if s == nil {
		return s
	}
	return &observingSink{s, d.cache, server, q}
}

type observingSink struct {
	upstream.Sink
	cache    *cache.Cache
	server   string
	question *cache.Question
}

func (o *observingSink) Notification(m *mcp.Message) {
	o.cache.Heard(o.server, m)
	o.Sink.Notification(m)
}

func (o *observingSink) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if o.question != nil {
		o.question.Asked()
	}
	return o.Sink.Ask(ctx, m)
}

// listening wraps w and deliver so that the cache sees each change first. A notified client reads
// again immediately.
func (d *Dispatcher) listening(server string, w upstream.Watch, deliver func(*mcp.Message)) (upstream.Watch, func(*mcp.Message)) {
	if missed := w.Missed; missed != nil {
		w.Missed = func() {
			d.cache.Missed(server)
			missed()
		}
	}
	return w, func(m *mcp.Message) {
		d.cache.Heard(server, m)
		deliver(m)
	}
}
