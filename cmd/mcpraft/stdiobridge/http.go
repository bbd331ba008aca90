package stdiobridge

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

const (
	maxRequests       = 1024             // concurrent client requests; more are rejected
	maxPosts          = 1024             // waiting notifications, and likewise cancellations and replies; more block the input
	maxMessageBytes   = 16 << 20         // bytes per message from the gateway
	retryTimeout      = 20 * time.Second // retry timeout for sending a request or resuming a stream
	firstWait         = 100 * time.Millisecond
	longestWait       = 2 * time.Second
	arrival           = 20 * time.Millisecond // assumed delivery time of a written request; the next message waits this long
	streamIdleTimeout = 45 * time.Second      // idle timeout of a stream, which has keep-alives every 15 s
	endTimeout        = 2 * time.Second       // timeout for ending the session
)

// HTTP is the Streamable HTTP transport, with failover between nodes.
type HTTP struct {
	// Find returns the endpoint's URLs in the order to try them. It is called before the first
	// request, and again when none of them is reachable. If it is nil, only Options.Endpoint is
	// used.
	Find   func(ctx context.Context) ([]string, error)
	Logger *slog.Logger // nil means discard

	// CurrentToken, if not nil, replaces the token in Options.Header. It is called for each request.
	CurrentToken func() string

	// Process, if not empty, names the server process that this client has attached to the node.
	Process string
}

// Open returns a Pipe without sending anything. If no node is reachable, each request fails
// individually.
func (t HTTP) Open(ctx context.Context, o pipe.Options) (*pipe.Pipe, error) {
	return pipe.Start(t.newWire(ctx, o), o), nil
}

func (t HTTP) newWire(ctx context.Context, o pipe.Options) *httpWire {
	if t.Logger == nil {
		t.Logger = slog.New(slog.DiscardHandler)
	}
	if t.Find == nil {
		t.Find = func(context.Context) ([]string, error) { return []string{o.Endpoint}, nil }
	}
	none := make(chan struct{})
	close(none)
	w := &httpWire{log: t.Logger, arrived: make(chan *mcp.Message), newest: none, newestReply: none, requests: make(map[mcp.ID]*request)}
	w.ctx, w.stop = context.WithCancel(context.WithoutCancel(ctx))
	w.notifications, w.urgent = semaphore.NewWeighted(maxPosts), semaphore.NewWeighted(maxPosts)
	w.legacy.wire, w.legacy.opens, w.modern.wire = w, make(chan struct{}, 1), w
	w.addresses.find, w.addresses.roots, w.addresses.currentToken = t.Find, o.TLS, t.CurrentToken
	w.addresses.process = t.Process
	if o.Dial != nil {
		w.addresses.dial = func(ctx context.Context, addr string) (net.Conn, error) { return o.Dial(ctx, "tcp", addr) }
	}
	w.addresses.token = strings.TrimPrefix(o.Header.Get("Authorization"), "Bearer ")
	return w
}

// An httpWire is the pipe.Wire for Streamable HTTP. It turns one client's messages into HTTP
// requests.
type httpWire struct {
	log     *slog.Logger
	ctx     context.Context // canceled by Close
	stop    context.CancelFunc
	arrived chan *mcp.Message // messages for the client

	addresses addressCache
	legacy    legacy
	modern    modern

	writing     sync.Mutex      // held by Write, which is the only place that starts goroutines
	newest      <-chan struct{} // closed when the latest request or notification has reached the cluster; guarded by writing
	newestReply <-chan struct{} // likewise for replies and their progress

	notifications, urgent *semaphore.Weighted // see maxPosts

	mu       sync.Mutex
	requests map[mcp.ID]*request // client requests in flight
	group    sync.WaitGroup      // goroutines that forward them
}

func (w *httpWire) Read() ([][]byte, error) {
	select {
	case m := <-w.arrived:
		return [][]byte{m.Bytes()}, nil
	case <-w.ctx.Done():
		return nil, pipe.ErrClosed
	}
}

// deliver sends a message to the client, blocking until it is read.
func (w *httpWire) deliver(m *mcp.Message) {
	select {
	case w.arrived <- m:
	case <-w.ctx.Done():
	}
}

func (w *httpWire) Write(lines []byte) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	return pipe.EachLine(lines, func(line []byte) error {
		m, err := mcp.Parse(bytes.Clone(line), mcp.FromUpstream.Relayed())
		if err == nil && w.ctx.Err() == nil {
			w.dispatch(w.ctx, m)
		}
		return err
	})
}

// Close waits for the messages that expect no response until ctx is done. It then ends the session and
// closes the connections.
func (w *httpWire) Close(ctx context.Context, _ error) {
	_, _ = w.urgent.Acquire(ctx, maxPosts), w.notifications.Acquire(ctx, maxPosts)
	w.stop()
	w.writing.Lock()
	defer w.writing.Unlock()
	w.group.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	w.legacy.end(ctx)
	w.addresses.close()
}

