package upstream_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A rawServer is an upstream that responds to initialize normally, and to each tools/call with the
// bytes that its script returns. An empty string closes the connection, and the pause marker delays
// the following bytes. After a response, the script can write more or close the connection.
//
// The script runs under mu. Once counts includes a call, a test can therefore change the script's
// variables, even if the caller gave up before the response.
type rawServer struct {
	nextProbe string // if not empty, the response to the next request that is not a call

	t      *testing.T
	ups    *upstream.Upstreams
	rec    record.Upstream
	answer func(call int, id string) (text string, then func(net.Conn))

	mu    sync.Mutex
	conns int
	calls int
	told  []string      // notifications
	drops int           // requests that get no answer but the end of their connection, but for calls
	gone  chan struct{} // a then has been called
	ended chan struct{} // a connection has ended
}

const (
	pause     = "\x00"
	pauseTime = time.Second
)

// withAndWithoutTLS runs test twice. In the second run, every rawServer uses TLS.
func withAndWithoutTLS(t *testing.T, test func(t *testing.T)) {
	t.Run("plain", test)
	t.Run("TLS", test)
}

func newRawServer(t *testing.T, answer func(call int, id string) (string, func(net.Conn))) *rawServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveRaw(t, l, upstream.TestConfig{AllowPrivate: true}, answer)
}

func serveRaw(t *testing.T, l net.Listener, config upstream.TestConfig, answer func(call int, id string) (string, func(net.Conn))) *rawServer {
	s := &rawServer{t: t, answer: answer, gone: make(chan struct{}, 64), ended: make(chan struct{}, 1<<16)}
	rec := record.Upstream{Alias: "up", Transport: "http", URL: "http://" + l.Addr().String() + "/mcp", Revision: 1}
	if strings.Contains(t.Name(), "/TLS") {
		certificate := selfSigned(t, "up.example")
		l = tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{*certificate}})
		rec.URL = strings.Replace(rec.URL, "http", "https", 1)
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "up.example"}
		config.TLS.RootCAs.AddCert(certificate.Leaf)
	}
	if config.Credentials != nil {
		rec.Credential = "c"
	}
	s.rec = rec
	config.Lookup = func(string) (record.Upstream, error) { return s.rec, nil }
	s.ups = upstream.NewTest(config)
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { nc.Close() })
			s.mu.Lock()
			s.conns++
			s.mu.Unlock()
			serving.Go(func() { s.serve(nc) })
		}
	})
	t.Cleanup(serving.Wait)
	t.Cleanup(func() { l.Close() })
	return s
}

func (s *rawServer) serve(nc net.Conn) {
	defer func() {
		nc.Close()
		s.ended <- struct{}{}
	}()
	r := bufio.NewReader(nc)
	for {
		req, err := http.ReadRequest(r)
		if err != nil {
			return
		}
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return
		}
		m, err := mcp.Parse(body, mcp.Inbound)
		if err != nil {
			s.t.Errorf("the upstream got %q: %v", body, err)
			return
		}
		text, then := s.reply(m)
		if text == "" {
			return
		}
		for i, part := range strings.Split(text, pause) {
			if i > 0 {
				time.Sleep(pauseTime)
			}
			if _, err := io.WriteString(nc, part); err != nil {
				return
			}
		}
		if then != nil {
			then(nc)
			s.gone <- struct{}{}
		}
	}
}

func (s *rawServer) reply(m *mcp.Message) (text string, then func(net.Conn)) {
	switch {
	case m.Kind() != mcp.KindRequest:
		s.mu.Lock()
		s.told = append(s.told, m.Method())
		s.mu.Unlock()
		return "HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n", nil
	case m.Method() == mcp.ToolsCall:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.calls++
		return s.answer(s.calls, string(m.ID()))
	case m.Method() == mcp.Initialize:
		return jsonAnswer("Mcp-Session-Id: s\r\n", string(m.ID()), `{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"n","version":"1"}}`), nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if text, s.nextProbe = s.nextProbe, ""; text != "" {
		return text, nil
	}
	if s.drops > 0 {
		s.drops--
		return "", nil
	}
	text = fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"error":{"code":-32601,"message":"no such method"}}`, m.ID())
	return fmt.Sprintf("HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(text), text), nil
}

func jsonAnswer(headers, id, result string) string {
	text := fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"result":%s}`, id, result)
	return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n%sContent-Length: %d\r\n\r\n%s", headers, len(text), text)
}

