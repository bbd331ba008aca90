package egress

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A pipeListener accepts in-memory connections.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.once.Do(func() { close(l.closed) }); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

type privateAddressError struct{}

func (privateAddressError) Error() string  { return "address 10.0.0.1: private" }
func (privateAddressError) Reason() string { return "it is private" }

// A fixture is a proxy whose destinations respond to any HTTP request with its request line.
type fixture struct {
	t        *testing.T
	proxy    *Proxy
	listener *pipeListener
	stop     func()

	mu      sync.Mutex
	dialed  []string
	reports []Event
}

func newFixture(t *testing.T, observe bool, patterns ...string) *fixture {
	hosts, err := ParseHosts(patterns)
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{t: t, listener: &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}}
	f.proxy = New(Config{Hosts: hosts, Observe: observe, Dial: f.dial, Report: func(e Event) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.reports = append(f.reports, e)
	}})
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { f.proxy.Serve(ctx, f.listener) })
	f.stop = func() { cancel(); serving.Wait() }
	t.Cleanup(f.stop)
	return f
}

func (f *fixture) dial(_ context.Context, destination string) (net.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.dialed = append(f.dialed, destination); strings.HasPrefix(destination, "intranet.") {
		return nil, fmt.Errorf("dial: %w", privateAddressError{})
	}
	ours, theirs := net.Pipe()
	go func() { // the bubble waits for it
		defer theirs.Close()
		if r, err := http.ReadRequest(bufio.NewReader(theirs)); err == nil {
			fmt.Fprintf(theirs, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n%s %s", r.Method, r.RequestURI)
		}
	}()
	return ours, nil
}

// send sends a request line on a new connection, and returns the status and the connection.
func (f *fixture) send(method, target string) (*http.Response, net.Conn) {
	ours, theirs := net.Pipe()
	f.listener.conns <- theirs
	fmt.Fprintf(ours, "%s %s HTTP/1.1\r\nHost: allowed.example\r\n\r\n", method, target)
	response, err := http.ReadResponse(bufio.NewReader(ours), &http.Request{Method: method})
	if err != nil {
		f.t.Fatal(err)
	}
	return response, ours
}

func (f *fixture) status(method, target string) int {
	response, conn := f.send(method, target)
	conn.Close()
	return response.StatusCode
}

func TestOnlyListedHostsAreDialed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, false, "allowed.example", "allowed.example:80", "*.cdn.example:8443", "[2001:db8::1]:443", "*.0.0.1")
		for target, allowed := range map[string]bool{
			"allowed.example:443": true, "ALLOWED.example.:443": true, "a.b.cdn.example:8443": true, "[2001:db8:0::1]:443": true,
			"allowed.example:22": false, "cdn.example:8443": false, "evilcdn.example:8443": false, "a.cdn.example:443": false,
			"allowed.example.evil.example:443": false, "127.0.0.1:443": false, "allowed.example:0": false, "a..cdn.example:8443": false,
		} {
			before := len(f.dialed)
			if got := f.status(http.MethodConnect, target); (got == http.StatusOK) != allowed || (len(f.dialed) > before) != allowed {
				t.Errorf("CONNECT %s: got HTTP %d and dialed %q", target, got, f.dialed[before:])
			}
		}
		if got := f.status(http.MethodGet, "http://other.example/"); got != http.StatusForbidden {
			t.Errorf("a Host header that names an allowed host: got HTTP %d", got)
		}
		if got := f.status(http.MethodGet, "/"); got != http.StatusBadRequest {
			t.Errorf("a request for the proxy itself: got HTTP %d", got)
		}
	})
}

func TestTheWildcardAllowsOnlyPort443(t *testing.T) {
	hosts, err := ParseHosts([]string{"*", "named.example"})
	if err != nil || !hosts.allows("any.example:443") || hosts.allows("any.example:80") || hosts.allows("any.example:8443") {
		t.Errorf("got %+v, %v", hosts, err)
	}
	if hosts.Names("any.example:443") || !hosts.Names("named.example:443") {
		t.Error("only a named host can be the node's machine")
	}
}

func TestRequestsReachAnAllowedHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, false, "allowed.example", "allowed.example:80")
		response, conn := f.send(http.MethodGet, "http://allowed.example/path?a;b")
		if body, _ := io.ReadAll(response.Body); string(body) != "GET /path?a;b" {
			t.Errorf("plain HTTP: got %q", body)
		}
		conn.Close()
		_, conn = f.send(http.MethodConnect, "allowed.example:443")
		fmt.Fprint(conn, "GET /tunneled HTTP/1.1\r\nHost: a\r\n\r\n")
		if all, _ := io.ReadAll(conn); !strings.HasSuffix(string(all), "GET /tunneled") {
			t.Errorf("tunnel: got %q", all)
		}
		_, conn = f.send(http.MethodConnect, "allowed.example:443")
		f.stop()
		if _, err := conn.Read(make([]byte, 1)); err != io.EOF || len(f.reports) > 0 {
			t.Errorf("after Serve returned, a tunnel reads %v; reports: %v", err, f.reports)
		}
	})
}

func TestObserveListsHostsButStillDeniesAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, true)
		got := []int{f.status(http.MethodConnect, "a.example:443"), f.status(http.MethodConnect, "a.example:443"), f.status(http.MethodConnect, "intranet.example:443")}
		want := []Event{{"a.example:443", "", 2}, {"intranet.example:443", "it is private", 1}}
		if totals := f.proxy.Totals(); !slices.Equal(got, []int{200, 200, 403}) || !slices.Equal(totals, want) {
			t.Errorf("got %v and %v, want %v", got, totals, want)
		}
	})
}

func TestAFloodOfDeniedConnectionsIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const attempts = 3000
		f, begun := newFixture(t, false), time.Now()
		for i := range attempts {
			f.status(http.MethodConnect, fmt.Sprintf("host-%d.example:443", i))
		}
		if perSecond := (attempts - requestBurst) / time.Since(begun).Seconds(); perSecond > requestRate+1 { // in virtual time
			t.Errorf("the proxy served %.0f requests per second", perSecond)
		}
		f.stop()
		var total uint64
		for _, e := range f.reports {
			total += e.Count
		}
		if len(f.reports) != MaxDestinations+2 || total != attempts || len(f.proxy.Totals()) != MaxDestinations+1 {
			t.Errorf("%d reports count %d connections", len(f.reports), total)
		}
	})
}

func FuzzHosts(f *testing.F) {
	for _, seed := range []string{"a.example", "*.example:8443", "[::1]:443", "https://a.example/", "*", "a b", "a\n:1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, pattern string) {
		hosts, err := ParseHosts([]string{pattern})
		if err != nil || pattern == "*" {
			return
		}
		normal := strings.TrimPrefix(hosts.patterns[0], "*.")
		if again, ok := normalize(normal, ""); !ok || again != normal || strings.ContainsAny(normal, " /*@\r\n\x1b") {
			t.Errorf("%q was accepted as %q", pattern, normal)
		}
	})
}