// dispatch sends a client message in a new goroutine. Requests and notifications reach the cluster in
// order. Cancellations and replies do not wait for them.
func (w *httpWire) dispatch(ctx context.Context, m *mcp.Message) {
	switch {
	case m.Kind() == mcp.KindRequest:
		w.startRequest(ctx, m)
	case m.Method() == mcp.Cancelled && w.cancel(m):
	case m.Kind() != mcp.KindNotification, m.Method() == mcp.Progress:
		w.newestReply = w.startPost(m, w.urgent, w.newestReply)
	default:
		w.newest = w.startPost(m, w.notifications, w.newest)
	}
}

// startPost sends a message that expects no response, once after is closed. It returns a channel that is
// closed afterward.
func (w *httpWire) startPost(m *mcp.Message, slots *semaphore.Weighted, after <-chan struct{}) <-chan struct{} {
	done := make(chan struct{})
	if slots.Acquire(w.ctx, 1) == nil {
		w.group.Go(func() {
			defer slots.Release(1)
			defer close(done)
			if await(w.ctx, after) {
				w.legacy.post(w.ctx, m)
			}
		})
	}
	return done
}

// await waits for a channel to be closed. It returns false if ctx is done first.
func await(ctx context.Context, closed <-chan struct{}) bool {
	select {
	case <-closed:
		return true
	case <-ctx.Done():
		return false
	}
}

// A request is a client request in flight.
type request struct {
	modern  bool
	cancel  context.CancelFunc
	arrived chan struct{} // closed when it has reached the cluster, or has ended

	cancelled atomic.Bool // by the client
	connected atomic.Bool // an attempt may have reached a node
	written   atomic.Bool // the latest attempt is complete
}

// startRequest forwards a request in a new goroutine, which delivers the response.
func (w *httpWire) startRequest(run context.Context, m *mcp.Message) {
	ctx, cancel := context.WithCancel(run)
	r := &request{modern: m.IsModern(), cancel: cancel, arrived: make(chan struct{})}
	if err := w.enter(m.ID(), r); err != nil {
		cancel()
		w.deliver(mcp.ForModel(m, mcp.Failed(m.ID(), mcp.FromFault(err, ""))))
		return
	}
	before := w.newest
	w.newest = r.arrived
	w.group.Go(func() {
		defer cancel()
		arrived := sync.OnceFunc(func() { close(r.arrived) })
		carry := w.legacy.forward
		if r.modern {
			carry = w.modern.forward
		}
		await(ctx, before)
		answer, err := carry(r.traced(ctx, m, arrived), m)
		await(run, before) // preserves the order if the request was canceled while waiting
		arrived()
		if w.removeRequest(m.ID(), r) {
			return
		}
		if err != nil {
			answer = mcp.ForModel(m, mcp.Failed(m.ID(), wireError(err)))
		}
		w.deliver(answer)
	})
}

// traced returns a context for sending m that calls arrived once m has reached the cluster, and that
// stops every attempt after a cancellation.
// For initialize it returns ctx unchanged, because later messages must wait for the response.
func (r *request) traced(ctx context.Context, m *mcp.Message, arrived func()) context.Context {
	if m.Method() == mcp.Initialize {
		return ctx
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) {
			if r.written.Store(false); r.cancelled.Load() {
				r.cancel()
			}
		},
		GotConn: func(info httptrace.GotConnInfo) {
			if r.connected.Store(true); r.cancelled.Load() {
				_ = info.Conn.Close() // net/http can write a request whose context has ended
			}
		},
		WroteRequest: func(httptrace.WroteRequestInfo) {
			r.written.Store(true)
			time.AfterFunc(arrival, arrived)
		},
	})
}

func (w *httpWire) enter(id mcp.ID, r *request) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.requests) >= maxRequests {
		return fault.New(fault.Overloaded, "%d requests are already in flight", maxRequests)
	}
	if _, exists := w.requests[id]; exists {
		return &mcp.Error{Code: mcp.CodeInvalidRequest, Message: "a request with this ID is already in flight"}
	}
	w.requests[id] = r
	return nil
}

// removeRequest removes a request and reports whether the client canceled it.
func (w *httpWire) removeRequest(id mcp.ID, r *request) (cancelled bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.requests, id)
	return r.cancelled.Load()
}

// cancel applies the cancellation m, and reports whether its request is in flight. A modern request is
// canceled by closing its connection. A legacy request that may have reached a node needs m to be forwarded.
func (w *httpWire) cancel(m *mcp.Message) (found bool) {
	id, _ := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
	w.mu.Lock()
	r := w.requests[id]
	w.mu.Unlock()
	if r == nil || r.cancelled.Swap(true) {
		return r != nil
	}
	if r.modern || !r.written.Load() { // otherwise its stream can still withdraw a form
		r.cancel()
	}
	if !r.modern && r.connected.Load() {
		w.startPost(m, w.urgent, r.arrived)
	}
	return true
}

// isCanceled reports whether the client has canceled a request in flight.
func (w *httpWire) isCanceled(id mcp.ID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.requests[id]
	return r != nil && r.cancelled.Load()
}

// wireError converts err to a JSON-RPC error for the client. An error from the gateway is passed on
// unchanged.
func wireError(err error) *mcp.Error {
	if r := rejectionOf(err); r != nil && r.Answer != nil {
		e := *r.Answer
		e.FailsCall = r.Status == http.StatusServiceUnavailable || r.Status == http.StatusTooManyRequests // no other node took it
		return &e
	}
	return mcp.FromRejection(err, "")
}
