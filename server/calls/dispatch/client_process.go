package dispatch

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// The catalog has no listing of a process that a client runs itself, because each process can have other
// tools. Rules still need the hints and the schema of a tool, so each process has a private listing. It is
// fetched before the first request that needs it, and again after the client may have seen another list.

// A ToolRecorder adds the tools of a client's process to the review of their upstream. It is implemented by
// catalog.ClientLists.Record.
type ToolRecorder func(context.Context, *catalog.Slice) error

type processKey struct {
	server, id string
	user       record.Principal
}

func processKeyOf(q *exchange.Request) processKey {
	return processKey{q.Alias, q.Process, q.Caller.Principal}
}

// A privateListing holds the lists of one attached process.
type privateListing struct {
	changes        atomic.Uint64
	tools, prompts atomic.Pointer[privateList]
}

type privateList struct {
	slice   *catalog.Slice // nil if the process has failed to list it
	changes uint64         // of the listing, before the list was requested
}

func (l *privateListing) of(kind record.PatternKind) *atomic.Pointer[privateList] {
	if kind == record.PatternPrompt {
		return &l.prompts
	}
	return &l.tools
}

// listingRetention is how long a listing outlasts its connection. Rules must not find a tool unlisted because
// the connection has ended between ListProcess and For.
const listingRetention = time.Minute

// A listingHold is one connection's reference to a listing.
type listingHold struct{ *privateListing }

// privateListings maps a processKey to the *listingHold of its latest connection.
type privateListings struct{ sync.Map }

// of returns the listing of the process of q, or nil if that process was not attached recently.
func (t *privateListings) of(q *exchange.Request) *privateListing {
	found, _ := t.Load(processKeyOf(q))
	if hold, ok := found.(*listingHold); ok {
		return hold.privateListing
	}
	return nil
}

// slice returns the last list of one kind that the process of q has returned, or nil.
func (t *privateListings) slice(q *exchange.Request, kind record.PatternKind) *catalog.Slice {
	if l := t.of(q); l != nil {
		if list := l.of(kind).Load(); list != nil {
			return list.slice
		}
	}
	return nil
}

// invalidate makes the next request of the process of q fetch its list again.
func (t *privateListings) invalidate(q *exchange.Request) {
	if l := t.of(q); l != nil {
		l.changes.Add(1)
	}
}

// parallel returns an inspector for each other call that can have caused m at the client's process. The
// stream does not show which call has caused a log message or a request of the server, so the guardrails of
// each must apply. Such a call may have ended, so the decisions go to the history of i.
func (i *inspector) parallel(m *mcp.Message) (others []inspector) {
	for _, origin := range m.Origins() {
		if t := origin.(*Target); t.call != i.target.call {
			others = append(others, inspector{i.dispatcher, i.by, t, i.history})
		}
	}
	return others
}

// Attach serves the process that q names, until ctx or its connection ends. The sender must have been
// admitted to the endpoint. accept opens the connection.
func (d *Dispatcher) Attach(ctx context.Context, q *exchange.Request, accept func(pipe.Limits) (pipe.Wire, error)) error {
	key, l := processKeyOf(q), &listingHold{cmp.Or(d.listings.of(q), new(privateListing))}
	defer func() {
		l.changes.Add(1)
		time.AfterFunc(listingRetention, func() { d.listings.CompareAndDelete(key, l) })
	}()
	return d.upstreams.Attach(ctx, q, func(limits pipe.Limits) (pipe.Wire, error) {
		d.listings.Store(key, l)
		return accept(limits)
	}, func() { l.changes.Add(1) })
}

