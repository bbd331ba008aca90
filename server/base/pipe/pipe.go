package pipe

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	closeWait = 2 * time.Second  // how long Close waits for queued messages to be written
	keepAlive = 15 * time.Second // ping interval; proxies close idle connections within a minute
	writePace = 256 << 10        // bytes per second that the peer must accept, on top of Limits.WriteTimeout
)

// Errors that end a Pipe, in addition to io.EOF and connection errors.
var (
	ErrClosed     = errors.New("the connection is closed")
	ErrTooLarge   = errors.New("a message is larger than the limit")
	ErrStalled    = errors.New("timed out waiting for the rest of a message")
	ErrNotReading = errors.New("the other end is not reading")
	ErrBinary     = errors.New("received a binary frame, but messages must be text frames")
)

// A Transport opens Pipes over one protocol.
type Transport interface {
	// Open returns a Pipe that delivers messages until it is closed. ctx applies only to opening
	// it.
	Open(ctx context.Context, o Options) (*Pipe, error)
}

// Options configure a Pipe's destination and the receiver of its messages.
type Options struct {
	Endpoint string      // a URL with one of the transport's schemes
	Dial     DialFunc    // nil means the default dialer
	TLS      *tls.Config // nil means the system's root CAs
	Header   http.Header // credentials; TCP supports only a bearer token

	Limits

	// Deliver receives batches of incoming messages, in order and unvalidated. The messages are
	// valid only until it returns, and reading pauses until then. It must not call Close.
	Deliver func(block [][]byte)
}

// Bearer returns a header that carries a bearer token.
func Bearer(token string) http.Header { return http.Header{"Authorization": {"Bearer " + token}} }

// A DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Limits bound the resources that the peer can consume.
type Limits struct {
	MaxMessage   int           // bytes per incoming message; 0 means the mcp.FromUpstream limit
	ReadTimeout  time.Duration // from a message's first byte to its last; 0 means no limit
	WriteTimeout time.Duration // per write, plus one second per 256 KiB; 0 means no limit

	// Hold, if not nil, is called to reserve memory for a message that is larger than the batch
	// buffer. It is later called once with the negated total to release the memory. An error stops
	// reading.
	Hold func(bytes int) error
}

func (l *Limits) maxMessage() int { return cmp.Or(l.MaxMessage, mcp.FromUpstream.Bytes) }

func (l *Limits) reserve(bytes int) error {
	if l.Hold == nil || bytes == 0 {
		return nil
	}
	return l.Hold(bytes)
}

// A Wire is the connection underlying a Pipe. One goroutine reads from it, and writes are
// serialized.
type Wire interface {
	// Read waits for at least one message. The batch is valid until the next Read. Read is not
	// called again after an error, which is io.EOF if the peer has only stopped sending.
	Read() (block [][]byte, err error)

	// Write sends lines, which holds newline-terminated messages.
	Write(lines []byte) error

	// Close closes the connection and unblocks Read and Write. It may block until ctx is done to
	// send the cause to the peer. cause is nil for a normal close. Close is called only once.
	Close(ctx context.Context, cause error)
}

// A pinger is a Wire that needs keep-alives so that proxies do not close it. ping may be called
// concurrently with Write.
type pinger interface{ ping() }

// A Pipe is one end of a connection. It is safe for concurrent use. Its creator must close it.
type Pipe struct {
	wire Wire
	out  outbox

	ending sync.Once
	closed atomic.Bool
	work   sync.WaitGroup // the reading goroutine

	done chan struct{}
	err  error // valid once done is closed
}

// New returns the Pipe for an accepted connection. The caller must call Receive.
func New(w Wire, l Limits) *Pipe {
	p := &Pipe{wire: w, done: make(chan struct{})}
	p.out = outbox{wire: w, timeout: l.WriteTimeout, broken: p.abort}
	if w, ok := w.(pinger); ok {
		p.out.every(keepAlive, w.ping)
	}
	return p
}

// Start returns a Pipe that runs Receive in a new goroutine. Transports call it as the last step of
// Open.
func Start(w Wire, o Options) *Pipe {
	p := New(w, o.Limits)
	p.work.Go(func() { _ = p.Receive(o.Deliver) })
	return p
}

// Receive passes incoming messages to deliver, as described for Options.Deliver, until the input
// ends. It returns the same error as Err.
func (p *Pipe) Receive(deliver func(block [][]byte)) error {
	defer close(p.done)
	p.err = supervise.Contain(func() error {
		for {
			block, err := p.wire.Read()
			if err != nil {
				return err
			}
			if !p.closed.Load() {
				deliver(block)
			}
		}
	})
	if p.closed.Load() {
		p.err = p.out.failure()
	}
	return p.err
}

// Done returns a channel that is closed when no more messages will be delivered. The peer may still
// be reading.
func (p *Pipe) Done() <-chan struct{} { return p.done }

// Err returns why Done was closed, or nil before then. It is io.EOF if the peer stopped sending
// cleanly.
func (p *Pipe) Err() error {
	select {
	case <-p.done:
		return p.err
	default:
		return nil
	}
}

// Send queues messages atomically, blocking while the queue is full. If it returns an error, none
// of them was sent.
func (p *Pipe) Send(ctx context.Context, list ...*mcp.Message) error {
	return p.out.put(ctx, nil, list)
}

// Write is like Send, for encoded, newline-terminated messages. It does not retain lines.
func (p *Pipe) Write(ctx context.Context, lines []byte) error {
	return p.out.put(ctx, lines, nil)
}

// Flush waits until all queued messages have been written. Use it to wait longer than Close does.
func (p *Pipe) Flush(ctx context.Context) error { return p.out.flush(ctx) }

// Close waits up to 2 s for queued messages to be written and then closes the connection. The peer
// receives cause if the transport can carry it; nil means a normal close. When Close returns, the
// Pipe's goroutines have exited. An error means that some messages were not sent.
func (p *Pipe) Close(cause error) error {
	ctx, cancel := context.WithTimeout(context.Background(), closeWait)
	defer cancel()
	err := p.out.finish(ctx)
	p.end(ctx, cause)
	p.out.wait()
	p.work.Wait()
	return err
}

// abort closes the connection immediately after a write failure.
func (p *Pipe) abort(cause error) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	p.end(ctx, cause)
}

func (p *Pipe) end(ctx context.Context, cause error) {
	p.ending.Do(func() {
		p.closed.Store(true)
		p.wire.Close(ctx, cause)
	})
}
