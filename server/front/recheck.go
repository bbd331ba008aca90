package front

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/sse"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// recheckPause is the minimum interval between scans of the open streams. It bounds the cost of
// frequent changes.
const recheckPause = 250 * time.Millisecond

var errRevoked = errors.New("the credentials were revoked")

// Recheck signals that credentials or firewall rules have changed, so that Run revalidates every
// open stream and connection. It does not block and is safe for concurrent use.
//
// A request in flight is not interrupted. Its credentials are revalidated if it becomes a stream.
func (f *Front) Recheck() {
	f.epoch.Add(1)
	f.wake()
}

func (f *Front) wake() {
	select {
	case f.recheck <- struct{}{}:
	default:
	}
}

// Run ends streams and connections whose credentials were revoked or whose address the firewall now
// denies. It returns when ctx is done.
func (f *Front) Run(ctx context.Context) error {
	for {
		select {
		case <-f.recheck:
		case <-ctx.Done():
			return nil
		}
		f.closeRevoked(ctx)
		select {
		case <-time.After(recheckPause):
		case <-ctx.Done():
			return nil
		}
	}
}

// closeRevoked revalidates all streams and connections. It checks each combination of token,
// endpoint and address once.
func (f *Front) closeRevoked(ctx context.Context) {
	found := make(map[[3]string]error)
	refused := func(a *admission, source *http.Request) error {
		key := [3]string{a.token, a.path, a.request.Remote}
		err, looked := found[key]
		if !looked && ctx.Err() == nil {
			_, err = f.recheckCaller(ctx, a, source)
			found[key] = err
		}
		if a.expired(time.Now()) && fault.Of(err) == fault.Unauthenticated {
			return nil // let admitted requests finish; revocation of an expired token cannot be checked
		}
		return err
	}
	for _, v := range f.streams.list() {
		switch err := refused(&v.admission, v.r); fault.Of(err) {
		case fault.Unauthenticated, fault.Forbidden:
			if v.request.Process != "" && wantsWebSocket(v.r) {
				v.detachLater(err)
			} else {
				v.abort(err)
			}
		case fault.Stale: // let admitted calls finish; listeners can move to another node
			if v.longLived {
				v.cancel(err)
			}
		}
	}
	for _, c := range f.connections.list() {
		switch err := refused(c.now.Load(), c.source); fault.Of(err) {
		case fault.Unauthenticated, fault.Forbidden:
			c.end(err)
		case fault.Stale:
			c.cancelStreams(err)
		}
	}
}

// forceCloseAfter is how long a handler has to end a stream that was cut.
const forceCloseAfter = 250 * time.Millisecond

// abort ends the stream of v. Only the reason is written afterward. A session's call continues
// after its context is canceled, so the connection is also closed after forceCloseAfter.
func (v *requestState) abort(why error) {
	if !v.revoked.CompareAndSwap(nil, fault.As(why)) {
		return
	}
	v.cancel(errRevoked)
	time.AfterFunc(forceCloseAfter, v.forceClose)
}

// Resumes implements exchange.ResumingStream.
func (v *requestState) Resumes(request mcp.ID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.resumed = request
}

// sendAbortError sends an error response on a stream that was cut. Without it, clients wait until
// they time out, even after the stream has ended.
func (v *requestState) sendAbortError() {
	if v.failed != nil {
		return
	}
	v.failed = errRevoked
	request := cmp.Or(v.rpc, v.resumed)
	if request == "" || !v.streamed {
		return
	}
	why := *v.revoked.Load()
	why.Message += "; this request was interrupted, and may have been executed"
	v.deadline(forceCloseAfter)
	if _, err := v.w.Write(sse.Append(nil, sse.Event{Data: mcp.Failed(request, mcp.FromFault(&why, v.request.ID)).Bytes()})); err == nil {
		_ = v.rc.Flush()
	}
}

// forceClose closes the connection of a handler that has not returned. For HTTP/2 it resets only
// the stream, because the connection may be shared.
func (v *requestState) forceClose() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ended { // another request may be using the connection
		return
	}
	v.sendAbortError()
	if v.r.ProtoMajor > 1 {
		_ = v.rc.SetWriteDeadline(time.Now().Add(-time.Second))
		return
	}
	if nc, ok := v.r.Context().Value(connectionKey{}).(net.Conn); ok {
		nc.Close()
	}
}
