package frame

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	readBuffer = 64 << 10  // bytes
	writeChunk = 256 << 10 // bytes that must be written within WriteTimeout

	closeTimeout = time.Second // how long Shutdown waits for the peer to disconnect
)

// Options configures a connection. The zero value is a client with the default limits.
type Options struct {
	// Handler serves the peer's calls. If nil, they are rejected.
	Handler Handler

	// MaxBody is the maximum size in bytes of a request or response body, sent or received. A
	// larger body from the peer ends the connection. 0 means 1 MiB.
	MaxBody int

	// MaxInFlight limits the calls in each direction. Outgoing calls beyond the limit wait.
	// Incoming calls beyond it, counting those queued for a handler, are rejected with ErrBusy.
	// Both ends should use the same value. 0 means 1,024.
	MaxInFlight int

	// MaxConcurrent is the maximum number of concurrent handlers. 0 means MaxInFlight.
	MaxConcurrent int

	// MaxBuffered limits the bytes of frames waiting to be sent and, separately, the bytes of
	// incoming request bodies that await a response. 0 means 16 MiB. It is raised if necessary to
	// fit one frame.
	MaxBuffered int

	// IdleTimeout ends the connection if nothing is received for this long. The peer is pinged
	// after a quarter of the timeout, so an idle connection to a healthy peer stays open. 0 means
	// 30 s.
	IdleTimeout time.Duration

	// WriteTimeout ends the connection if the peer takes longer than this to read 256 KiB. 0 means
	// 10 s.
	WriteTimeout time.Duration

	// CallTimeout is the timeout for each handler's context. 0 means no timeout.
	CallTimeout time.Duration

	// Panicked is called with the operation, panic value and stack when a handler panics. The
	// caller receives ErrHandler and the connection stays open. If Panicked is nil, the panic
	// crashes the process.
	Panicked func(op uint16, value any, stack []byte)
}

func (o Options) withDefaults() Options {
	o.MaxBody = or(o.MaxBody, 1<<20)
	o.MaxInFlight = or(o.MaxInFlight, 1024)
	o.MaxConcurrent = or(o.MaxConcurrent, o.MaxInFlight)
	o.MaxBuffered = max(or(o.MaxBuffered, 16<<20), o.MaxBody+headerSize)
	o.IdleTimeout = or(o.IdleTimeout, 30*time.Second)
	o.WriteTimeout = or(o.WriteTimeout, 10*time.Second)
	return o
}

func or[T int | time.Duration](v, fallback T) T {
	if v > 0 {
		return v
	}
	return fallback
}

// A Conn is one end of a connection. Call, Close and Shutdown are safe for concurrent use.
type Conn struct {
	o  Options
	nc net.Conn

	calls    calls
	requests requests
	out      *outbox
	received atomic.Uint64 // count of nonempty reads; watch checks it for changes

	wg    sync.WaitGroup // the writer, watch and the workers; Run waits for them
	once  sync.Once      // guards err and the closing of ended
	err   error          // reason the connection ended
	ended chan struct{}

	runs     atomic.Bool
	draining atomic.Bool   // the peer was asked to disconnect
	stopped  chan struct{} // closed when Run returns
}

// NewConn returns a Conn that takes ownership of nc. Nothing is sent or received until Run is
// called.
func NewConn(nc net.Conn, o Options) *Conn {
	o = o.withDefaults()
	return &Conn{
		o:        o,
		nc:       nc,
		calls:    newCalls(o.MaxInFlight),
		requests: newRequests(o.MaxInFlight),
		out:      newOutbox(o.MaxBuffered),
		ended:    make(chan struct{}),
		stopped:  make(chan struct{}),
	}
}

// Run serves the connection until ctx is done, either end closes it, or a limit is exceeded. It
// then cancels the handlers and waits for them. It returns nil after Close or Shutdown, and
// otherwise an error from this package or the cause of ctx. Run must be called only once.
func (c *Conn) Run(ctx context.Context) error {
	if c.runs.Swap(true) {
		return errors.New("frame: Run called twice")
	}
	defer close(c.stopped)
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(ctx, func() { c.end(context.Cause(ctx)) })

	c.wg.Go(c.write)
	c.wg.Go(c.watch)
	err := c.read(ctx)
	if c.draining.Load() && errors.Is(err, ErrPeerGone) {
		err = ErrClosed
	}
	c.end(err)

	stop()
	cancel(c.err)
	close(c.requests.queue)
	c.wg.Wait()
	if errors.Is(c.err, ErrClosed) {
		return nil
	}
	return c.err
}

// Close closes the connection immediately. Calls in flight fail with ErrClosed, and handler
// contexts are canceled. Close waits for Run to return, so a handler must not call it.
func (c *Conn) Close() error {
	c.end(ErrClosed)
	if c.runs.Load() {
		<-c.stopped
	}
	return nil
}

