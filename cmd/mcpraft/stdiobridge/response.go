package stdiobridge

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// errConnectionClosed means that the connection closed before the response arrived.
var errConnectionClosed = errors.New("the connection closed before the response arrived")

// A responseReader receives one request's response. The response is either JSON or the
// last message of an event stream, which can span several connections.
type responseReader struct {
	wire   *httpWire
	id     mcp.ID             // request ID; "" for a stream that belongs to no request
	each   func(*mcp.Message) // called for each message before the response
	event  string             // last event ID; "" if none
	events int                // events seen on the current connection
	retry  time.Duration      // reconnect delay requested by the stream; 0 if none
}

// read returns the response message in resp, or errConnectionClosed if the connection closed
// without it.
func (r *responseReader) read(ctx context.Context, resp *http.Response) (*mcp.Message, error) {
	defer resp.Body.Close()
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		return r.stream(ctx, resp.Body)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxMessageBytes+1))
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil || len(text) == 0: // a canceled request gets no response
		return nil, errConnectionClosed
	}
	m, err := mcp.Parse(text, mcp.FromUpstream)
	if err != nil {
		return nil, fault.New(fault.Integrity, "the gateway's response is not a JSON-RPC message: %v", err)
	}
	return m, nil
}

// stream reads an event stream from one connection. It closes a connection that stays silent for
// too long, which means that the node has hung or the network is down.
func (r *responseReader) stream(ctx context.Context, body io.ReadCloser) (*mcp.Message, error) {
	quiet := time.AfterFunc(streamIdleTimeout, func() { body.Close() })
	defer quiet.Stop()
	events := sse.NewReader(body, maxMessageBytes)
	r.events = 0
	for {
		e, err := events.Next()
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case errors.Is(err, sse.ErrTooLarge):
			return nil, fault.New(fault.TooLarge, "a message has more than %d bytes", maxMessageBytes)
		case err != nil:
			return nil, errConnectionClosed
		}
		quiet.Reset(streamIdleTimeout)
		r.events++
		if e.HasID {
			r.event = e.ID
		}
		if e.Retry > 0 {
			r.retry = min(e.Retry, longestWait)
		}
		if len(e.Data) == 0 {
			continue
		}
		m, err := mcp.Parse(e.Data, mcp.FromUpstream)
		if err != nil {
			r.wire.log.Warn("skipped an event that is not a JSON-RPC message", "err", err)
			continue
		}
		if m.Method() == "" && r.id != "" && m.ID() == r.id {
			return m, nil
		}
		r.each(m)
	}
}
