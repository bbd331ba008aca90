package frontend

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// recheckPause is the minimum interval between scans of the open streams. It bounds the cost of
// frequent changes.
const recheckPause = 250 * time.Millisecond

// recheckRetry is the delay before a scan is repeated because it could not check some credentials.
const recheckRetry = 2 * time.Second

// blockedInterval is how often a long scan is interrupted to end the streams of blocked callers.
const blockedInterval = 100 * time.Millisecond

var errRevoked = errors.New("the credentials were revoked")

// Recheck signals that credentials or firewall rules have changed, so that Run revalidates every
// open stream and connection. It does not block and is safe for concurrent use.
//
// A request in flight is not interrupted. Its credentials are revalidated if it becomes a stream.
func (f *Frontend) Recheck() {
	f.epoch.Add(1)
	f.wake()
}

func (f *Frontend) wake() {
	wait.Wake(f.recheck)
}

// wakeIfChanged schedules a scan for a newly registered stream if a scan since its admission could have missed it.
func (f *Frontend) wakeIfChanged(admitted uint64) {
	if admitted != f.epoch.Load() {
		f.wake()
	}
}

// Run ends streams and connections whose credentials were revoked or whose address the firewall now
// denies. It returns when ctx is done.
func (f *Frontend) Run(ctx context.Context) error {
	var retry <-chan time.Time
	for {
		select {
		case <-f.recheck:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
		if retry = nil; !f.closeRevoked(ctx) {
			retry = time.After(recheckRetry)
		}
		if wait.Sleep(ctx, recheckPause) != nil {
			return nil
		}
	}
}

// closeRevoked revalidates all streams and connections, and reports whether every check had a verdict.
//
// After a change that empties the token cache, such as a new group, a scan verifies every token again and
// can take seconds. A blocked or deactivated caller must not wait for that.
func (f *Frontend) closeRevoked(ctx context.Context) (complete bool) {
	selected := make(map[*admission]bool) // a stream that ends slowly must not delay the scan again
	isNewlyBlocked := func(a *admission) bool {
		if selected[a] || !f.guard.Blocked(&a.request.Caller) {
			return false
		}
		selected[a] = true
		return true
	}
	last := time.Now()
	return f.revalidate(ctx, func(*admission) bool {
		if time.Since(last) >= blockedInterval {
			f.revalidate(ctx, isNewlyBlocked)
			last = time.Now()
		}
		return true
	})
}

// revalidate is like closeRevoked for the selected streams and connections. It checks each combination of
// token, endpoint and address once.
//
// A subscription is authorized with the roles, groups and addresses that its caller had at the start. It
// ends when those change, and the client subscribes again.
func (f *Frontend) revalidate(ctx context.Context, selects func(*admission) bool) (complete bool) {
	type verdict struct {
		key exchange.CallerKey
		err error
	}
	found, complete := make(map[[3]string]verdict), true
	check := func(a *admission, source *http.Request) (exchange.CallerKey, error) {
		key := [3]string{a.token, a.path, a.request.Remote}
		v, looked := found[key]
		if err := ctx.Err(); err != nil {
			return v.key, err
		}
		if !looked {
			caller, err := f.recheckCaller(ctx, a, source)
			v = verdict{caller.Key(), err}
			found[key] = v
		}
		if a.expired(time.Now()) && fault.Of(v.err) == fault.Unauthenticated {
			return a.request.Caller.Key(), nil // let admitted requests finish; revocation of an expired token cannot be checked
		}
		return v.key, v.err
	}
	for _, v := range f.streams.list() {
		if !selects(&v.admission) {
			continue
		}
		key, err := check(&v.admission, v.r)
		attachesProcess := v.request.Process != "" && wantsWebSocket(v.r)
		switch fault.Of(err) {
		case fault.Unauthenticated, fault.Forbidden:
			if attachesProcess {
				v.detachLater(err)
			} else {
				v.abort(err)
			}
		case fault.Stale: // let admitted calls finish; listeners can move to another node
			if v.longLived {
				v.cancel(err)
			}
		default:
			if err != nil {
				complete = false
			} else if v.longLived && !attachesProcess && key != v.request.Caller.Key() {
				v.cancel(exchange.ErrPermissionsChanged)
			}
		}
	}
	for _, c := range f.connections.list() {
		if !selects(c.now.Load()) {
			continue
		}
		switch key, err := check(c.now.Load(), c.source); fault.Of(err) {
		case fault.Unauthenticated, fault.Forbidden:
			c.end(err)
		case fault.Stale:
			c.cancelStreams(err)
		default:
			if err != nil {
				complete = false
			} else {
				c.cancelOutdated(key)
			}
		}
	}
	return complete
}

// cancelOutdated ends the subscriptions of c whose caller differs from the current caller. The session's stream
// restarts, and the connection stays open.
func (c *connection) cancelOutdated(current exchange.CallerKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.calls {
		if k.longLived && k.request.Caller.Key() != current {
			k.cancel(exchange.ErrPermissionsChanged)
		}
	}
	if c.cancelListen != nil && c.listener != current {
		c.cancelListen(exchange.ErrPermissionsChanged)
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
	v.f.auditError(&v.request, v.r.Method, v.request.Alias, nil, why)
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
	if v.usage.Withdraw() {
		why.Message += "; this request was not executed"
	} else {
		why.Message += "; this request was interrupted, and may have been executed"
	}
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
