package upstream

import (
	"cmp"
	"context"
	"time"

	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// A call can wait for seconds between its checks and its send: for a pool slot, a process, a session, a
// token, a connection or another node. The rules can change meanwhile.

// A Rechecker checks a request again just before it is sent.
type Rechecker interface {
	// Recheck returns an error if the request must not be sent. It can be called concurrently with the
	// Sink of the call.
	Recheck(context.Context) error
	// BeforeWrite is called before every write outside the fast path, however short the wait was. An error
	// prevents the write.
	BeforeWrite() error
}

// recheckAfter is the wait from which a request is checked again.
const recheckAfter = 100 * time.Millisecond

// recheck returns an error if the request must not be written, or forwarded to another node.
func (c *Caller) recheck(ctx context.Context) error {
	err := c.recheckRules(ctx)
	if err == nil && c.Rechecker != nil {
		err = c.Rechecker.BeforeWrite()
	}
	return cmp.Or(err, context.Cause(ctx))
}

// recheckRules calls the Rechecker of c if the request has waited.
func (c *Caller) recheckRules(ctx context.Context) error {
	if c.Rechecker == nil || time.Since(c.Checked) < recheckAfter {
		return nil
	}
	began := time.Now()
	err := c.Rechecker.Recheck(ctx)
	if err == nil {
		c.Checked = began
	}
	return err
}

// A callerGate is a Caller as an httpclient.Gate.
type callerGate Caller

func (g *callerGate) Pass(ctx context.Context) error { return (*Caller)(g).recheck(ctx) }

// pass returns a *httpclient.StoppedError if gate, which can be nil, stops a request.
func pass(ctx context.Context, gate httpclient.Gate) error {
	if gate == nil {
		return nil
	}
	if err := gate.Pass(ctx); err != nil {
		return &httpclient.StoppedError{Err: err}
	}
	return nil
}