// Shutdown closes the connection gracefully. It rejects new calls with ErrDraining, waits until the
// responses to running calls are sent, and asks the peer to disconnect. Closing from this end could
// discard responses that the peer has not read yet. Calls still in transit from the peer fail there
// with ErrDraining. If ctx is done first, Shutdown closes the connection immediately and returns
// the cause of ctx.
func (c *Conn) Shutdown(ctx context.Context) error {
	defer c.Close()
	select {
	case <-c.requests.drain():
	case <-c.ended:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	c.draining.Store(true)
	c.out.putControl(header{flags: flagLeave})
	if err := c.out.flush(ctx); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	_ = wait.SleepOr(ctx, closeTimeout, c.ended)
	return nil
}

// Done returns a channel that is closed when the connection ends. All later calls fail.
func (c *Conn) Done() <-chan struct{} { return c.ended }

// Err returns the reason the connection ended, or nil while it is open. It returns ErrClosed after
// Close.
func (c *Conn) Err() error {
	select {
	case <-c.ended:
		return c.err
	default:
		return nil
	}
}

// end terminates the connection. Every termination goes through end, and the first error wins.
func (c *Conn) end(err error) {
	c.once.Do(func() {
		c.err = err
		close(c.ended)
		c.nc.Close() // its error would only mask err
		c.out.close(err)
		c.calls.fail(err)
	})
}

// read handles incoming frames in order until the connection ends.
func (c *Conn) read(ctx context.Context) error {
	r := bufio.NewReaderSize(reader{c}, readBuffer)
	for {
		head, err := r.Peek(headerSize)
		if err != nil {
			return peerGoneError(err, len(head))
		}
		h, err := parseHeader(head, c.o.MaxBody)
		if err != nil {
			return err
		}
		_, _ = r.Discard(headerSize) // already buffered, so cannot fail
		if err := c.receive(ctx, h, r); err != nil {
			return err
		}
	}
}

// A reader reads from the network and records activity for the idle timeout.
type reader struct{ c *Conn }

func (r reader) Read(p []byte) (int, error) {
	n, err := r.c.nc.Read(p)
	if n > 0 {
		r.c.received.Add(1)
	}
	return n, err
}

func (c *Conn) receive(ctx context.Context, h header, r *bufio.Reader) error {
	switch {
	case h.flags == flagCancel:
		c.cancelRequest(h.id)
		return nil
	case h.flags == flagPing:
		return c.out.put(ctx, h.response(), nil)
	case h.flags == flagPing|flagResponse:
		return nil // reader has already recorded the activity
	case h.flags == flagLeave:
		c.calls.fail(ErrDraining)
		return fmt.Errorf("%w: it is shutting down", ErrPeerGone)
	case h.flags&flagResponse != 0:
		return c.receiveResponse(h, r)
	default:
		return c.receiveCall(ctx, h, r)
	}
}

func (c *Conn) receiveResponse(h header, r *bufio.Reader) error {
	var body []byte
	if h.size > 0 {
		body = make([]byte, h.size)
		if n, err := io.ReadFull(r, body); err != nil {
			return peerGoneError(err, headerSize+n)
		}
	}
	if !c.calls.finish(h, body) {
		return fmt.Errorf("%w: response to call %d, which was never sent or is already complete", ErrProtocol, h.id)
	}
	return nil
}

// receiveCall accepts or rejects an incoming call. Sending a rejection waits for buffer space,
// which applies backpressure to a peer that does not read.
func (c *Conn) receiveCall(ctx context.Context, h header, r *bufio.Reader) error {
	if why := c.admit(h.size); why != 0 {
		if n, err := r.Discard(h.size); err != nil {
			return peerGoneError(err, headerSize+n)
		}
		return c.out.put(ctx, h.response().withReason(why), nil)
	}
	q := newRequest(h)
	if n, err := io.ReadFull(r, q.body); err != nil {
		return peerGoneError(err, headerSize+n)
	}
	if !c.dispatch(ctx, q) {
		return fmt.Errorf("%w: two concurrent calls with ID %d", ErrProtocol, h.id)
	}
	return nil
}

// peerGoneError wraps a read error that occurred n bytes into a frame in ErrPeerGone.
func peerGoneError(err error, n int) error {
	if n > 0 && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)) {
		err = fmt.Errorf("%d bytes into a frame: %w", n, io.ErrUnexpectedEOF)
	}
	return fmt.Errorf("%w: %w", ErrPeerGone, err)
}

// write sends queued frames until the connection ends.
func (c *Conn) write() {
	for {
		select {
		case <-c.out.wake:
		case <-c.ended:
			return
		}
		// Let runnable goroutines add their frames to this write. With 256 callers, this quadruples
		// the calls per second.
		runtime.Gosched()
		buf := c.out.take()
		if buf == nil {
			continue // the previous write already sent it
		}
		if err := c.send(buf); err != nil {
			c.end(err)
			return
		}
		c.out.done(buf)
	}
}

func (c *Conn) send(buf []byte) error {
	for len(buf) > 0 {
		chunk := buf[:min(len(buf), writeChunk)]
		_ = c.nc.SetWriteDeadline(time.Now().Add(c.o.WriteTimeout)) // Write reports the same error
		n, err := c.nc.Write(chunk)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("%w: cannot write %d bytes within %v", ErrStalled, len(chunk)-n, c.o.WriteTimeout)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrPeerGone, err)
		}
		buf = buf[n:]
	}
	return nil
}

// watch pings an idle peer and ends the connection after IdleTimeout.
func (c *Conn) watch() {
	const signs = 4 // ticks per IdleTimeout
	tick := time.NewTicker(c.o.IdleTimeout / signs)
	defer tick.Stop()
	seen, silent := c.received.Load(), 0
	for {
		select {
		case <-tick.C:
		case <-c.ended:
			return
		}
		if now := c.received.Load(); now != seen {
			seen, silent = now, 0
			continue
		}
		if silent++; silent == signs {
			c.end(ErrSilent)
			return
		}
		c.out.putControl(header{flags: flagPing})
	}
}
