package door

import (
	"context"

	"github.com/mcpraft/mcpraft/server/cache"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// fetch gives the answer to the request of t, from the cache if that has it. Rights, limits and the audit log
// have seen the request. What the gateway asks for itself always goes to the upstream.
func (d *Door) fetch(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await) (answer *mcp.Message, err error) {
	if d.cache == nil || t.of == nil {
		return d.upstreams.Call(ctx, t.server, by, t.request, await)
	}
	use := d.cache.Consider(cache.Request{
		Server: t.server, Message: t.request, Item: t.item, ReadOnly: t.readOnly,
		Principal: by.Principal, Session: by.Session,
		Modern: by.Modern, Version: string(by.Version), Capabilities: by.Capabilities,
	})
	if use.Watched || use.Question != nil {
		return d.fetchWatched(ctx, by, t, await, use)
	}
	answer, err = d.upstreams.Call(ctx, t.server, by, t.request, await)
	if use.Writes && !upstream.NeverHad(err) {
		d.cache.Wrote(ctx, t.server)
	}
	return answer, err
}

// fetchWatched is fetch where the cache has to know what the upstream says before its answer.
func (d *Door) fetchWatched(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await, use cache.Use) (answer *mcp.Message, err error) {
	if await == nil {
		await = upstream.Awaiting(ctx, nil)
	}
	if q := use.Question; q != nil {
		defer func() { q.Done(ctx, answer) }()
		answer, err = q.Find(ctx, func() (context.Context, error) {
			waiting, s, err := await()
			await = upstream.Awaiting(waiting, s) // it may be called only once
			return waiting, err
		})
		if answer != nil || err != nil {
			return answer, err
		}
	}
	answer, err = d.upstreams.Call(ctx, t.server, by, t.request, func() (context.Context, upstream.Sink, error) {
		waiting, s, err := await()
		return waiting, d.overheard(t.server, use.Question, s), err
	})
	if use.Writes && !upstream.NeverHad(err) {
		d.cache.Wrote(ctx, t.server)
	}
	return answer, err
}

// overheard is s with the cache listening; q may be nil.
func (d *Door) overheard(server string, q *cache.Question, s upstream.Sink) upstream.Sink {
	if s == nil || d.cache == nil {
		return s
	}
	return &overhearing{s, d.cache, server, q}
}

type overhearing struct {
	upstream.Sink
	cache    *cache.Cache
	server   string
	question *cache.Question
}

func (o *overhearing) Notification(m *mcp.Message) {
	o.cache.Heard(o.server, m)
	o.Sink.Notification(m)
}

func (o *overhearing) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if o.question != nil {
		o.question.Asked()
	}
	return o.Sink.Ask(ctx, m)
}

// resumed tells the cache of a call that another node has begun. Which tool it was for is not known here.
func (d *Door) resumed(ctx context.Context, server string) {
	if d.cache != nil {
		d.cache.Wrote(ctx, server)
	}
}

// listening has the cache hear what a listener hears, before it: a client that is told of a change asks at once.
func (d *Door) listening(server string, w upstream.Watch, deliver func(*mcp.Message)) (upstream.Watch, func(*mcp.Message)) {
	if d.cache == nil {
		return w, deliver
	}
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
