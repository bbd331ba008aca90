package frontend

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// postWait is how long an HTTP+SSE message waits behind earlier messages.
const postWait = 10 * time.Second

// maxForwardedPosts limits the HTTP+SSE messages from other nodes that wait on this node.
const maxForwardedPosts = 64

// A Posted is a message that an HTTP+SSE client posted to any node. Its CBOR keys are permanent
// (docs/format/peer.md).
type Posted struct {
	Stream  string             `cbor:"1,keyasint"` // the name from the stream's first event
	Caller  exchange.CallerKey `cbor:"2,keyasint"`
	Path    string             `cbor:"3,keyasint"` // the endpoint's path
	Message []byte             `cbor:"4,keyasint"`
}

// eventStreams holds this node's HTTP+SSE connections by name.
type eventStreams struct{ sync.Map }

type eventStream struct {
	c    *connection
	wire *pipe.Events
}

// serveEvents performs admission from step 5 for the two HTTP+SSE paths.
func (v *requestState) serveEvents() error {
	if err := checkSelection(&v.request); err != nil {
		return err
	}
	switch {
	case !v.f.c.SSE:
		return callcause.With(callcause.UnknownPath, fault.New(fault.NotFound, "HTTP+SSE (protocol version 2024-11-05) is disabled on this node").
			WithStep(fault.StepConfigure).
			WithHint("use Streamable HTTP at %[1]s/mcp or %[1]s/servers/{name}/mcp, or mcpraft stdio for clients that do not support it; an administrator can enable HTTP+SSE with mcp.sse: true", v.f.prefix))
	case v.resource == events && v.r.Method != http.MethodGet:
		return noMethod(v.r.Method, "use GET to open the HTTP+SSE stream; Streamable HTTP is at "+v.f.prefix+v.path)
	case v.resource == messages && v.r.Method != http.MethodPost:
		return noMethod(v.r.Method, "use POST to send an HTTP+SSE message")
	}
	if err := v.authenticate(); err != nil {
		return err
	}
	if v.blockedErr != nil {
		return v.blockedErr
	}
	if v.resource == events {
		return v.openEvents()
	}
	return v.postEvent()
}

// openEvents turns a GET request into a connection and serves it.
func (v *requestState) openEvents() error {
	c, err := v.f.connect(v.admission, v.r, v.conn, transportSSE)
	if err != nil {
		return err
	}
	defer c.release()
	name, wire := v.f.c.Node+"."+rand.Text(), pipe.NewEvents(v.w, v.r)
	v.f.events.Store(name, eventStream{c, wire})
	defer v.f.events.Delete(name)
	v.status = http.StatusOK
	if wire.Begin((&url.URL{Path: v.f.prefix + pathOf(messages, &v.request), RawQuery: "sessionId=" + name}).String()) == nil {
		c.serve(wire)
	}
	return nil
}

// postEvent passes a message to the node that holds the client's stream. That node reports the
// message.
func (v *requestState) postEvent() error {
	ctx, cancel := v.context()
	defer cancel(nil)
	b, err := v.readBody(ctx)
	defer v.f.running.releaseSlot(&v.ticket)
	defer b.release()
	if err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, postWait)
	defer stop()
	p := Posted{Stream: v.r.URL.Query().Get("sessionId"), Caller: senderKey(&v.request.Caller), Path: v.path, Message: v.f.withTraceContext(b.data, v.r.Header)}
	if node, _, ok := strings.Cut(p.Stream, "."); ok && node != v.f.c.Node {
		err = v.f.host.Forward(ctx, node, p)
	} else {
		err = v.f.Deliver(ctx, p)
	}
	if err != nil {
		return err
	}
	v.messages = []*exchange.Message{}
	v.respondEmpty(http.StatusAccepted)
	return nil
}

// senderKey returns the key of c without its creators and unverified addresses. A connection renews the
// creators only when a message arrives. The key is part of the peer protocol.
func senderKey(c *exchange.Caller) exchange.CallerKey {
	if len(c.Inherited)+len(c.Unverified) == 0 {
		return c.Key()
	}
	own := *c
	own.Inherited, own.Unverified = nil, nil
	own = own.Identified()
	return own.Key()
}

// Deliver passes a message to an HTTP+SSE connection on this node. The sender must have exactly the
// permissions with which the connection was opened, because the message runs with those
// permissions.
func (f *Frontend) Deliver(ctx context.Context, p Posted) error {
	found, ok := f.events.Load(p.Stream)
	if !ok {
		return ErrNoStream()
	}
	s := found.(eventStream)
	if a := s.c.now.Load(); senderKey(&a.request.Caller) != p.Caller || a.path != p.Path {
		return ErrNoStream()
	}
	switch err := s.wire.Post(ctx, p.Message); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fault.New(fault.Overloaded, "the message was rejected: earlier messages are still queued").
			WithHint("read the event stream, and send the message again").After(time.Second)
	default:
		return ErrNoStream()
	}
}

// DeliverForwarded is like Deliver for a message that another node has received.
func (f *Frontend) DeliverForwarded(ctx context.Context, p Posted) error {
	found, ok := f.events.Load(p.Stream)
	if !ok || senderKey(&found.(eventStream).c.now.Load().request.Caller) != p.Caller {
		return ErrNoStream()
	}
	var slot capacity.Hold
	defer slot.Release()
	if err := f.forwardedPosts.AcquireNow(&slot, found.(eventStream).c.slot.holder(), 1); err != nil {
		return err
	}
	return f.Deliver(ctx, p)
}

// ErrNoStream returns the error for an HTTP+SSE message whose stream does not exist.
func ErrNoStream() error {
	return fault.New(fault.NotFound, "this caller has no event stream with that sessionId, or the stream has ended: %w", mcp.ErrNoSession).
		WithHint("open a new stream, and post to the address in its first event, with the same token").WithDetail(callcause.Detail, callcause.UnknownSession)
}
