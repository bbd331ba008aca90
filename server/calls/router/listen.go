package router

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A filter is the set of notifications that a subscriptions/listen requests or is granted.
type filter struct {
	Tools     bool     `json:"toolsListChanged,omitzero"`
	Prompts   bool     `json:"promptsListChanged,omitzero"`
	Resources bool     `json:"resourcesListChanged,omitzero"`
	URIs      []string `json:"resourceSubscriptions,omitzero"`
}

// filterOf parses params.notifications.
func filterOf(c *claim, capabilities mcp.ClientCapabilities) (filter, *mcp.Error) {
	raw := object(mcp.Field(c.params, "notifications"))
	if raw == nil {
		return filter{}, mcp.InvalidParams("params.notifications of %s is missing or not an object", mcp.SubscriptionsListen)
	}
	if tasks := mcp.Field(raw, "taskIds"); len(tasks) > 0 && tasks[0] == '[' && capabilities.Extensions[mcp.ExtensionTasks] == nil {
		required := mcp.WithField(nil, []byte("{}"), "extensions", mcp.ExtensionTasks)
		return filter{}, mcp.MissingCapability(required)
	}
	is := func(name string) bool { return string(mcp.Field(raw, name)) == "true" }
	f := filter{Tools: is("toolsListChanged"), Prompts: is("promptsListChanged"), Resources: is("resourcesListChanged")}
	for element := range strictjson.Elements(mcp.Field(raw, "resourceSubscriptions")) {
		uri, ok := mcp.Text(element)
		switch {
		case !ok:
			return filter{}, mcp.InvalidParams("params.notifications.resourceSubscriptions must contain only strings")
		case len(f.URIs) == record.MaxSubscriptions:
			return filter{}, mcp.InvalidParams("params.notifications.resourceSubscriptions has more than %d URIs", record.MaxSubscriptions)
		}
		f.URIs = append(f.URIs, uri)
	}
	slices.Sort(f.URIs)
	f.URIs = slices.Compact(f.URIs)
	return f, nil
}

// granted returns the part of f that an upstream with the given capabilities supports.
func (f filter) granted(capabilities []byte) filter {
	has := func(path ...string) bool { return string(mcp.Field(capabilities, path...)) == "true" }
	g := filter{
		Tools:     f.Tools && has("tools", "listChanged"),
		Prompts:   f.Prompts && has("prompts", "listChanged"),
		Resources: f.Resources && has("resources", "listChanged"),
	}
	if has("resources", "subscribe") {
		g.URIs = f.URIs
	}
	return g
}

// includes reports whether f includes the list change notification with the given method.
func (f filter) includes(method string) bool {
	switch method {
	case mcp.ToolsListChanged:
		return f.Tools
	case mcp.PromptsListChanged:
		return f.Prompts
	default:
		return f.Resources
	}
}

// subscriptionsListen serves subscriptions/listen. It acknowledges the granted filter once the
// upstreams are subscribed or readyWait has passed. It then sends notifications until the client
// disconnects, and ends with a result if the node is shutting down. On a Connection it returns
// after the acknowledgment, and the connection's feed takes over.
func (r *Router) subscriptionsListen(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, c *claim, caller upstream.Caller, s exchange.Stream) (exchange.Answer, error) {
	if q.JSONOnly {
		return reject(q, m, mcp.InvalidRequest("%s returns an event stream: Accept must include text/event-stream", m.Method())), nil
	}
	asked, bad := filterOf(c, mcp.ParseClientCapabilities(caller.Capabilities))
	if bad != nil {
		return reject(q, m, bad), nil
	}
	events, said, bad := eventsOf(c.params)
	if bad != nil {
		return reject(q, m, bad), nil
	}
	if !said {
		events = record.EventUpdate
	}
	granted, wanted, resources, err := e.grant(ctx, m, caller, asked, events)
	if bad, ok := errors.AsType[*mcp.Error](err); ok {
		return reject(q, m, bad), nil
	}
	if err != nil {
		return r.notCalled(q, e, m, err)
	}
	e = e.forStream()
	if !r.watching.take(q.Caller.Principal, len(wanted)) {
		return reject(q, m, tooMany(q)), nil
	}
	if err := resources.Start(ctx); err != nil {
		r.watching.release(q.Caller.Principal, len(wanted))
		return r.notCalled(q, e, m, err)
	}
	l := &listenClient{r: r, q: q, m: m, e: e, by: caller, granted: granted, wanted: wanted}
	l.subscription = r.table.newSubscription(e, granted, l)
	l.subscription.id = m.ID()
	if d, ok := s.(exchange.Detachable); ok && q.Connection != nil {
		return l.onConnection(ctx, d)
	}
	return l.onStream(ctx, s)
}

