package adminapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/frame"
)

// Stream limits, which are the same for client and server.
const (
	StreamInFlight = 4096             // maximum number of calls in flight
	StreamMaxBody  = 1 << 20          // maximum size of a request or response, in bytes
	streamOpening  = 10 * time.Second // timeout of the upgrade
)

var (
	cborEncode = mustMode(cbor.CoreDetEncOptions().EncMode())
	// The server rejects unknown fields. The client ignores them, because a newer server may send
	// them.
	cborStrict  = mustMode(decoding(cbor.ExtraDecErrorUnknownField).DecMode())
	cborLenient = mustMode(decoding(cbor.ExtraDecErrorNone).DecMode())
)

func decoding(extra cbor.ExtraDecErrorCond) cbor.DecOptions {
	return cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		IndefLength:       cbor.IndefLengthForbidden,
		TagsMd:            cbor.TagsForbidden,
		ExtraReturnErrors: extra,
		MaxNestedLevels:   16,
		MaxArrayElements:  65536,
		MaxMapPairs:       65536,
	}
}

func mustMode[T any](mode T, err error) T {
	if err != nil {
		panic(err) // only invalid options cause this, at program start
	}
	return mode
}

// DecodeRequest decodes the body of a stream request into the request struct of its operation. It
// returns an error with [CodeInvalid] for unknown fields, duplicate keys, tags, indefinite lengths
// and trailing bytes.
func DecodeRequest(body []byte, into any) error {
	if err := cborStrict.Unmarshal(body, into); err != nil {
		return fault.New(fault.Invalid, "cannot decode the CBOR body: %v", err).
			WithHint("docs/format/stream.md lists the fields of each operation")
	}
	return nil
}

// EncodeRequest encodes the body of a stream request.
func EncodeRequest(r any) ([]byte, error) { return cborEncode.Marshal(r) }

// EncodeAnswer encodes the body of a successful stream response, whose status is 0.
func EncodeAnswer[T any](info Info, result T) ([]byte, error) {
	return cborEncode.Marshal(&typedResponse[T]{Info: info, Result: result})
}

// EncodeError returns the status and body of a stream error response. The status is the numeric
// fault.Kind. Only the index and the timeline of info are included.
func EncodeError(e *fault.Error, info Info, requestID string) (status uint8, body []byte) {
	wire := ErrorOf(e, requestID)
	wire.Index, wire.Timeline = info.Index, info.Timeline
	body, err := cborEncode.Marshal(&wire)
	if err != nil {
		return uint8(fault.Internal), nil // strings and maps of strings always encode
	}
	return uint8(e.Kind), body
}

// streamTransport maintains one stream per target.
type streamTransport struct {
	token string
	dial  func(context.Context, target) (net.Conn, error)
	links []link // indexed by target.index
	ctx   context.Context
	stop  context.CancelFunc
	wg    sync.WaitGroup // the goroutines that run streams
}

// A link is the stream to one target. It is opened on first use and reopened after it ends.
type link struct {
	lock chan struct{} // semaphore of capacity 1 that guards conn
	conn *frame.Conn
}

func newStreamTransport(targets int, token string, dial func(context.Context, target) (net.Conn, error)) *streamTransport {
	s := &streamTransport{token: token, dial: dial, links: make([]link, targets)}
	for i := range s.links {
		s.links[i].lock = make(chan struct{}, 1)
	}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

func (s *streamTransport) close() {
	s.stop()
	s.wg.Wait()
}

func (s *streamTransport) do(ctx context.Context, t target, r request, into anyResponse) error {
	body, err := cborEncode.Marshal(r)
	if err != nil {
		return &unsentError{err}
	}
	conn, err := s.connect(ctx, t)
	if err != nil {
		return err
	}
	status, data, err := conn.Call(ctx, uint16(r.op()), body)
	switch {
	case errors.Is(err, frame.ErrBusy):
		return fault.New(fault.Overloaded, "%s has too many calls in flight on this stream", t.addr).After(time.Second)
	case errors.Is(err, frame.ErrNotRun):
		return &unsentError{err}
	case err != nil:
		return err
	case status != 0:
		return streamError(fault.Kind(status), data, into.info())
	}
	if err := cborLenient.Unmarshal(data, into); err != nil {
		return fmt.Errorf("cannot decode the response: %w", err)
	}
	return nil
}

func streamError(kind fault.Kind, body []byte, info *Info) error {
	var e Error
	if err := cborLenient.Unmarshal(body, &e); err != nil {
		return fmt.Errorf("cannot decode the error response: %w", err)
	}
	info.Index, info.Timeline = e.Index, e.Timeline
	if !kind.Known() {
		kind = fault.Internal
	}
	return e.fault(kind)
}

// connect returns the open stream to t, dialing if necessary. An error is either the node's
// response to the upgrade or an unsentError.
func (s *streamTransport) connect(ctx context.Context, t target) (*frame.Conn, error) {
	l := &s.links[t.index]
	select {
	case l.lock <- struct{}{}:
		defer func() { <-l.lock }()
	case <-ctx.Done():
		return nil, &unsentError{context.Cause(ctx)}
	}
	if l.conn != nil && l.conn.Err() == nil {
		return l.conn, nil
	}
	if s.ctx.Err() != nil {
		return nil, &unsentError{errors.New("the client is closed")}
	}
	nc, err := s.upgrade(ctx, t)
	if err != nil {
		return nil, err
	}
	conn := frame.NewConn(nc, frame.Options{MaxBody: StreamMaxBody, MaxInFlight: StreamInFlight})
	s.wg.Go(func() { _ = conn.Run(s.ctx) }) // callers get the error from Call
	l.conn = conn
	return conn, nil
}

// upgrade opens a connection and upgrades it to a stream.
func (s *streamTransport) upgrade(ctx context.Context, t target) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, streamOpening)
	defer cancel()
	nc, err := s.dial(ctx, t)
	if err != nil {
		return nil, err
	}
	abort := context.AfterFunc(ctx, func() { nc.Close() })
	conn, err := s.negotiate(nc, t)
	if !abort() && err == nil {
		err = &unsentError{context.Cause(ctx)}
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return conn, nil
}

func (s *streamTransport) negotiate(nc net.Conn, t target) (net.Conn, error) {
	req, err := http.NewRequest(http.MethodGet, t.base()+"/v1/stream", nil)
	if err != nil {
		return nil, &unsentError{err}
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", StreamProtocol)
	req.Header.Set("User-Agent", userAgent)
	req.Header.Set(HeaderClientVersion, strconv.Itoa(clientVersion))
	if s.token != "" {
		req.Header.Set("Authorization", "Bearer "+s.token)
	}
	if err := req.Write(nc); err != nil {
		return nil, &unsentError{err}
	}
	r := bufio.NewReader(nc)
	resp, err := http.ReadResponse(r, req)
	if err != nil {
		return nil, &unsentError{err}
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		body, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
		resp.Body.Close()
		return nil, httpError(t.addr, resp, body)
	}
	return &bufferedConn{Conn: nc, r: r}, nil
}

// bufferedConn first returns the bytes that were buffered while reading the upgrade response.
type bufferedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c *bufferedConn) Read(b []byte) (int, error) {
	if c.r.Buffered() > 0 {
		return c.r.Read(b)
	}
	return c.Conn.Read(b)
}
