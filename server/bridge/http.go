package bridge

import (
	"bytes"
	"context"
	"log/slog"
	"net/http/httptrace"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/pipe"
)

const (
	maxRequests = 1024             // of the client at once; more are refused
	maxAnswer   = 16 << 20         // bytes of one message of the gateway
	patience    = 20 * time.Second // for a node that takes a request, or goes on with a stream
	firstWait   = 100 * time.Millisecond
	longestWait = 2 * time.Second
	arrival     = 20 * time.Millisecond // from the writing of a request until the cluster has it; the next message waits that long
	silence     = 45 * time.Second      // on a stream, which says something every 15 s
	endTimeout  = 2 * time.Second       // for the end of the session
)

// HTTP is the transport of Streamable HTTP, at whichever node answers.
type HTTP struct {
	// Find gives the URLs of the endpoint, in the order in which they are tried. It is called before the first
	// request, and again when none of them answers. Nil: there is only the endpoint of the options.
	Find   func(ctx context.Context) ([]string, error)
	Logger *slog.Logger // nil means discard
}

// Open sends nothing: that no node answers, each request learns for itself.
func (t HTTP) Open(ctx context.Context, o pipe.Options) (*pipe.Pipe, error) {
	return pipe.Start(t.newWire(ctx, o), o), nil
}

func (t HTTP) newWire(ctx context.Context, o pipe.Options) *wire {
	if t.Logger == nil {
		t.Logger = slog.New(slog.DiscardHandler)
	}
	if t.Find == nil {
		t.Find = func(context.Context) ([]string, error) { return []string{o.Endpoint}, nil }
	}
	none := make(chan struct{})
	close(none)
	w := &wire{log: t.Logger, arrived: make(chan *mcp.Message), newest: none, requests: make(map[mcp.ID]*request)}
	w.ctx, w.stop = context.WithCancel(context.WithoutCancel(ctx))
	w.legacy.wire, w.modern.wire = w, w
	w.places.find, w.places.roots = t.Find, o.TLS
	w.places.token = strings.TrimPrefix(o.Header.Get("Authorization"), "Bearer ")
	return w
}

// A wire is the pipe.Wire of Streamable HTTP: it makes requests of HTTP of the messages of one client.
type wire struct {
	log     *slog.Logger
	ctx     context.Context // ends by Close
	stop    context.CancelFunc
	arrived chan *mcp.Message // for the client

	places places
	legacy legacy
	modern modern

	writing sync.Mutex      // held by Write, which alone begins goroutines
	newest  <-chan struct{} // closed when the newest request has arrived; guarded by writing

	mu       sync.Mutex
	requests map[mcp.ID]*request // of the client, in flight
	group    sync.WaitGroup      // of goroutines that carry them
}

func (w *wire) Read() ([][]byte, error) {
	select {
	case m := <-w.arrived:
		return [][]byte{m.Bytes()}, nil
	case <-w.ctx.Done():
		return nil, pipe.ErrClosed
	}
}

// give hands a message to the client, and waits until it is taken.
func (w *wire) give(m *mcp.Message) {
	select {
	case w.arrived <- m:
	case <-w.ctx.Done():
	}
}

func (w *wire) Write(lines []byte) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	return pipe.EachLine(lines, func(line []byte) error {
		m, err := mcp.Parse(bytes.Clone(line), mcp.FromUpstream)
		if err == nil && w.ctx.Err() == nil {
			w.take(w.ctx, m)
		}
		return err
	})
}

// Close ends the session, and the connections.
func (w *wire) Close(ctx context.Context, _ error) {
	w.stop()
	w.writing.Lock()
	defer w.writing.Unlock()
	w.group.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	w.legacy.end(ctx)
	w.places.close()
}

// take does with a message of the client what it asks for. Messages arrive in the order in
// which they came, and answers when they are there: requests are carried by goroutines
// of their own.
func (w *wire) take(ctx context.Context, m *mcp.Message) {
	switch {
	case m.Kind() == mcp.KindRequest:
		w.begin(ctx, m)
	case m.Method() == mcp.Cancelled && w.cancel(m):
	default:
		if await(ctx, w.newest) {
			w.legacy.post(ctx, m)
		}
	}
}

// await waits for a channel to be closed; it is false if ctx ended first.
func await(ctx context.Context, closed <-chan struct{}) bool {
	select {
	case <-closed:
		return true
	case <-ctx.Done():
		return false
	}
}

// A request is one of the client's that is in flight.
type request struct {
	modern    bool
	cancel    context.CancelFunc
	cancelled bool // the client wants no answer; guarded by wire.mu
}

// begin carries a request. The answer is written when it is there.
func (w *wire) begin(run context.Context, m *mcp.Message) {
	ctx, cancel := context.WithCancel(run)
	r := &request{modern: mcp.Meta(m.Params(), mcp.MetaProtocolVersion) != nil, cancel: cancel}
	if err := w.enter(m.ID(), r); err != nil {
		cancel()
		w.give(mcp.Failed(m.ID(), mcp.FromFault(err, "")))
		return
	}
	before, here := w.newest, make(chan struct{})
	w.newest = here
	w.group.Go(func() {
		defer cancel()
		arrived := sync.OnceFunc(func() { close(here) })
		carry := w.legacy.carry
		if r.modern {
			carry = w.modern.carry
		}
		await(ctx, before)
		answer, err := carry(untilWritten(ctx, m, arrived), m)
		await(run, before) // if it was cancelled before its turn
		arrived()
		if w.leave(m.ID(), r) {
			return
		}
		if err != nil {
			answer = mcp.Failed(m.ID(), wireError(err))
		}
		w.give(answer)
	})
}

// untilWritten is ctx for sending m, which calls arrived when m is with the cluster. Nothing can be done
// before initialize has been answered.
func untilWritten(ctx context.Context, m *mcp.Message, arrived func()) context.Context {
	if m.Method() == mcp.Initialize {
		return ctx
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteRequest: func(httptrace.WroteRequestInfo) { time.AfterFunc(arrival, arrived) },
	})
}

func (w *wire) enter(id mcp.ID, r *request) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.requests) >= maxRequests {
		return fault.New(fault.Overloaded, "%d requests are in flight already", maxRequests)
	}
	if _, exists := w.requests[id]; exists {
		return &mcp.Error{Code: mcp.CodeInvalidRequest, Message: "a request with this id is in flight already"}
	}
	w.requests[id] = r
	return nil
}

// leave forgets a request, and reports whether the client wants no answer to it.
func (w *wire) leave(id mcp.ID, r *request) (cancelled bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.requests, id)
	return r.cancelled
}

// cancel notes that the client wants no answer to a request. It reports whether
// that is all there is to do: the gateway learns of the end of a modern request by
// the end of its connection, of a legacy one by the notification.
func (w *wire) cancel(m *mcp.Message) (done bool) {
	id, ok := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
	if !ok {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r, ok := w.requests[id]
	if !ok {
		return false
	}
	r.cancelled = true
	if r.modern {
		r.cancel()
	}
	return r.modern
}

// unwanted reports whether the client has cancelled a request in flight.
func (w *wire) unwanted(id mcp.ID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.requests[id]
	return r != nil && r.cancelled
}

// wireError is err for the client: what the gateway said as it said it.
func wireError(err error) *mcp.Error {
	if r := refusalOf(err); r != nil && r.Answer != nil {
		return r.Answer
	}
	return mcp.FromFault(err, "")
}