// A listenClient is the client of one subscriptions/listen request.
type listenClient struct {
	r            *Router
	q            *exchange.Request
	m            *exchange.Message
	e            endpoint
	by           upstream.Caller
	granted      filter
	wanted       []interest
	subscription *subscription

	end func(exchange.Answer, error) // completes the request
}

// onStream serves l on the request's goroutine.
func (l *listenClient) onStream(ctx context.Context, s exchange.Stream) (answer exchange.Answer, err error) {
	f := l.r.table.enter(l.subscription, nil, func(batch []delivery) {
		var data []byte
		for _, d := range batch {
			data = d.appendFor(data[:0], d.to.id)
			_ = s.Send(sse.Event{Data: data})
		}
	})
	l.end = func(a exchange.Answer, e error) { answer, err = a, e }
	if l.acknowledge(ctx, s) {
		l.subscription.start()
	}
	f.run(ctx, nil)
	return answer, err
}

// onConnection hands l over to the feed of its connection.
func (l *listenClient) onConnection(ctx context.Context, s exchange.Detachable) (answer exchange.Answer, err error) {
	c, sub := l.q.Connection, l.subscription
	if f := l.r.table.enter(sub, c, func(batch []delivery) { writeAll(c, batch) }); f != nil {
		c.Go(func(ctx context.Context) { f.run(ctx, nil) })
	}
	l.end = func(a exchange.Answer, e error) { answer, err = a, e }
	if !l.acknowledge(ctx, s) {
		return answer, err
	}
	end := s.Detach()
	unwatch := context.AfterFunc(ctx, func() { sub.cancel(ctx) })
	l.end = func(a exchange.Answer, err error) {
		unwatch()
		end(a, err)
	}
	sub.start()
	return exchange.Answer{}, nil
}

// maxWrite is the target size of a write to a connection, in bytes. A write can exceed it by one
// message.
const maxWrite = 1 << 20

var writeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// writeAll sends a batch to a connection.
func writeAll(c exchange.Connection, batch []delivery) {
	buffer := writeBuffers.Get().(*[]byte)
	lines := (*buffer)[:0]
	for i, d := range batch {
		lines = append(d.appendFor(lines, d.to.id), '\n')
		if len(lines) >= maxWrite || i == len(batch)-1 {
			if c.Write(lines) != nil {
				break
			}
			lines = lines[:0]
		}
	}
	if cap(lines) <= 2*maxWrite {
		*buffer = lines
		writeBuffers.Put(buffer)
	}
}

// acknowledge adds l's topics to the table and sends the acknowledgment with the granted filter. It
// returns false if the request ended instead.
func (l *listenClient) acknowledge(ctx context.Context, s exchange.Stream) (ok bool) {
	sub := l.subscription
	var err error = errBroken // reported after a panic
	defer func() {
		if !ok {
			sub.remove()
			l.ended(err)
		}
	}()
	sub.reconcile()
	if failure := sub.await(ctx); failure != nil {
		err = failure
		return false
	}
	granted, refused := l.granted, sub.markAcknowledged()
	granted.URIs = slices.DeleteFunc(slices.Clone(granted.URIs), func(uri string) bool { return slices.Contains(refused, uri) })
	said := mcp.Notification(mcp.Acknowledged, mcp.WithField(nil, marshal(granted), "notifications"))
	_ = s.Send(sse.Event{Data: labelled(said, sub.id).Bytes()}) // a disconnect cancels ctx
	return true
}

func (l *listenClient) ended(err error) {
	l.r.watching.release(l.q.Caller.Principal, len(l.wanted))
	if err != nil {
		l.end(l.r.notCalled(l.q, l.e, l.m, err))
		return
	}
	result := mcp.WithField([]byte(`{"resultType":"complete"}`), []byte(l.m.ID()), "_meta", mcp.MetaSubscriptionID)
	l.end(exchange.Answer{Message: mcp.Answer(l.m.ID(), result)}, nil)
}

func (*listenClient) refresh(context.Context) {}

func (l *listenClient) interests() []interest { return l.wanted }

// targets returns the upstreams whose resource updates the client requested. At a single-upstream
// endpoint, the target also includes list changes.
func (l *listenClient) targets() []target {
	var aliases []string
	if !l.e.joined() {
		aliases = l.e.sources(nil)
	}
	for _, i := range l.wanted {
		if !slices.Contains(aliases, i.server) {
			aliases = append(aliases, i.server)
		}
	}
	var targets []target
	for _, alias := range aliases {
		if wishes := wantedSubjectsAt(l.e, alias, l.granted, l.wanted, func(interest) bool { return false }); len(wishes) > 0 {
			targets = append(targets, target{alias, l.r.listedVersion(alias).Modern(), wishes})
		}
	}
	return targets
}

func (l *listenClient) caller(alias string) (upstream.Caller, error) {
	caller := l.by
	l.r.declare(&caller, caller.Capabilities, modernPath(l.r.listedVersion(alias)), false)
	return caller, nil
}
