// Package frame multiplexes calls over one network connection. Calls can flow in both directions,
// many can be in flight, and responses can arrive out of order. The links between nodes and the
// admin API's /v1/stream are built on it.
//
// Either end can make and serve calls:
//
//	conn := frame.NewConn(nc, frame.Options{Handler: h})
//	go conn.Run(ctx) // the owner must wait for Run to return
//	status, answer, err := conn.Call(ctx, op, body)
//
// The user of the package defines the meaning of operations, statuses and bodies. The package does
// not dial, reconnect, retry or negotiate. The code that opens the connection must agree on a
// version first, through ALPN or HTTP Upgrade. See docs/format/frame.md for the wire format.
//
// # Outcomes
//
// If a call fails without a response, its outcome is unknown unless the error is [ErrNotRun].
// ErrNotRun means that no handler saw the call, so it can be retried on any connection.
//
// # Limits
//
// All queues are bounded. Outgoing frames wait in one buffer of at most Options.MaxBuffered bytes,
// and a sender blocks until there is space or its context is done. Incoming calls beyond
// Options.MaxInFlight, or beyond MaxBuffered bytes of bodies, are rejected instead of queued. A
// body larger than Options.MaxBody ends the connection. A peer that stops reading blocks local
// senders, then local handlers, and is disconnected after Options.WriteTimeout. A peer that stops
// sending is disconnected after Options.IdleTimeout.
//
// # Performance
//
// One goroutine reads and one writes. All frames queued during a write are batched into the next
// write, so a busy connection makes far fewer than one system call per frame. Each caller waits on
// a channel, without an extra goroutine. Handlers run in a worker pool that grows on demand. See
// BenchmarkCall.
package frame
