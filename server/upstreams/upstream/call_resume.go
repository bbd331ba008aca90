package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

// resumable reports whether a stream that ended with err before the response can be resumed. That
// requires an event ID from the upstream, and err must be a connection failure.
func (c *call) resumable(ctx context.Context, err error) bool {
	if ctx.Err() != nil || c.lastEventID == "" || c.path.state == nil {
		return false
	}
	_, ours := errors.AsType[*fault.Error](err)
	_, wrong := errors.AsType[*wrongIDError](err)
	return !ours && !wrong && !errors.Is(err, errNotJSONRPC) && !errors.Is(err, errNoResponse) && !errors.Is(err, sse.ErrTooLarge)
}

// resume waits for the upstream's retry delay and reopens the stream after the last event.
func (c *call) resume(ctx context.Context) (*body, error) {
	header := maps.Clone(c.getHeader)
	header[mcp.HeaderLastEventID] = []string{c.lastEventID}
	pause := defaultRetry
	if c.retry > 0 {
		pause = min(max(c.retry, minRetry), maxRetry)
	}
	c.resumed = true
	var last error
	for range maxEmptyResumes {
		if err := wait.Sleep(ctx, pause); err != nil {
			return nil, err
		}
		watched, v := newIdleWatchdog(ctx, max(c.idleTimeout, resumeIdleTimeout))
		b, err := c.up.requestStream(watched, c, c.site, header)
		if err == nil {
			b.watchdog = v
			v.start()
			return b, nil
		}
		v.stop()
		if a := c.up.account; a != nil && a.Context().Err() != nil {
			return nil, cannotContinue(c.up.rec.Alias, errors.New("its stream was interrupted, and its login has ended"))
		}
		// A conflict means that the upstream has not yet noticed the end of the previous stream.
		if r, rejected := errors.AsType[*rejection](err); rejected && !r.inconclusive() && r.status != http.StatusConflict || c.site.replica.isRemoved() {
			return nil, fmt.Errorf("the stream cannot be resumed: %w", io.ErrUnexpectedEOF)
		}
		last = err
		pause = min(2*max(pause, defaultRetry), maxRetry)
	}
	return nil, fmt.Errorf("the stream cannot be resumed: %v", last) //nolint:errorlint // the kind of last must not become the kind of the call
}

// requestStream opens an event stream with a GET request. c can be nil.
func (up *upstream) requestStream(ctx context.Context, c *call, at *site, header http.Header) (b *body, err error) {
	meter := up.newMeter()
	if c != nil {
		meter = c.newMeter()
	}
	err = up.withCurrentCredential(ctx, c, header, func(header http.Header) error {
		up.recent.hold(ctx)
		res, err := at.send(ctx, &httpclient.Request{Method: http.MethodGet, URL: at.url, Header: header, Idempotent: true})
		if err == nil {
			b, err = openStream(ctx, meter, res)
		}
		return err
	})
	return b, err
}

// openStream returns the event stream in the response to a GET request. It does not wait for the
// first event.
func openStream(ctx context.Context, meter membudget.Meter, res *response) (*body, error) {
	if res.Status == http.StatusOK && isMedia(res.Header.Get("Content-Type"), "text/event-stream") {
		return &body{format: formatStream, response: res, meter: meter}, nil
	}
	b, err := openBody(ctx, meter, res)
	if err != nil {
		return nil, err
	}
	if res.Status < 300 && b.format == formatStream {
		return b, nil
	}
	defer b.close()
	return nil, readRejection(ctx, b)
}

// resumeCall implements Resume, after the call has a slot in the pool.
func (up *upstream) resumeCall(ctx context.Context, c *Caller, lastEventID string, request, id mcp.ID, sink Sink) (*mcp.Message, error) {
	k, ok := up.keyFor(c)
	if !ok || c.Attachment == nil || lastEventID == "" || request == "" {
		return nil, errNotResumable(up.rec.Alias)
	}
	held := new(*up.attachmentOfCall(ctx, c, k))
	if c.Instance != nil { // the caller's session can have moved since
		held.Address, held.Replica = c.Instance.Address, c.Instance.Replica
	}
	if err := up.locateSession(ctx, held); err != nil {
		return nil, err
	}
	// Use the call's upstream session, which may no longer be the caller's current session.
	st := newSession(up, sessionKey{mode: modePerSession, session: c.Session}).openState(held)
	if st == nil || st.channel != nil {
		return nil, errNotResumable(up.rec.Alias)
	}
	p := &path{up: up, state: st}
	headers, err := p.headers(ctx, c)
	if err != nil {
		return nil, err
	}
	out := &call{
		up: up, path: p, caller: c, method: "the rest of a call", id: request, sink: sink, timeout: up.settings().timeout,
		site: st.site, url: st.site.url, header: headers.post, getHeader: headers.get,
		lastEventID: lastEventID, reportedEventID: lastEventID, retry: minRetry,
	}
	reply, err := out.withTimeout(ctx, func(ctx context.Context) (*mcp.Message, error) {
		b, err := out.resume(ctx)
		if err != nil {
			return nil, err
		}
		out.retry = 0
		return out.readStream(ctx, b)
	})
	if err != nil {
		return nil, up.budgetFault(err)
	}
	return reply.WithID(id), nil
}

func errNotResumable(alias string) error {
	return fault.New(fault.OutcomeUnknown, "cannot resume the call to upstream %q on another node", alias).
		WithDetail(callcause.Detail, callcause.NodeLost).
		WithReason(fault.ReasonMayHaveRun).
		WithHint("the call may have been executed").WithDetail("upstream", alias)
}
