package pipe

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/sse"
)

// HTTP+SSE event names.
const (
	eventEndpoint = "endpoint"
	eventMessage  = "message"
)

// Events is the server-side Wire of HTTP+SSE. It writes to the response of the client's GET and
// reads the messages passed to Post. The GET handler must not return before the Pipe is closed.
type Events struct {
	gone   <-chan struct{} // closed when the client disconnects
	closed chan struct{}
	posted chan []byte

	mu sync.Mutex // guards w
	w  http.ResponseWriter
	rc *http.ResponseController
}

// NewEvents returns the Wire for the GET request r. It writes nothing until Begin is called.
func NewEvents(w http.ResponseWriter, r *http.Request) *Events {
	return &Events{gone: r.Context().Done(), closed: make(chan struct{}), posted: make(chan []byte), w: w, rc: http.NewResponseController(w)}
}

// Begin starts the response and sends the endpoint to which the client must post its messages.
func (e *Events) Begin(endpoint string) error {
	h := e.w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-cache, no-transform")
	h.Set("X-Accel-Buffering", "no")
	_ = e.rc.SetWriteDeadline(time.Time{}) // clear any deadline from an earlier request
	return e.write(sse.Append(nil, sse.Event{Name: eventEndpoint, Data: []byte(endpoint)}))
}

// Post delivers a client message, which must not be modified afterward. It blocks until the earlier
// messages have been handled.
func (e *Events) Post(ctx context.Context, message []byte) error {
	select {
	case e.posted <- message:
		return nil
	case <-e.closed:
		return ErrClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Read implements Wire. It never returns io.EOF, because an HTTP+SSE client cannot half-close.
func (e *Events) Read() ([][]byte, error) {
	select {
	case message := <-e.posted:
		return [][]byte{message}, nil
	case <-e.gone:
		return nil, io.ErrClosedPipe
	case <-e.closed:
		return nil, ErrClosed
	}
}

// Write implements Wire.
func (e *Events) Write(lines []byte) error {
	b := buffers.Get().(*[]byte)
	defer recycle(b)
	_ = EachLine(lines, func(line []byte) error {
		*b = sse.Append(*b, sse.Event{Data: line})
		return nil
	})
	return e.write(*b)
}

func (e *Events) ping() { _ = e.write(sse.Append(nil, sse.Event{Comment: "keep-alive"})) }

func (e *Events) write(events []byte) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, err := e.w.Write(events); err != nil {
		return err
	}
	return e.rc.Flush()
}

// Close implements Wire. An event stream cannot carry the cause.
func (e *Events) Close(ctx context.Context, _ error) {
	close(e.closed)
	deadline, _ := ctx.Deadline()
	if ctx.Err() != nil {
		deadline = time.Now().Add(-time.Second)
	}
	_ = e.rc.SetWriteDeadline(deadline)
}
