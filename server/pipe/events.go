package pipe

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/sse"
)

// The names of the events of HTTP+SSE.
const (
	eventEndpoint = "endpoint"
	eventMessage  = "message"
)

// Events is the Wire of a server of HTTP+SSE: it writes the answer to the client's GET, and reads what its owner
// posts to it. The handler of the GET must not return before the Pipe is closed.
type Events struct {
	gone   <-chan struct{} // the client has left
	closed chan struct{}
	posted chan []byte

	mu sync.Mutex // of w
	w  http.ResponseWriter
	rc *http.ResponseController
}

// NewEvents makes the Wire of the GET r. Nothing is written before Begin.
func NewEvents(w http.ResponseWriter, r *http.Request) *Events {
	return &Events{gone: r.Context().Done(), closed: make(chan struct{}), posted: make(chan []byte), w: w, rc: http.NewResponseController(w)}
}

// Begin answers the GET, and tells the client where to post its messages.
func (e *Events) Begin(endpoint string) error {
	h := e.w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-cache, no-transform")
	h.Set("X-Accel-Buffering", "no")
	_ = e.rc.SetWriteDeadline(time.Time{}) // that of an earlier request of the connection
	return e.write(sse.Append(nil, sse.Event{Name: eventEndpoint, Data: []byte(endpoint)}))
}

// Post hands in a message of the client, which nobody changes afterwards. It waits until those before it have
// been dealt with.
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

// Read is that of Wire. A client cannot stop sending without leaving.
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

// Write is that of Wire.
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

// Close is that of Wire. An event stream has no room for a cause.
func (e *Events) Close(ctx context.Context, _ error) {
	close(e.closed)
	deadline, _ := ctx.Deadline()
	if ctx.Err() != nil {
		deadline = time.Now().Add(-time.Second)
	}
	_ = e.rc.SetWriteDeadline(deadline)
}
