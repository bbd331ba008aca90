// Package processrelay attaches a stdio server that a client runs to a node. Call [Run] with the standard
// streams of the process. docs/format/client-process.md describes the connection.
//
// The process outlives its connections and does not notice their end: it is initialized once, and each of its
// requests gets a response. The relay never repeats a request of the node.
package processrelay

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// Delays between attempts to connect. The relay tries for as long as the process runs.
const (
	firstDelay   = 20 * time.Millisecond
	longestDelay = time.Second
)

// HeaderCommand has the command line of the process, for display, escaped like a query parameter.
const HeaderCommand = "Mcpraft-Process-Command"

// NewID returns a new ID for a process.
func NewID() string { return "1." + rand.Text() }

// Config configures [Run].
type Config struct {
	Stdin  io.Writer     // of the process; Run does not close it
	Stdout io.ReadCloser // of the process; Run closes it

	// Connect opens a connection to the node, with the Deliver and Limits of o.
	Connect func(ctx context.Context, o pipe.Options) (*pipe.Pipe, error)

	Noise  io.Writer // receives the output of the process that is not a message
	Logger *slog.Logger
}

// A relay passes messages between one process and successive connections.
type relay struct {
	Config
	ctx     context.Context
	process *pipe.Pipe
	opened  chan struct{} // closed when process is set

	mu        sync.Mutex // never held while blocking
	current   *connection
	connected chan struct{} // closed while current is set

	initializeID mcp.ID       // of the initialize request that the process has not answered yet
	initialized  *mcp.Message // its response, once it has succeeded
	confirmed    bool         // the process has received notifications/initialized
}

// A connection is one connection to the node. relay.mu guards its fields.
type connection struct {
	*pipe.Pipe
	ended        chan struct{}
	calls        map[mcp.ID]bool         // requests of the node that await the process; limited by the node
	requests     map[mcp.ID]*mcp.Message // requests of the process that await the node; limited by the node
	initializing []mcp.ID                // requests of the node that wait for the response to initializeID
}

// Run relays messages until the process closes its output or ctx ends. While there is no connection, it reads
// at most one notification or request of the process.
func Run(ctx context.Context, c Config) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &relay{Config: c, ctx: ctx, opened: make(chan struct{}), connected: make(chan struct{})}
	streams := pipe.Stdio{In: c.Stdout, Out: lenientWriter{c.Stdin}, SkipLong: true}
	r.process, _ = streams.Open(ctx, pipe.Options{Deliver: r.fromProcess}) // cannot fail
	close(r.opened)
	var connecting sync.WaitGroup
	connecting.Go(r.stayConnected)
	_ = wait.For(ctx, r.process.Done())
	cancel()
	connecting.Wait()
	_ = r.process.Close(nil)
}

// A lenientWriter ignores errors, so that the output of a process is still read after its input has closed.
type lenientWriter struct{ w io.Writer }

func (l lenientWriter) Write(b []byte) (int, error) {
	_, _ = l.w.Write(b)
	return len(b), nil
}

// stayConnected connects again whenever the connection ends. It logs each distinct failure once.
func (r *relay) stayConnected() {
	var logged string
	var unanswered []*mcp.Message
	backoff := wait.Backoff{Min: firstDelay, Max: longestDelay}
	for {
		c := &connection{ended: make(chan struct{}), calls: make(map[mcp.ID]bool), requests: make(map[mcp.ID]*mcp.Message)}
		ready := make(chan struct{})
		var err error
		c.Pipe, err = r.Connect(r.ctx, pipe.Options{
			MaxMessage: mcp.Inbound.Relayed().Bytes,
			Deliver:    func(block [][]byte) { <-ready; r.fromNode(c, block) },
		})
		if close(ready); err == nil {
			began := time.Now()
			if unanswered, logged = r.serve(c, unanswered), ""; time.Since(began) > longestDelay {
				backoff.Reset()
			}
		} else if r.ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			r.Logger.Warn("cannot attach the server to the node; retrying", "error", logged)
		}
		if backoff.Sleep(r.ctx) != nil {
			return
		}
	}
}

var errNodeLost = &mcp.Error{Code: mcp.CodeInternal, Message: "the connection to the gateway ended before the client responded"}

