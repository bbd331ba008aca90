package idleconn

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// TestARequestIsNotWrittenToAConnectionThatWasLeft closes each connection behind its
// answer without announcing it. A POST that is written to such a connection fails, for
// nobody may send it twice.
func TestARequestIsNotWrittenToAConnectionThatWasLeft(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("detecting an idle connection that the peer closed requires Linux")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed := make(chan struct{})
	var carried atomic.Int64
	served := make(chan struct{})
	go func() {
		defer close(served)
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = nc.Read(make([]byte, 4096))
			carried.Add(1)
			_, _ = nc.Write([]byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"))
			<-closed
			nc.Close()
			closed <- struct{}{}
		}
	}()
	defer func() { l.Close(); <-served }()

	transport := &http.Transport{DialContext: Dial(func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &blind{TCPConn: nc.(*net.TCPConn), over: make(chan struct{})}, nil
	})}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: Transport{transport}}
	const requests = 20
	for i := range requests {
		resp, err := client.Post("http://"+l.Addr().String(), "text/plain", strings.NewReader("once"))
		if err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
		if _, err := resp.Body.Read(make([]byte, 2)); err != nil && err.Error() != "EOF" {
			t.Fatal(err)
		}
		resp.Body.Close()
		closed <- struct{}{}
		<-closed
	}
	if n := carried.Load(); n != requests {
		t.Errorf("%d requests were carried out %d times", requests, n)
	}
}

func TestWhoTracesARequestHearsOfThatAlone(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	client := &http.Client{Transport: Transport{http.DefaultTransport.(*http.Transport)}}
	heard := make([]int, 3)
	for i := range heard {
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { heard[i]++ }})
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
	if !slices.Equal(heard, []int{1, 1, 1}) {
		t.Errorf("the connections that each heard of: %v", heard)
	}
}

// TestWhoRefusesALongRequestIsHeard has the server answer and close its side while the
// client still sends. The client reads nothing before it has gone on sending.
func TestWhoRefusesALongRequestIsHeard(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	refused, served := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(served)
		nc, err := l.Accept()
		if err != nil {
			return
		}
		defer nc.Close()
		_, _ = nc.Read(make([]byte, 4096))
		_, _ = nc.Write([]byte("HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"))
		_ = nc.(*net.TCPConn).CloseWrite()
		close(refused)
		_, _ = io.Copy(io.Discard, nc)
	}()
	defer func() { l.Close(); <-served }()

	transport := &http.Transport{DialContext: Dial(func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &talker{TCPConn: nc.(*net.TCPConn), refused: refused, heard: make(chan struct{})}, nil
	})}
	defer transport.CloseIdleConnections()
	body := io.MultiReader(strings.NewReader(strings.Repeat("a", 64<<10)), after(refused), strings.NewReader(strings.Repeat("b", 64<<10)))
	resp, err := (&http.Client{Transport: Transport{transport}}).Post("http://"+l.Addr().String(), "text/plain", body)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("status %d", resp.StatusCode)
	}
}

// after is an empty reader that ends when the channel is closed.
type after chan struct{}

func (a after) Read([]byte) (int, error) {
	<-a
	return 0, io.EOF
}

// talker is a connection that hears nothing before it has written to a server that has
// refused, or is closed.
type talker struct {
	*net.TCPConn
	refused chan struct{}
	once    sync.Once
	heard   chan struct{}
}

func (c *talker) Read(p []byte) (int, error) {
	<-c.heard
	return c.TCPConn.Read(p)
}

func (c *talker) Write(p []byte) (int, error) {
	select {
	case <-c.refused:
		c.once.Do(func() { close(c.heard) })
	default:
	}
	return c.TCPConn.Write(p)
}

func (c *talker) Close() error {
	c.once.Do(func() { close(c.heard) })
	return c.TCPConn.Close()
}

// blind is a connection whose end is not noticed before the next request is written to
// it, or it is closed here.
type blind struct {
	*net.TCPConn
	requests atomic.Int64
	once     sync.Once
	over     chan struct{}
}

func (b *blind) Read(p []byte) (int, error) {
	n, err := b.TCPConn.Read(p)
	if err != nil {
		<-b.over
	}
	return n, err
}

func (b *blind) Write(p []byte) (int, error) {
	n, err := b.TCPConn.Write(p)
	if b.requests.Add(1) > 1 {
		b.notice()
	}
	return n, err
}

func (b *blind) Close() error {
	b.notice()
	return b.TCPConn.Close()
}

func (b *blind) notice() { b.once.Do(func() { close(b.over) }) }

func TestATurnIsWrittenOnlyWhereNothingElseWasSaid(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	turn := NewTurn(nc)
	if turn == nil {
		t.Skip("there are no turns on this system")
	}
	var heard atomic.Int64
	served := make(chan struct{})
	go func() {
		defer close(served)
		server, err := l.Accept()
		if err != nil {
			return
		}
		defer server.Close()
		for _, answer := range []string{"good", "good", "good and more"} {
			n, _ := server.Read(make([]byte, 64))
			heard.Add(int64(n))
			_, _ = server.Write([]byte(answer))
		}
	}()
	in := make([]byte, 4)
	for range 3 {
		if written, n, err := turn.Take([]byte("once"), in, true); written != 4 || string(in[:n]) != "good" || err != nil {
			t.Fatalf("wrote %d bytes, read %q, %v", written, in[:n], err)
		}
	}
	<-served
	for range 2 { // there is more, and then nothing but the end
		if written, n, err := turn.Take([]byte("once"), in, true); written != 0 || n != 0 || err != ErrLeft {
			t.Errorf("wrote %d bytes, read %d, %v", written, n, err)
		}
		if _, err := io.ReadAll(nc); err != nil {
			t.Error(err)
		}
	}
	if n := heard.Load(); n != 12 {
		t.Errorf("the other side heard %d bytes", n)
	}
}
