package router

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A single is the endpoint of one upstream. The upstream serves all requests under its own names,
// and the upstream session is opened together with the client's session.
type single struct {
	r      *Router
	server string
	q      *exchange.Request
}

func (e single) name() string { return e.server }

func (single) joined() bool { return false }

func (single) isVirtual() bool { return false }

func (e single) forStream() endpoint { return e }

func (e single) visibility(now stateSnapshot) dispatch.Visibility {
	return dispatch.VisibilityOf(now.rules, &e.q.Caller, "")
}

func (e single) viewAt(now stateSnapshot) viewKey {
	return viewKey{unfiltered: now.catalog.Shown, by: e.visibility(now)}
}

func (e single) visibleView(now stateSnapshot) *catalog.View {
	return e.r.view(now.catalog.Shown, e.visibility(now))
}

func (e single) caller() *exchange.Caller { return &e.q.Caller }

func (e single) includes(_ *changeBatch, alias string) bool { return alias == e.server }

func (single) commonChanges(*changeBatch, dispatch.Visibility) int { return 0 }

// announced returns the lists for which the upstream declares listChanged.
func (e single) announced() filter {
	declares := func(list string) bool { return e.r.offers(e.server, list, "listChanged") }
	return filter{Tools: declares("tools"), Prompts: declares("prompts"), Resources: declares("resources")}
}

// differs reports the changes that the upstream cannot know about: items that became hidden or
// visible, and tools with other overrides.
func (e single) differs(b *changeBatch, was, is dispatch.Visibility) (lists filter) {
	listing := func(v *catalog.View) *catalog.Slice {
		s, _ := v.Slice(e.server)
		return s
	}
	known, listed := listing(b.before.catalog.All), listing(b.now.catalog.All)
	before, after := listing(b.before.catalog.Shown), listing(b.now.catalog.Shown)
	if listed == nil || before == after && was == is {
		return lists
	}
	before, after = before.Only(was), after.Only(is)
	for _, k := range catalog.AllKinds() {
		differs := func(i *catalog.Item) bool { // the upstream announces new items itself
			shown := after.Has(k, i.Public)
			return known.Has(k, i.Public) && (before.Has(k, i.Public) != shown || shown && k == catalog.Tool && known.OverridesDiffer(listed, i))
		}
		if slices.ContainsFunc(listed.Items(k), differs) && e.r.offers(e.server, string(record.PatternOf(k))+"s", "listChanged") {
			lists = lists.or(listOf(k))
		}
	}
	return lists
}

func (e single) target(m *exchange.Message) (*dispatch.Target, error) {
	listed, _ := e.r.catalog.Now().All.Slice(e.server)
	return e.r.dispatcher.For(e.server, listed, m)
}

func (single) list(context.Context, *exchange.Request, *exchange.Message, *claim, mcp.Version) (exchange.Answer, bool) {
	return exchange.Answer{}, false
}

func (e single) open(ctx context.Context, m *exchange.Message, d *session.Draft) ([]byte, error) {
	caller := upstream.Caller{
		Principal:  d.Caller.Principal,
		Session:    d.ID,
		ClientInfo: d.ClientInfo,
		Version:    d.Protocol,
		Request:    e.q,
	}
	e.r.declare(&caller, d.Capabilities, eras{client: d.Protocol, upstream: d.Protocol}, false)
	if e.q.Process != "" { // the server receives what its client would have sent
		caller.Capabilities = offered(d.Capabilities)
	}
	to, err := targetOf(e, m)
	if err != nil {
		return nil, err
	}
	opened, err := e.r.dispatcher.Open(ctx, caller, to)
	if _, needsLogin := exchange.LoginOf(err); needsLogin { // the upstream session is opened after the login
		return e.r.dispatcher.Advertise(e.q, initialized(e.r.listedProfile(e.server, err).initialize, d.Protocol)), nil
	}
	if err == nil {
		caller.Attachment = opened.Attachment(e.server)
		if catalog.IsMarked(opened.Initialize, e.r.host.Mark()) {
			err = catalog.LeadsBack(e.server)
		}
	}
	if err != nil { // a process may already have been placed for the session
		e.r.dispatcher.Close(context.WithoutCancel(ctx), caller, e.server)
		return nil, err
	}
	d.Attachments = []record.Attachment{*caller.Attachment}
	d.Tasks = e.q.Process != "" && mcp.Field(opened.Initialize, "capabilities", "tasks") != nil // the catalog does not know it
	if selected, _ := mcp.Text(mcp.Field(opened.Initialize, "protocolVersion")); e.q.Process != "" {
		d.Protocol = min(d.Protocol, mcp.NegotiateLegacy(selected)) // nothing is translated
	}
	listed, _ := e.r.catalog.Now().All.Slice(e.server)
	return e.r.dispatcher.Advertise(e.q, initialized(listed.Declare(opened.Initialize), d.Protocol)), nil
}

