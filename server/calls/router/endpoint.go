package router

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// An endpoint is the server that a client connects to: one upstream (single.go), an aggregate of
// all upstreams or of a virtual server's selection (aggregate.go), or an aggregate with tool search
// (find.go). It is resolved once per request. The interface hides their differences from the rest
// of the router.
type endpoint interface {
	// name returns the endpoint's unique name, or "" for the aggregate of all upstreams.
	name() string

	// joined reports whether clients use catalog names instead of upstream names.
	joined() bool

	// isVirtual reports whether the endpoint belongs to a virtual server.
	isVirtual() bool

	// visibility returns the client's visibility filter in the given snapshot.
	visibility(now stateSnapshot) dispatch.Visibility

	// viewAt identifies the view that visibleView returns, without building it.
	viewAt(now stateSnapshot) viewKey

	// visibleView returns the client's view of the catalog in the given snapshot.
	visibleView(now stateSnapshot) *catalog.View

	// caller returns the client's identity.
	caller() *exchange.Caller

	// includes reports whether the endpoint may serve items of an upstream at some point of b.
	includes(b *changeBatch, alias string) bool

	// commonChanges counts the changes in b that can affect a client apart from those to its upstreams.
	commonChanges(b *changeBatch, by dispatch.Visibility) int

	// announced returns the lists whose changes the client expects to be notified of.
	announced() filter

	// differs returns the lists that differ between the snapshots of b, for a client whose visibility
	// filter changes from was to is.
	differs(b *changeBatch, was, is dispatch.Visibility) filter

	// forStream returns the endpoint for a long-lived stream. It does not retain the catalog view
	// from the request's arrival.
	forStream() endpoint

	// target resolves the upstream and item of a request. The error may be an *mcp.Error.
	target(m *exchange.Message) (*dispatch.Target, error)

	// list responds in protocol version v to a list request, or to another request that needs no
	// upstream. It returns false if an upstream must handle the request.
	list(ctx context.Context, q *exchange.Request, m *exchange.Message, c *claim, v mcp.Version) (a exchange.Answer, ok bool)

	// open returns the initialize result for a new session and adds the initial upstream session
	// state to d.
	open(ctx context.Context, m *exchange.Message, d *session.Draft) ([]byte, error)

	// discover returns the result of server/discover, and whether all upstreams support the modern era.
	discover(ctx context.Context, caller upstream.Caller) (result []byte, modern bool, err error)

	// setLevel sets the log level of a session and calls note to persist it.
	setLevel(ctx context.Context, q *exchange.Request, m *exchange.Message, l *session.Live, s exchange.Stream, note func(context.Context) error) (exchange.Answer, error)

	// notified forwards a notification from a session's client. It returns an error only if the
	// configuration has been switched.
	notified(ctx context.Context, q *exchange.Request, m *exchange.Message, l *session.Live) error

	// checkEvents returns an error if the given resource events of an upstream cannot be delivered
	// to the session.
	checkEvents(l *session.Live, server string, events record.Events) *mcp.Error

	// grant returns the part of a subscriptions/listen request that can be served. The caller
	// starts sub, which holds its resources. The error may be an *mcp.Error.
	grant(ctx context.Context, m *exchange.Message, caller upstream.Caller, asked filter, events record.Events) (granted filter, wanted []interest, sub *dispatch.Subscription, err error)

	// sources returns the aliases of the upstreams that a session's stream listens to.
	sources(l *session.Live) []string
}

// endpoint resolves the endpoint of q. A named endpoint at which the caller is allowed to use
// nothing is reported as not found.
func (r *Router) endpoint(ctx context.Context, q *exchange.Request) (endpoint, error) {
	now, err := r.snapshotFor(ctx, q)
	if err != nil {
		return nil, err
	}
	whole, joined := now.unfilteredView(q.Alias)
	e := aggregate{r, q.Alias, q, whole, dispatch.VisibilityOf(now.rules, &q.Caller, q.Alias).Only(q.Only)}
	switch {
	case q.Alias == "":
	case joined:
		err = r.dispatcher.Enter(q, e.view())
	default:
		err = r.dispatcher.Enter(q, nil)
	}
	switch {
	case q.Find && (!joined || fault.Of(err) == fault.NotFound):
		return nil, notSearched(q.Prefix, q.Alias, now, err)
	case err != nil:
		return nil, err
	case joined && q.Process != "":
		return nil, errProcessAtAggregate
	case q.Find:
		return find{e}, nil
	case joined:
		return e, nil
	default:
		return single{r, q.Alias, q}, nil
	}
}