// counts are how many connections there were, and how many calls came.
func (s *rawServer) counts() (conns, calls int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conns, s.calls
}

func (s *rawServer) call() error {
	_, err := s.callAwaiting(nil)
	return err
}

func (s *rawServer) callAwaiting(await upstream.Await) (*mcp.Message, error) {
	m, err := mcp.Parse([]byte(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"echo"}}`), mcp.Inbound)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.ups.Call(s.t.Context(), "up", plainUser("a"), m, await)
}

// twentyCalls makes as many calls, which must succeed, and reports how many
// connections there were in all.
func (s *rawServer) twentyCalls() (conns int) {
	s.t.Helper()
	for range 20 {
		if err := s.call(); err != nil {
			s.t.Fatal(err)
		}
	}
	conns, _ = s.counts()
	return conns
}

func TestConnectionsAreUsedAgain(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		chunk := func(id string) string {
			text := fmt.Sprintf("event: message\ndata: {\"jsonrpc\":\"2.0\",\"id\":%s,\"result\":{}}\n\n", id)
			return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(text), text)
		}
		for name, answer := range map[string]func(int, string) (string, func(net.Conn)){
			"JSON":   func(_ int, id string) (string, func(net.Conn)) { return jsonAnswer("", id, "{}"), nil },
			"stream": func(_ int, id string) (string, func(net.Conn)) { return chunk(id), nil },
			"interim answers": func(_ int, id string) (string, func(net.Conn)) {
				return "HTTP/1.1 103 Early Hints\r\n\r\n" + jsonAnswer("", id, "{}"), nil
			},
		} {
			t.Run(name, func(t *testing.T) {
				if conns := newRawServer(t, answer).twentyCalls(); conns != 1 {
					t.Errorf("%d connections", conns)
				}
			})
		}
	})
}

func TestConnectionsThatTheUpstreamEndsAreNotUsedAgain(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		for name, headers := range map[string]string{"Connection: close": "Connection: close\r\n", "Keep-Alive of a second": "Keep-Alive: max=5, timeout=1\r\n"} {
			t.Run(name, func(t *testing.T) {
				s := newRawServer(t, func(_ int, id string) (string, func(net.Conn)) { return jsonAnswer(headers, id, "{}"), nil })
				if conns := s.twentyCalls(); conns != 20 {
					t.Errorf("%d connections for 20 calls", conns)
				}
			})
		}
	})
}

// What has happened to an idle connection is seen before it is used: no call fails,
// and none is sent twice.
func TestAnIdleConnectionIsLookedAtBeforeItIsUsed(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		for name, then := range map[string]func(net.Conn){
			"closed": func(nc net.Conn) { nc.Close() },
			"unasked": func(nc net.Conn) {
				_, _ = io.WriteString(nc, "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n")
			},
		} {
			t.Run(name, func(t *testing.T) {
				s := newRawServer(t, func(_ int, id string) (string, func(net.Conn)) { return jsonAnswer("", id, "{}"), then })
				for i := range 5 {
					if err := s.call(); err != nil {
						t.Fatalf("call %d: %v", i+1, err)
					}
					<-s.gone
				}
				if _, calls := s.counts(); calls != 5 {
					t.Errorf("the upstream saw %d calls", calls)
				}
			})
		}
	})
}

func TestWhatBreaksAfterItWasSentIsNotSentAgain(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		for name, broken := range map[string]string{
			"no answer":    "",
			"half a head":  "HTTP/1.1 200 OK\r\nContent-Le",
			"half a body":  "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 500\r\n\r\n{",
			"endless head": "HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 200<<10),
			"no HTTP":      "hello\r\n\r\n",
			"an upgrade":   "HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: Upgrade\r\n\r\n",
		} {
			t.Run(name, func(t *testing.T) {
				s := newRawServer(t, func(call int, id string) (string, func(net.Conn)) {
					if call == 2 {
						return broken, func(nc net.Conn) { nc.Close() }
					}
					return jsonAnswer("", id, "{}"), nil
				})
				if err := s.call(); err != nil {
					t.Fatal(err)
				}
				if err := s.call(); fault.Of(err) != fault.OutcomeUnknown {
					t.Errorf("error = %v (%v)", err, fault.Of(err))
				}
				if _, calls := s.counts(); calls != 2 {
					t.Errorf("the upstream saw %d calls", calls)
				}
				if err := s.call(); err != nil {
					t.Errorf("the next call: %v", err)
				}
			})
		}
	})
}

// An upstream may close an idle connection at the moment at which it is used again.
func TestWhatDoesNoHarmTwiceIsRepeatedOnceOnANewConnection(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		s := newRawServer(t, func(_ int, id string) (string, func(net.Conn)) { return jsonAnswer("", id, "{}"), nil })
		prompts := func(drops int) error {
			s.mu.Lock()
			s.drops = drops
			s.mu.Unlock()
			_, err := s.ups.Call(t.Context(), "up", plainUser("a"), mcp.Request("1", mcp.PromptsList, nil), nil)
			return err
		}
		if err := s.call(); err != nil { // leaves a connection that is kept
			t.Fatal(err)
		}
		if err := prompts(1); err != nil {
			t.Errorf("a list whose connection was closed: %v", err)
		}
		if err := prompts(2); fault.Of(err) != fault.OutcomeUnknown {
			t.Errorf("a list that broke on a new connection: %v", err)
		}
	})
}

// Who closes right after an answer gets a new connection for each request: it could close one
// while the next request is on its way.
func TestNoConnectionIsKeptToAHastyUpstream(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		closing := true
		s := newRawServer(t, func(_ int, id string) (string, func(net.Conn)) {
			if closing {
				return jsonAnswer("", id, "{}"), func(nc net.Conn) { nc.Close() }
			}
			return jsonAnswer("", id, "{}"), nil
		})
		for range 4 { // the second, third and fourth calls each find a closed connection
			if err := s.call(); err != nil {
				t.Fatal(err)
			}
			<-s.gone
		}
		closing = false
		before, _ := s.counts()
		if conns := s.twentyCalls(); conns != before+20 {
			t.Errorf("%d connections for 20 calls", conns-before)
		}
	})
}

func TestOneEarlyCloseDoesNotStopConnectionReuse(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		s := newRawServer(t, func(call int, id string) (string, func(net.Conn)) {
			if call == 1 {
				return jsonAnswer("", id, "{}"), func(nc net.Conn) { nc.Close() }
			}
			return jsonAnswer("", id, "{}"), nil
		})
		if err := s.call(); err != nil {
			t.Fatal(err)
		}
		<-s.gone
		if conns := s.twentyCalls(); conns != 2 {
			t.Errorf("%d connections, want 2", conns)
		}
	})
}

// TLS can hold such bytes after it has read them from the socket, where no check would find them.
func TestBytesAfterAResponseEndItsConnection(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		for _, size := range []int{0, 8 << 10, 16 << 10, 32 << 10} {
			s := newRawServer(t, func(_ int, id string) (string, func(net.Conn)) {
				text := jsonAnswer("", id, fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", size)))
				return text + "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n", func(net.Conn) {}
			})
			for range 3 {
				if err := s.call(); err != nil {
					t.Fatalf("%d bytes: %v", size, err)
				}
				<-s.gone
			}
		}
	})
}

func TestALargeRequestArrivesWhole(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		s := newRawServer(t, func(_ int, id string) (string, func(net.Conn)) { return jsonAnswer("", id, "{}"), nil })
		for _, size := range []int{10, 60 << 10, 70 << 10, 3 << 20} {
			m, err := mcp.Parse(fmt.Appendf(nil, `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q}}`, strings.Repeat("x", size)), mcp.Inbound)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.ups.Call(t.Context(), "up", plainUser("a"), m, nil); err != nil {
				t.Errorf("%d bytes: %v", size, err)
			}
		}
	})
}

func TestIdleConnectionsEndWithTheNode(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		s := newRawServer(t, func(_ int, id string) (string, func(net.Conn)) { return jsonAnswer("", id, "{}"), nil })
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = s.ups.Run(ctx) })
		s.twentyCalls()
		if n := s.ups.Stats()[0].Connections; n != 1 {
			t.Errorf("%d connections", n)
		}
		stop()
		running.Wait()
		<-s.ended
	})
}