// serve uses c until it ends. It first repeats the given requests of the process, and returns the requests to
// repeat on the next connection. Only roots/list is repeated, because a server may never ask again. Any other
// request can belong to a call whose client has been told that the outcome is unknown.
func (r *relay) serve(c *connection, repeat []*mcp.Message) (unanswered []*mcp.Message) {
	r.mu.Lock()
	for _, m := range repeat {
		c.requests[m.ID()] = m
	}
	r.current = c
	close(r.connected)
	r.mu.Unlock()
	if len(repeat) > 0 {
		_ = c.Send(r.ctx, repeat...) // on error, they remain unanswered
	}
	select {
	case <-c.Done():
	case <-r.ctx.Done():
	}
	r.mu.Lock()
	r.current, r.connected = nil, make(chan struct{})
	r.mu.Unlock()
	_ = c.Close(nil) // writes the last messages of the process
	close(c.ended)
	for id, m := range c.requests {
		if m.Method() == mcp.RootsList {
			unanswered = append(unanswered, m)
		} else {
			_ = r.process.Send(r.ctx, mcp.Failed(id, errNodeLost))
		}
	}
	return unanswered
}

// fromNode handles the messages of the node.
func (r *relay) fromNode(c *connection, block [][]byte) {
	for _, line := range block {
		m, err := mcp.Parse(bytes.Clone(line), mcp.Inbound.Relayed())
		if err != nil {
			continue // a node sends only valid messages
		}
		switch response, forward := r.admit(c, m); {
		case response != nil:
			_ = c.Send(r.ctx, response) // serve notices when either pipe ends
		case forward:
			_ = r.process.Send(r.ctx, m)
		}
	}
}

// admit records a message of the node. It returns the response if the relay has it, and reports whether the
// process must receive m.
func (r *relay) admit(c *connection, m *mcp.Message) (response *mcp.Message, forward bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch id := m.ID(); {
	case m.Method() == mcp.Initialize && r.initialized != nil:
		return r.initialized.WithID(id), false
	case m.Method() == mcp.Initialize:
		if c.initializing = append(c.initializing, id); r.initializeID != "" {
			return nil, false
		}
		r.initializeID = id
	case m.Method() == mcp.Initialized:
		forward, r.confirmed = !r.confirmed, true
		return nil, forward
	case m.Method() == mcp.Cancelled:
		delete(c.calls, canceledID(m).Number())
	case m.Kind() == mcp.KindRequest:
		c.calls[id.Number()] = true
	case m.Method() == "":
		delete(c.requests, id)
	}
	return nil, true
}

func canceledID(m *mcp.Message) mcp.ID {
	id, _ := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
	return id
}

// fromProcess handles the lines of the process.
func (r *relay) fromProcess(block [][]byte) {
	<-r.opened
	for _, line := range block {
		if len(line) > mcp.FromUpstream.Bytes { // the node ends the connection, and explains why to the waiting calls
			if c := r.await(); c != nil {
				_ = c.Write(r.ctx, append(slices.Clip(line), '\n'))
			}
			continue
		}
		list, _, err := mcp.ParseAny(bytes.Clone(line), mcp.FromUpstream)
		if err != nil {
			_, _ = r.Noise.Write(append(slices.Clip(line), '\n'))
		}
		for _, m := range list {
			if m.Method() == "" {
				r.respond(m)
			} else {
				r.send(m)
			}
		}
	}
}

// respond passes a response to the requests that wait for it. It drops a response to an earlier connection.
func (r *relay) respond(m *mcp.Message) {
	var responses []*mcp.Message
	r.mu.Lock()
	c, id := r.current, m.ID().Number()
	switch {
	case r.initializeID != "" && id == r.initializeID.Number():
		if r.initializeID = ""; m.Err() == nil {
			r.initialized = m
		}
		if c != nil {
			for _, id := range c.initializing {
				responses = append(responses, m.WithID(id))
			}
			c.initializing = nil
		}
	case c != nil && (c.calls[id] || m.ID() == ""): // an error can lack the ID
		delete(c.calls, id)
		responses = append(responses, m)
	}
	r.mu.Unlock()
	if len(responses) > 0 {
		_ = c.Send(r.ctx, responses...)
	}
}

// send passes a notification or a request of the process to the node, once there is a connection.
func (r *relay) send(m *mcp.Message) {
	for c := r.await(); c != nil; c = r.await() {
		r.mu.Lock()
		current := r.current == c
		if current && m.Kind() == mcp.KindRequest {
			c.requests[m.ID()] = m
		} else if current && m.Method() == mcp.Cancelled {
			delete(c.requests, canceledID(m))
		}
		r.mu.Unlock()
		if current && (c.Send(r.ctx, m) == nil || m.Kind() == mcp.KindRequest) { // serve handles an unsent request
			return
		}
		select {
		case <-c.ended:
		case <-r.ctx.Done():
		}
	}
}

// await returns the current connection, and waits if there is none. It returns nil if the relay ends.
func (r *relay) await() *connection {
	for r.ctx.Err() == nil {
		r.mu.Lock()
		c, connected := r.current, r.connected
		r.mu.Unlock()
		if c != nil {
			return c
		}
		select {
		case <-connected:
		case <-r.ctx.Done():
		}
	}
	return nil
}
