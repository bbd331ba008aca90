package router

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// An aggregate is an endpoint that combines all upstreams, or those of a virtual server. It serves
// lists and its self-description from its view of the catalog. It routes each call to the upstream
// that the catalog names, and opens the upstream session on first use. A failing upstream therefore
// does not affect the others.
type aggregate struct {
	r          *Router
	virtual    string // name of the virtual server; "" for all upstreams
	q          *exchange.Request
	unfiltered *catalog.View       // unfiltered view when q arrived; nil after forStream
	by         dispatch.Visibility // the caller's visibility filter, applied to the unfiltered view
}

func (e aggregate) name() string { return e.virtual }

func (aggregate) joined() bool { return true }

func (e aggregate) isVirtual() bool { return e.virtual != "" }

func (e aggregate) visibility(now stateSnapshot) dispatch.Visibility {
	return dispatch.VisibilityOf(now.rules, &e.q.Caller, e.virtual).Only(e.q.Only)
}

func (e aggregate) viewAt(now stateSnapshot) viewKey {
	whole, _ := now.unfilteredView(e.virtual)
	return viewKey{unfiltered: whole, by: e.visibility(now)}
}

func (e aggregate) visibleView(now stateSnapshot) *catalog.View {
	k := e.viewAt(now)
	return e.r.view(k.unfiltered, k.by)
}

// view returns the caller's filtered view as of the request's arrival. Lists, pages, search and
// instructions use it. Calls are resolved in the unfiltered view and then authorized.
func (e aggregate) view() *catalog.View { return e.r.view(e.unfiltered, e.by) }

// permitted is like view, but ignores the selection in the client's URL.
func (e aggregate) permitted() *catalog.View { return e.r.view(e.unfiltered, e.by.Only("")) }

func (e aggregate) forStream() endpoint {
	e.unfiltered, e.by = nil, dispatch.Visibility{}
	return e
}

func (e aggregate) caller() *exchange.Caller { return &e.q.Caller }

func (e aggregate) includes(b *changeBatch, alias string) bool {
	if e.virtual == "" {
		return true
	}
	_, was := b.before.catalog.Shown.Slice(alias)
	_, is := b.now.catalog.Shown.Slice(alias)
	return b.before.catalog.Draws(e.virtual, alias) || b.now.catalog.Draws(e.virtual, alias) || !was && !is
}

// commonChanges includes the changes to the definition of a virtual server. It also includes those to
// hidden upstreams, if they can have taken the name of a visible item and returned it.
func (e aggregate) commonChanges(b *changeBatch, by dispatch.Visibility) int {
	if b.virtuals[e.virtual] > 0 {
		return b.snapshots
	}
	if e.virtual == "" || !b.contested {
		return 0
	}
	whole, _ := b.now.unfilteredView(e.virtual)
	visible := e.r.view(whole, by)
	contested := func(i *catalog.Item) bool { return b.names[i.Name] > 1 }
	if slices.ContainsFunc(visible.Items(catalog.Tool), contested) || slices.ContainsFunc(visible.Items(catalog.Prompt), contested) {
		return b.snapshots
	}
	return 0
}

func (aggregate) announced() filter { return allLists }

func (e aggregate) differs(b *changeBatch, was, is dispatch.Visibility) (lists filter) {
	for _, k := range b.difference(e.virtual).Changed(was, is) {
		lists = lists.or(listOf(k))
	}
	return lists
}

func (e aggregate) target(m *exchange.Message) (*dispatch.Target, error) {
	if e.unfiltered.HasApps() && e.r.appNames && m.Method() == mcp.ToolsCall && declaresApps(m) {
		return e.r.dispatcher.FindForApp(e.unfiltered, e.view(), m)
	}
	return e.r.dispatcher.Find(e.unfiltered, m)
}

func (e aggregate) list(ctx context.Context, q *exchange.Request, m *exchange.Message, c *claim, v mcp.Version) (exchange.Answer, bool) {
	if _, _, ok := catalog.ListOf(m.Method()); !ok {
		return exchange.Answer{}, false
	}
	return e.r.list(ctx, q, m, c, e.listed(m), v), true
}

func (e aggregate) open(_ context.Context, _ *exchange.Message, d *session.Draft) ([]byte, error) {
	result := mcp.WithField(e.joinedResult(), e.r.infoOf(e.unfiltered), "serverInfo")
	return mcp.WithField(result, mcp.Quote(string(d.Protocol)), "protocolVersion"), nil
}

