package stdiobridge

import (
	"context"
	"errors"
	"net/http"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	maxRepairs = 3  // recovery attempts before a rejection is passed to the client
	maxResumes = 10 // consecutive resumptions of a stream without an event
)

// An era implements the parts of forwarding that differ between the legacy and modern eras.
type era interface {
	// header returns the HTTP headers for m, and the generation of the state that they were built
	// from.
	header(m *mcp.Message) (header http.Header, state int)
	// repair tries to fix the cause of a rejection, for a request that was built from generation
	// state and was not executed. It reports whether the request can be retried.
	repair(ctx context.Context, m *mcp.Message, refusal *mcpclient.Refusal, state int) (bool, error)
	// resumes reports whether an interrupted stream can be resumed.
	resumes() bool
}

// forward sends a client request and returns the response. It passes any earlier messages to each.
func (w *httpWire) forward(ctx context.Context, m *mcp.Message, e era, each func(*mcp.Message)) (*mcp.Message, error) {
	s := w.addresses.sending()
	s.once = !onlyReads(m.Method())
	for mends := 0; ; {
		header, state := e.header(m)
		resp, err := s.send(ctx, http.MethodPost, header, m.Bytes())
		if refusal := rejectionOf(err); refusal != nil && mends < maxRepairs {
			mends++
			mended, failed := e.repair(ctx, m, refusal, state)
			if failed != nil {
				return nil, failed
			}
			if mended {
				continue
			}
			return nil, err
		}
		var answer *mcp.Message
		if err == nil {
			answer, err = w.follow(ctx, e, m, resp, each)
		}
		switch {
		case !isOutcomeUnknown(err), fromProxy(err), w.isCanceled(m.ID()): // a canceled request gets no response
			return answer, err
		case !onlyReads(m.Method()):
			return nil, unknown(m.Method())
		case !s.pause(ctx):
			return nil, orEnded(ctx, fault.New(fault.Unavailable, "no node responded to %s within %v", m.Method(), retryTimeout))
		}
	}
}

// isOutcomeUnknown reports whether err means that a request may have been executed but its response
// did not arrive.
func isOutcomeUnknown(err error) bool {
	return errors.Is(err, errConnectionClosed) || rejectionOf(err) == nil && fault.Of(err) == fault.OutcomeUnknown
}

// follow reads the response to m, resuming the stream if possible.
func (w *httpWire) follow(ctx context.Context, e era, m *mcp.Message, resp *http.Response, each func(*mcp.Message)) (*mcp.Message, error) {
	r := &responseReader{wire: w, id: m.ID(), each: each}
	for empty := 0; ; empty++ {
		answer, err := r.read(ctx, resp)
		if !errors.Is(err, errConnectionClosed) || r.event == "" || !e.resumes() || empty == maxResumes || w.isCanceled(m.ID()) {
			return answer, err
		}
		if r.events > 0 {
			empty = 0
		}
		if wait.Sleep(ctx, max(r.retry, firstWait)) != nil {
			return nil, context.Cause(ctx)
		}
		if resp, err = w.resume(ctx, e, m, r.event); err != nil {
			w.log.Warn("cannot resume an interrupted stream", "method", m.Method(), "err", err)
			return nil, orEnded(ctx, errConnectionClosed)
		}
	}
}

// resume continues a stream after the given event, on any node.
func (w *httpWire) resume(ctx context.Context, e era, m *mcp.Message, event string) (*http.Response, error) {
	header, _ := e.header(m)
	header.Set(mcp.HeaderLastEventID, event)
	return w.addresses.sending().send(ctx, http.MethodGet, header, nil)
}
