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
	"github.com/mcpraft/mcpraft/server/mcp"
)

const (
	closeWait = 2 * time.Second  // for what was sent before Close to leave
	keepAlive = 15 * time.Second // between two signs of life: proxies close what is silent for a minute or less
	writePace = 256 << 10        // bytes that the other end must take in a second, beside Limits.WriteTimeout
)

// Why a Pipe ends, beside io.EOF and the errors of its connection.
var (
	ErrClosed     = errors.New("the connection is closed")
	ErrTooLarge   = errors.New("a message is larger than the limit")
	ErrStalled    = errors.New("a message was begun and not completed in time")
	ErrNotReading = errors.New("the other end does not read")
	ErrBinary     = errors.New("a binary frame arrived, and messages are text frames")
)

// A Transport is a way to reach the other end of a Pipe.
type Transport interface {
	// Open gives a Pipe that delivers until it is closed. Ctx bounds the opening only.
	Open(ctx context.Context, o Options) (*Pipe, error)
}

// Options say where a Pipe leads, and who takes what comes from there.
type Options struct {
	Endpoint string      // a URL of the transport
	Dial     DialFunc    // nil: that of the system
	TLS      *tls.Config // nil: the system's roots
	Header   http.Header // credentials; TCP has room for a bearer token only

	Limits

	// Deliver takes the messages that have come, in order and unchecked. They are valid until it returns,
	// and nothing is read meanwhile. It must not call Close.
	Deliver func(block [][]byte)
}

// Bearer is the header that shows a token.
func Bearer(token string) http.Header { return http.Header{"Authorization": {"Bearer " + token}} }

// A DialFunc makes a connection, as net.Dialer.DialContext does.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Limits bound what the other end can cost.
type Limits struct {
	MaxMessage   int           // bytes of one that comes; 0: those of mcp.FromUpstream
	ReadTimeout  time.Duration // from the first byte of a message to its last; 0: none
	WriteTimeout time.Duration // for the other end to take a write, and a second more for each 256 KiB; 0: none

	// Hold is asked for the bytes that a message needs beyond a block, and gets all of them back as one negative
	// number. An error ends the reading. Nil: they are there.
	Hold func(bytes int) error
}

func (l *Limits) maxMessage() int { return cmp.Or(l.MaxMessage, mcp.FromUpstream.Bytes) }

func (l *Limits) hold(bytes int) error {
	if l.Hold == nil || bytes == 0 {
		return nil
	}
	return l.Hold(bytes)
}

// A Wire is the connection under a Pipe. One goroutine reads it, and one at a time writes.
type Wire interface {
	// Read waits for at least one message. The block is valid until the next Read. After an error, which
	// is io.EOF if the other end has only stopped sending, it is not called again.
	Read() (block [][]byte, err error)

	// Write sends messages, each followed by a line feed.
	Write(lines []byte) error

	// Close ends the connection, and with it Read and Write. Until ctx ends it may take time to tell the other
	// end of the cause, which is nil if nothing is wrong. It is called once.
	Close(ctx context.Context, cause error)
}

// A pinger is a Wire that proxies would close if it were silent. Ping may be called beside Write.
type pinger interface{ ping() }

// A Pipe is one end of a connection. Any goroutine may use it. Whoever has made it closes it.
type Pipe struct {
	wire Wire
	out  outbox

	ending sync.Once
	closed atomic.Bool
	work   sync.WaitGroup // of the goroutines that read and ping

	done chan struct{}
	err  error // once done is closed
}

// New makes the Pipe of a connection that was accepted. Its owner calls Receive.
func New(w Wire, l Limits) *Pipe {
	p := &Pipe{wire: w, done: make(chan struct{})}
	p.out = outbox{wire: w, timeout: l.WriteTimeout, broken: p.abort}
	if w, ok := w.(pinger); ok {
		p.out.every(keepAlive, w.ping)
	}
	return p
}

// Start makes a Pipe that receives by itself: the last step of a Transport's Open.
func Start(w Wire, o Options) *Pipe {
	p := New(w, o.Limits)
	p.work.Go(func() { _ = p.Receive(o.Deliver) })
	return p
}

// Receive gives deliver what comes, as Options.Deliver describes it, until nothing more does. It returns Err.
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

// Done is closed when nothing more will be delivered. The other end may still read.
func (p *Pipe) Done() <-chan struct{} { return p.done }

// Err is why Done is closed, nil before that. It is io.EOF if the other end has stopped sending in good order.
func (p *Pipe) Err() error {
	select {
	case <-p.done:
		return p.err
	default:
		return nil
	}
}

// Send puts messages into the outbox, in one piece, and waits while that is full. After an error none of them
// was sent.
func (p *Pipe) Send(ctx context.Context, list ...*mcp.Message) error {
	return p.out.put(ctx, nil, list)
}

// Write is Send for messages that are written already, each followed by a line feed. It does not keep lines.
func (p *Pipe) Write(ctx context.Context, lines []byte) error {
	return p.out.put(ctx, lines, nil)
}

// Flush waits until the outbox is empty, for whoever has more time than Close.
func (p *Pipe) Flush(ctx context.Context) error { return p.out.flush(ctx) }

// Close lets what was sent leave, for at most 2 s, and ends the connection. The other end learns the cause where
// the transport has room for one; nil means that nothing is wrong. When Close returns, the goroutines of the
// Pipe have ended. The error says that something was not sent.
func (p *Pipe) Close(cause error) error {
	ctx, cancel := context.WithTimeout(context.Background(), closeWait)
	defer cancel()
	err := p.out.finish(ctx)
	p.end(ctx, cause)
	p.out.wait()
	p.work.Wait()
	return err
}

// abort ends a connection that cannot be written to.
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