// ListProcess updates the private listing that a request with the given method needs. Call it before For, if
// the client runs its own process. If the process rejects the list, its tools count as destructive, like
// those of any upstream that is not listed. If it does not respond, the request must not be sent.
func (d *Dispatcher) ListProcess(ctx context.Context, by upstream.Caller, method string) error {
	what, kind := record.PatternTool, catalog.Tool
	switch method {
	case mcp.ToolsCall, mcp.TasksGet, mcp.TasksResult, mcp.TasksUpdate, mcp.TasksCancel:
	case mcp.PromptsGet, mcp.Complete:
		what, kind = record.PatternPrompt, catalog.Prompt
	default:
		return nil
	}
	q := by.Request
	l := d.listings.of(q)
	if l == nil { // the process is about to attach, and must not be called without a listing
		if _, err := d.Open(ctx, by, ForUpstream(q.Alias, false, nil)); err != nil {
			return err
		}
		if l = d.listings.of(q); l == nil {
			return ErrOutdated
		}
	}
	list := &privateList{changes: l.changes.Load()}
	if old := l.of(what).Load(); old != nil && old.slice != nil && old.changes == list.changes {
		return nil
	}
	var err error
	if list.slice, err = d.fetchPrivately(ctx, by, kind); fault.Of(err) == fault.OutcomeUnknown && ctx.Err() == nil {
		list.slice, err = d.fetchPrivately(ctx, by, kind) // the process attaches again
	}
	switch ended := context.Cause(ctx); {
	case mcp.CauseOf(ended) == callcause.Internal:
		return fault.New(fault.Timeout, "the request was canceled before it was sent").WithDetail(callcause.Detail, callcause.Canceled)
	case ended != nil:
		return ended
	case fault.Of(err) == fault.OutcomeUnknown, fault.Of(err) == fault.Timeout:
		return fault.New(fault.Unavailable, "the request was not sent, because the client's process of upstream %q did not respond to a list request", q.Alias).
			WithHint("see the server's log in the client").After(time.Second)
	case err != nil:
		return err
	}
	if kind == catalog.Tool && list.slice != nil {
		if err := d.recordTools(ctx, list.slice); err != nil {
			return err
		}
	}
	l.of(what).Store(list)
	return nil
}

// recordClientList records the tools of a client's process if answer is the first page of its tool list. It
// requests the other pages itself, because the client may not.
func (d *Dispatcher) recordClientList(ctx context.Context, by upstream.Caller, t *Target, answer *mcp.Message) error {
	if t.request.Method() != mcp.ToolsList || mcp.Field(t.request.Params(), "cursor") != nil {
		return nil
	}
	listed, _ := catalog.ListPrivately(ctx, t.server, catalog.Tool, by.Modern, func(ctx context.Context, method string, params []byte) ([]byte, error) {
		if params == nil {
			return answer.Result(), nil
		}
		return lister{d, by}.Request(ctx, t.server, method, params)
	})
	if listed == nil { // ListProcess tries again before a call
		return nil
	}
	return d.recordTools(ctx, listed)
}

// privateDefinition returns t's tool as the client's own process lists it, or nil if t has no such process.
// Another process can have given the catalog another definition.
func (t *Target) privateDefinition() []byte {
	if !t.of.Private {
		return nil
	}
	return t.definition()
}

// fetchPrivately requests one list of the client's process. It returns nil and no error if the process responds
// without a valid list.
func (d *Dispatcher) fetchPrivately(ctx context.Context, by upstream.Caller, kind catalog.Kind) (slice *catalog.Slice, unanswered error) {
	alias := by.Request.Alias
	slice, _ = catalog.ListPrivately(ctx, alias, kind, by.Modern, func(ctx context.Context, method string, params []byte) ([]byte, error) {
		result, err := lister{d, by}.Request(ctx, alias, method, params)
		if _, responded := errors.AsType[*mcp.Error](err); !responded {
			unanswered = err
		}
		return result, err
	})
	return slice, unanswered
}

// Unsent records that the request m was not sent because ListProcess returned err, and returns err.
func (d *Dispatcher) Unsent(m *exchange.Message, err error) error {
	r, _ := referenceOf(m.Message) // a malformed request names no item
	err = newTarget(names{server: m.Request.Alias}, m.Message, r.kind, r.name, m).Reject(err)
	m.Outcome.Result = exchange.Refused
	return err
}
