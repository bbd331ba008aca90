package upstream

import (
	"context"
	"time"
)

// A call can wait for seconds between its checks and its send: for a pool slot, a process, a session, a
// connection or another node. The rules can change meanwhile.

// A Rechecker checks a request again just before it is sent.
type Rechecker interface {
	// Recheck returns an error if the request must not be sent. It can be called concurrently with the
	// Sink of the call.
	Recheck(context.Context) error
}

// recheckAfter is the wait from which a request is checked again.
const recheckAfter = 100 * time.Millisecond

// recheck calls the Rechecker of c if the request has waited.
func (c *Caller) recheck(ctx context.Context) error {
	if c.Rechecker == nil || time.Since(c.Checked) < recheckAfter {
		return nil
	}
	return c.Rechecker.Recheck(ctx)
}

// A callerGate is a Caller as an httpclient.Gate.
type callerGate Caller

func (g *callerGate) Pass(ctx context.Context) error { return (*Caller)(g).recheck(ctx) }
