package front

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/sse"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// recheckPause is how long Run rests between two looks at the open streams: what
// changes often costs no more than this often.
const recheckPause = 250 * time.Millisecond

var errRevoked = errors.New("the credentials were revoked")

// Recheck says that credentials which were good may be so no more, or the firewall keeps others out:
// Run looks again at every open stream and connection. It does not block, and any goroutine may call it.
//
// A request in flight is not cut; should it become a stream, its credentials are
// looked at then.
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

// Run ends the streams and connections whose credentials were revoked, or that the firewall admits no more, until ctx
// ends.
func (f *Front) Run(ctx context.Context) error {
	for {
		select {
		case <-f.recheck:
		case <-ctx.Done():
			return nil
		}
		f.cutRevoked(ctx)
		select {
		case <-time.After(recheckPause):
		case <-ctx.Done():
			return nil
		}
	}
}

// cutRevoked looks at each token once for each endpoint and address, however much it has opened.
func (f *Front) cutRevoked(ctx context.Context) {
	found := make(map[[3]string]error)
	refused := func(a *admission, source *http.Request) error {
		key := [3]string{a.token, a.path, a.request.Remote}
		err, looked := found[key]
		if !looked && ctx.Err() == nil {
			_, err = f.standing(ctx, a, source)
			found[key] = err
		}
		if a.expired(time.Now()) && fault.Of(err) == fault.Unauthenticated {
			return nil // what was admitted in time is finished: nobody can tell any more whether it was revoked
		}
		return err
	}
	for _, v := range f.streams.list() {
		switch err := refused(&v.admission, v.r); fault.Of(err) {
		case fault.Unauthenticated, fault.Forbidden:
			v.cut(err)
		case fault.Stale: // a call that was admitted in time is finished; who only listens can do so at another node
			if v.lasting {
				v.cancel(err)
			}
		}
	}
	for _, c := range f.connections.list() {
		switch err := refused(c.now.Load(), c.source); fault.Of(err) {
		case fault.Unauthenticated, fault.Forbidden:
			c.end(err)
		case fault.Stale:
			c.leave(err)
		}
	}
}

// hangUpAfter is how long a handler may take to end a stream that was cut.
const hangUpAfter = 250 * time.Millisecond

// cut ends the stream of v: nothing more is written on it but why. The call of a session goes
// on although its context has ended, so its handler loses the connection.
func (v *visit) cut(why error) {
	if !v.revoked.CompareAndSwap(nil, fault.As(why)) {
		return
	}
	v.cancel(errRevoked)
	time.AfterFunc(hangUpAfter, v.hangUp)
}

// farewell tells the client of a stream that was cut why its request gets no other answer:
// clients wait for one until they give up, also when the stream has ended.
func (v *visit) farewell() {
	if v.failed != nil {
		return
	}
	v.failed = errRevoked
	if v.rpc == "" || !v.streamed {
		return
	}
	why := *v.revoked.Load()
	why.Message += "; this request was cut off, and may have been carried out"
	v.deadline(hangUpAfter)
	if _, err := v.w.Write(sse.Append(nil, sse.Event{Data: mcp.Failed(v.rpc, mcp.FromFault(&why, v.request.ID)).Bytes()})); err == nil {
		_ = v.rc.Flush()
	}
}

// hangUp ends the connection under a handler that has not returned; of one with HTTP/2,
// which others may use, only the stream.
func (v *visit) hangUp() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ended { // the connection may be another request's
		return
	}
	v.farewell()
	if v.r.ProtoMajor > 1 {
		_ = v.rc.SetWriteDeadline(time.Now().Add(-time.Second))
		return
	}
	if nc, ok := v.r.Context().Value(connectionKey{}).(net.Conn); ok {
		nc.Close()
	}
}