func (e aggregate) discover(context.Context, upstream.Caller) ([]byte, bool, error) {
	result := mcp.WithField(e.joinedResult(), allVersions, "supportedVersions")
	result = mcp.WithField(result, []byte(listTTL), "ttlMs")
	return completed(mcp.Discover, result, e.r.infoOf(e.unfiltered)), allModern(e.view()), nil
}

// setLevelTimeout is the timeout for messages that are sent to all upstreams of a session.
const setLevelTimeout = 3 * time.Second

// atOpened calls f concurrently for each legacy upstream that the session has opened and the client
// is still allowed to use. Modern upstreams have no state between calls. It waits for all calls,
// which time out after setLevelTimeout.
func (e aggregate) atOpened(ctx context.Context, l *session.Live, f func(ctx context.Context, alias string)) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), setLevelTimeout)
	defer cancel()
	var all supervise.Crew
	for alias, version := range l.Upstreams() { // at most record.MaxAttachments
		if version != "" && !version.Modern() && e.by.Reaches(alias) {
			all.Go(func() { f(ctx, alias) })
		}
	}
	all.Wait()
}

// notified forwards a change of the client's roots to every opened upstream. It drops other
// notifications, which have no defined meaning for several upstreams.
func (e aggregate) notified(ctx context.Context, q *exchange.Request, m *exchange.Message, l *session.Live) error {
	if m.Method() != mcp.RootsListChanged {
		e.r.log.DebugContext(ctx, "dropped a notification that has no target upstream", "request_id", q.ID, "method", m.Method())
		return nil
	}
	e.atOpened(ctx, l, func(ctx context.Context, alias string) {
		_ = e.r.notify(ctx, q, dispatch.ForUpstream(alias, false, m.Message), l)
	})
	return nil
}

// setLevel sets the log level at every opened upstream. Upstreams that are opened later receive the
// level then, and modern upstreams receive it with each call.
func (e aggregate) setLevel(ctx context.Context, q *exchange.Request, m *exchange.Message, l *session.Live, _ exchange.Stream, note func(context.Context) error) (exchange.Answer, error) {
	return e.r.saveAndRespond(ctx, q, m, func(ctx context.Context) error {
		if err := note(ctx); err != nil {
			return err
		}
		e.atOpened(ctx, l, func(ctx context.Context, alias string) { e.setLogLevel(ctx, q, m.Message, l, alias) })
		return nil
	})
}

// setLogLevel sets the log level at one upstream. It skips an upstream without logging and only
// logs failures, so the other upstreams are not affected.
func (e aggregate) setLogLevel(ctx context.Context, q *exchange.Request, m *mcp.Message, l *session.Live, alias string) {
	if !e.r.offers(alias, "logging") {
		return
	}
	caller, _, err := e.r.sessionCaller(q, alias, l)
	if err == nil {
		var answer *mcp.Message
		answer, err = e.r.dispatcher.Call(ctx, caller, dispatch.ForUpstream(alias, true, m), nil)
		if err == nil && answer.Err() != nil {
			err = answer.Err()
		}
	}
	if err != nil {
		e.r.log.DebugContext(ctx, "an upstream rejected a session's log level", "request_id", q.ID, "upstream", alias, "error", err)
	}
}

// checkEvents accepts create and delete events, which come from the catalog. It accepts update
// events only if the upstream supports them.
func (e aggregate) checkEvents(_ *session.Live, server string, events record.Events) *mcp.Error {
	if events&record.EventUpdate == 0 || e.r.supportsUpdates(server) {
		return nil
	}
	return &mcp.Error{
		Code:    mcp.CodeMethodNotFound,
		Message: "upstream " + server + ` does not send update notifications; subscribe with "events":["create","delete"]`,
	}
}

// grant accepts every list, and each readable resource that belongs to an upstream, with the events
// that can be delivered.
func (e aggregate) grant(_ context.Context, m *exchange.Message, _ upstream.Caller, asked filter, events record.Events) (filter, []interest, *dispatch.Subscription, error) {
	granted, wanted, sub := asked, []interest(nil), e.r.dispatcher.NewSubscription(m, e.unfiltered)
	granted.URIs = nil
	for _, public := range asked.URIs {
		server, uri, ok := dispatch.Locate(e.unfiltered, public)
		if !ok {
			continue
		}
		i := interest{server: server, uri: uri, public: public, events: events}
		if !e.r.supportsUpdates(server) {
			i.events &^= record.EventUpdate
		}
		if i.events != 0 && sub.Add(server, uri) {
			granted.URIs, wanted = append(granted.URIs, public), append(wanted, i)
		}
	}
	return granted, wanted, sub, nil
}

func (aggregate) sources(l *session.Live) []string {
	var list []string
	for alias := range l.Upstreams() {
		list = append(list, alias)
	}
	return list
}
