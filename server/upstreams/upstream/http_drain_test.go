package upstream_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const lastChunk = "0\r\n\r\n"

func chunk(text string) string { return fmt.Sprintf("%x\r\n%s\r\n", len(text), text) }

// openStream is an event stream with a result, but without the last chunk.
func openStream(id string) string {
	return "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n" +
		chunk(fmt.Sprintf("event: message\r\ndata: {\"jsonrpc\":\"2.0\",\"id\":%s,\"result\":{}}\r\n\r\n", id))
}

// forEachClient runs test with a request size for each HTTP client: large requests use net/http.
func forEachClient(t *testing.T, test func(t *testing.T, size int)) {
	withAndWithoutTLS(t, func(t *testing.T) {
		t.Run("wire", func(t *testing.T) { test(t, 10) })
		t.Run("net/http", func(t *testing.T) { test(t, 70<<10) })
	})
}

// callAtOnce makes a call with an argument of the given size, which must succeed without delay.
func (s *rawServer) callAtOnce(size int) {
	s.t.Helper()
	begun := time.Now()
	m := mcp.Request("1", mcp.ToolsCall, fmt.Appendf(nil, `{"name":%q}`, strings.Repeat("x", size)))
	if _, err := s.ups.Call(s.t.Context(), "up", plainUser("a"), m, nil); err != nil || time.Since(begun) != 0 {
		s.t.Fatalf("after %v: %v", time.Since(begun), err)
	}
}

func (s *rawServer) openConnections() int {
	synctest.Wait()
	return s.ups.Stats()[0].Connections
}

func TestAConnectionIsReusedIfItsStreamEndsAfterTheResponse(t *testing.T) {
	forEachClient(t, func(t *testing.T, size int) {
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) {
			return openStream(id), func(nc net.Conn) {
				time.Sleep(10 * time.Millisecond)
				_, _ = io.WriteString(nc, chunk(": bye\n\n")+lastChunk)
			}
		}, func(t *testing.T, s *rawServer) {
			for range 20 {
				time.Sleep(time.Second) // a deadline of the drain must not reach the next call
				s.callAtOnce(size)
			}
			time.Sleep(time.Second)
			if conns, calls := s.counts(); conns > 2 || calls != 21 { // one connection for each client
				t.Errorf("%d calls on %d connections", calls, conns)
			}
		})
	})
}

func TestAStreamThatNeverEndsHoldsItsConnectionBriefly(t *testing.T) {
	forEachClient(t, func(t *testing.T, size int) {
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) { return openStream(id), nil }, func(t *testing.T, s *rawServer) {
			for range 300 {
				s.callAtOnce(size)
			}
			if n := s.openConnections(); n != 256 {
				t.Errorf("%d connections are drained, want the limit of 256", n)
			}
			time.Sleep(250 * time.Millisecond)
			if n := s.openConnections(); n != 0 {
				t.Errorf("%d connections are still open", n)
			}
		})
	})
}

func TestAStreamThatGoesOnIsNotReadWithoutLimit(t *testing.T) {
	forEachClient(t, func(t *testing.T, size int) {
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) {
			return openStream(id) + strings.Repeat(chunk(strings.Repeat(": more\n", 1000)), 9), nil
		}, func(t *testing.T, s *rawServer) {
			s.callAtOnce(size)
			if n := s.openConnections(); n != 0 {
				t.Errorf("%d connections are open", n)
			}
		})
	})
}

func TestAnUpgradedConnectionIsClosedAtOnce(t *testing.T) {
	forEachClient(t, func(t *testing.T, size int) {
		rawServerInBubble(t, func(call int, id string) (string, func(net.Conn)) {
			if call == 1 {
				return jsonAnswer("", id, "{}"), nil
			}
			return "HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: Upgrade\r\n\r\n", nil
		}, func(t *testing.T, s *rawServer) {
			began := time.Now()
			m := mcp.Request("1", mcp.ToolsCall, fmt.Appendf(nil, `{"name":%q}`, strings.Repeat("x", size)))
			if _, err := s.ups.Call(t.Context(), "up", plainUser("a"), m, nil); err == nil || time.Since(began) > 0 {
				t.Errorf("got %v after %v, want an error at once", err, time.Since(began))
			}
		})
	})
}

func TestDrainsGiveWayToCallsInASmallPool(t *testing.T) {
	forEachClient(t, func(t *testing.T, size int) {
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) { return openStream(id), nil }, func(t *testing.T, s *rawServer) {
			s.rec.Pool, s.rec.Revision = record.Pool{Size: 2}, 2
			for range 10 {
				s.callAtOnce(size)
				if n := s.openConnections(); n > 2 && size < 1<<10 || n > 3 { // the wire retains the connection of initialize
					t.Fatalf("%d connections in a pool of 2", n)
				}
			}
			time.Sleep(time.Second)
		})
	})
}
