package session

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	resumeWait   = 5 * time.Second // how long a GET waits for an owner or a leader
	ownerTimeout = 3 * time.Second // an owner unreachable this long is considered gone
	ownerRetry   = 100 * time.Millisecond
	attachWait   = time.Second // timeout for asking one node whether it has a stream
)

// Outcomes of a resumption, as metric labels.
const (
	resumedLocal    = "here"      // from this node's own ring
	resumedRemote   = "owner"     // through the node that owns the stream
	resumedRecord   = "record"    // taken over from the call record
	resumedNodeLost = "node_lost" // explicit error; the outcome is unknown
	resumedFinished = "finished"  // no events were left
	resumedLater    = "later"     // the client was asked to reconnect
)

// resume serves the rest of a call's stream after the event t. It reads from the owner, or from a
// node that adopted the stream. If no node has the stream, it takes over the call using the call
// record. If there is no record either, the client receives an error with the ID of its request.
func (s *Sessions) resume(ctx context.Context, live *Live, t *token, carrier exchange.Stream, o ListenOptions) error {
	if stream, ok := carrier.(exchange.ResumingStream); ok {
		stream.Resumes(t.request)
	}
	r := &resumption{s: s, live: live, t: *t, transport: carrier, o: o}
	replay, how, err := r.find(ctx)
	switch {
	case errors.Is(err, errFinished):
		s.metrics.resumes.WithLabelValues(resumedFinished).Inc()
		if r.sent {
			return nil
		}
		return errFinished
	case ctx.Err() != nil, errors.Is(err, errGone):
		return nil //nolint:nilerr // the client is gone
	case errors.Is(err, errTorn):
		return r.sendLostError("the stream's events are no longer retained")
	case err != nil:
		return r.takeOver(ctx)
	}
	return r.follow(ctx, replay, how)
}

// follow sends the events from replay until the stream ends.
func (r *resumption) follow(ctx context.Context, replay replay, how string) error {
	r.s.metrics.resumes.WithLabelValues(how).Inc()
	r.s.metrics.resuming.Inc()
	defer r.s.metrics.resuming.Dec()
	err := r.copy(ctx, replay)
	switch {
	case err == nil, ctx.Err() != nil, errors.Is(err, errGone), errors.Is(err, errSuperseded):
		return nil
	case errors.Is(err, errTorn):
		return r.sendLostError("the stream's events are no longer retained")
	default: // the owner failed or handed over the call
		return r.takeOver(ctx)
	}
}

// A resumption is a GET request that resumes a call's stream.
type resumption struct {
	s         *Sessions
	live      *Live
	t         token // last event received by the client; advances as events are sent
	transport exchange.Stream
	o         ListenOptions
	sent      bool
}

var errGone = errors.New("the client disconnected")

func (r *resumption) send(e sse.Event) error {
	r.sent = true
	if r.transport.Send(e) != nil {
		return errGone
	}
	return nil
}

// opened starts the event stream if nothing has been sent yet, since the first event may take a
// long time.
func (r *resumption) opened() error {
	if r.sent {
		return nil
	}
	return r.send(sse.Event{Comment: "resuming"})
}

// copy sends the events of the replay to the client until it is done.
func (r *resumption) copy(ctx context.Context, from replay) error {
	if err := r.opened(); err != nil {
		return err
	}
	for {
		list, done, err := from.read(ctx)
		if err != nil {
			return err
		}
		for i := range list {
			if err := r.send(list[i].sse()); err != nil {
				return err
			}
			// The event may belong to a stream that replaced the lost stream.
			if t, ok := parseToken(r.s.keys, r.live.Record.ID, list[i].id); ok {
				r.t = t
			}
		}
		if done {
			return nil
		}
	}
}

// find looks for the stream on this node, on its owner, and on the other nodes, which may have
// adopted it. It retries an unreachable owner for up to ownerTimeout. Any error other than
// errFinished and errTorn means that no node has the stream.
func (r *resumption) find(ctx context.Context) (replay, string, error) {
	r.s.awaitTakeover(ctx, r.live.Record.ID, r.t.stream)
	here, err := r.s.localReader(r.live.Record.ID, r.t.stream, r.t.sequence)
	if !errors.Is(err, errUnknownStream) {
		return here, resumedLocal, err
	}
	if r.s.isLocalStream(r.t.stream) {
		return nil, "", errTorn // this process owned it and discarded it
	}
	until := time.Now().Add(ownerTimeout)
	for first := true; ; first = false {
		there, err := r.tryNode(ctx, r.t.node)
		if first && !settled(err) {
			there, err = r.tryOtherNodes(ctx, err)
		}
		if settled(err) || errors.Is(err, errUnknownStream) {
			return there, resumedRemote, err
		}
		if time.Now().After(until) {
			return nil, "", errUnknownStream
		}
		if err := r.opened(); err != nil { // clients time out quickly on a silent connection
			return nil, "", err
		}
		if wait.Sleep(ctx, ownerRetry) != nil {
			return nil, "", ctx.Err()
		}
	}
}

// tryOtherNodes tries the nodes other than the owner. If none has the stream, it returns err, the
// owner's error.
func (r *resumption) tryOtherNodes(ctx context.Context, err error) (replay, error) {
	for _, node := range r.s.OtherNodes() {
		if node == r.t.node {
			continue
		}
		if there, err := r.tryNode(ctx, node); settled(err) {
			return there, err
		}
	}
	return nil, err
}

// settled reports whether err shows that the responding node has or had the stream.
func settled(err error) bool {
	return err == nil || errors.Is(err, errFinished) || errors.Is(err, errTorn)
}