func (e single) discover(ctx context.Context, caller upstream.Caller) ([]byte, bool, error) {
	p, err := e.r.profileOrListed(ctx, e.server, caller)
	if err != nil {
		return nil, false, err
	}
	listed, _ := e.r.catalog.Now().All.Slice(e.server)
	return e.r.personal(e.q, p.personal, e.r.dispatcher.Advertise(e.q, listed.Declare(discovery(p)))), p.modern(), nil
}

// setLevel persists the level after the upstream accepts it. A modern upstream instead receives the
// level with each call.
func (e single) setLevel(ctx context.Context, q *exchange.Request, m *exchange.Message, l *session.Live, s exchange.Stream, note func(context.Context) error) (exchange.Answer, error) {
	if e.r.isModern(e.server, l) {
		return e.r.saveAndRespond(ctx, q, m, note)
	}
	to, err := targetOf(e, m)
	if err != nil {
		return exchange.Answer{}, err
	}
	return e.r.call(ctx, q, to, l, s, note)
}

func (e single) notified(ctx context.Context, q *exchange.Request, m *exchange.Message, l *session.Live) error {
	to, err := e.target(m)
	if err != nil {
		return m.Ticket.Check()
	}
	return e.r.notify(ctx, q, to, l)
}

// checkEvents lets a legacy upstream reject update subscriptions itself, because the request is
// forwarded to it.
func (e single) checkEvents(l *session.Live, server string, events record.Events) *mcp.Error {
	if err := e.onlyUpdates(events); err != nil {
		return err
	}
	if e.r.isModern(server, l) && !e.r.supportsUpdates(server) {
		return mcp.NoMethod(mcp.ResourcesSub)
	}
	return nil
}

// onlyUpdates rejects events other than updates. Create and delete events come from the catalog and
// are available only at an aggregate.
func (e single) onlyUpdates(events record.Events) *mcp.Error {
	if events == record.EventUpdate {
		return nil
	}
	return mcp.InvalidParams("events: this endpoint supports only update events; for create and delete events, use %s/mcp and prefix the resource's URI with gw://%s/", e.q.Prefix, e.server)
}

// grant returns the part of the request that the upstream's capabilities support.
func (e single) grant(ctx context.Context, m *exchange.Message, caller upstream.Caller, asked filter, events record.Events) (filter, []interest, *dispatch.Subscription, error) {
	if err := e.onlyUpdates(events); err != nil {
		return filter{}, nil, nil, err
	}
	caller.Ticket = m.Ticket
	p, err := e.r.profileOrListed(ctx, e.server, caller)
	if err != nil {
		return filter{}, nil, nil, err
	}
	granted, sub := asked.granted(mcp.Field(p.initialize, "capabilities")), e.r.dispatcher.NewSubscription(m, nil)
	var wanted []interest
	granted.URIs = slices.DeleteFunc(slices.Clone(granted.URIs), func(uri string) bool { return !sub.Add(e.server, uri) })
	for _, uri := range granted.URIs {
		wanted = append(wanted, interest{server: e.server, uri: uri, public: uri, events: record.EventUpdate})
	}
	return granted, wanted, sub, nil
}

func (e single) sources(*session.Live) []string { return []string{e.server} }