// tryNode attaches to the stream on another node.
func (r *resumption) tryNode(ctx context.Context, node string) (replay, error) {
	if node == r.s.self {
		return nil, errUnknownStream
	}
	limited, cancel := context.WithTimeout(ctx, attachWait)
	defer cancel()
	q := readRequest{Session: r.live.Record.ID, Stream: r.t.stream, Sequence: r.t.sequence}
	a, err := opRead.Call(limited, r.s.node, node, q)
	if err != nil {
		return nil, asStreamError(err)
	}
	q.Reader, q.Offset = a.Reader, a.Offset
	return &remoteReplay{s: r.s, node: node, q: q}, nil
}

var errUnknownStream = fault.New(fault.Precondition, "this node does not have the stream")

// takeOver continues a call whose node is gone, or joins a takeover that is already in progress.
func (r *resumption) takeOver(ctx context.Context) error {
	select {
	case <-r.s.stopped: // leave it to another node
		return r.requestReconnect()
	default:
	}
	session, id := r.live.Record.ID, r.t.stream
	t, first := r.s.beginTakeover(session, id)
	for !first {
		r.s.awaitTakeover(ctx, session, id)
		if ctx.Err() != nil {
			return nil
		}
		if here, err := r.s.localReader(session, id, 0); err == nil {
			return r.follow(ctx, here, resumedLocal)
		}
		if t, first = r.s.beginTakeover(session, id); !first && t.settled() {
			return r.sendLostError("its response was sent on another stream") // and is no longer retained
		}
	}
	defer r.s.endTakeover(session, id, t, record.ID{})
	limited, cancel := context.WithTimeout(ctx, resumeWait)
	rec, ok, err := r.s.takeRecord(limited, r.live.Record.ID, r.t.stream)
	cancel()
	switch {
	case ctx.Err() != nil:
		return nil
	case err != nil: // without a leader, the call cannot be claimed
		return r.requestReconnect()
	case !ok: // another node may have claimed it, or may be querying us too
		r.s.endTakeover(session, id, t, record.ID{})
		there, err := r.tryOtherNodes(ctx, errUnknownStream)
		if err != nil {
			return r.sendLostError("the node that handled it was lost")
		}
		return r.follow(ctx, there, resumedRemote)
	case r.o.Resume == nil:
		return r.sendLostError("the node that handled it was lost")
	}
	upstream, err := openUpstream(r.s.keys, rec.Session, rec.UpstreamSession)
	request, requestErr := openUpstream(r.s.keys, rec.Session, rec.Request)
	if err != nil || requestErr != nil {
		return r.sendLostError("its record cannot be decrypted")
	}
	u := ResumePoint{
		Alias: rec.Alias, Protocol: rec.Protocol, Session: string(upstream),
		Request: mcp.ID(rec.UpstreamRequest), LastEventID: string(rec.LastEventID), Call: string(request),
	}
	c, err := r.s.OpenCall(ctx, r.live, mcp.ID(rec.RequestID), r.transport, CallOptions{Progress: r.o.Progress, Tool: isToolStream(id)})
	if err != nil {
		return r.sendLostError("this node cannot resume it")
	}
	r.s.metrics.resumes.WithLabelValues(resumedRecord).Inc()
	c.Reached(u)
	c.openNow() // gives the client an event ID from this node
	r.s.endTakeover(session, id, t, c.stream.id)
	answer, err := r.o.Resume(c, u)
	if ended := context.Cause(c.ctx); err != nil && fault.Of(ended) == fault.NotFound { // the session has ended
		answer = mcp.Failed(c.request, mcp.FromFault(Interrupted(ended), r.o.RequestID))
	} else if err != nil {
		r.s.metrics.nodeLost.Inc()
		answer = r.nodeLost(c.request, "another node could not retrieve the response from the upstream")
	}
	return r.finish(c, answer)
}

// finish ends a call that was taken over and sends the response on the resuming GET.
func (r *resumption) finish(c *Call, m *mcp.Message) error {
	if a := c.Finish(m); a.Message != nil {
		_ = r.send(sse.Event{ID: a.EventID, HasID: a.EventID != "", Data: responseOn(c.id, a.Message, false)})
	}
	return nil
}

// requestReconnect asks the client to reconnect and resume after the last event it received.
func (r *resumption) requestReconnect() error {
	r.s.metrics.resumes.WithLabelValues(resumedLater).Inc()
	_ = r.send(exchange.ComeBack(r.t.format(r.s.keys, r.live.Record.ID)))
	return nil
}

// sendLostError sends the client a final error for its call.
func (r *resumption) sendLostError(why string) error {
	r.s.metrics.resumes.WithLabelValues(resumedNodeLost).Inc()
	r.s.metrics.nodeLost.Inc()
	t := token{kind: tokenFinal, node: r.s.self, stream: r.s.newStreamID(), sequence: 1, request: r.t.request}
	_ = r.send(sse.Event{
		ID: t.format(r.s.keys, r.live.Record.ID), HasID: true,
		Data: responseOn(r.t.stream, r.nodeLost(r.t.request, why), false),
	})
	return nil
}

// nodeLost returns the error response for a call whose outcome is unknown. Retrying without
// checking may execute the call twice.
func (r *resumption) nodeLost(request mcp.ID, why string) *mcp.Message {
	err := fault.New(fault.OutcomeUnknown, "the call was lost: %s; it may have been executed: %w", why, mcp.ErrNodeLost)
	return mcp.Failed(request, mcp.FromFault(err, r.o.RequestID))
}
