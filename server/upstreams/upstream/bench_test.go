package upstream_test

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

var (
	benchCall   = []byte(`{"jsonrpc":"2.0","id":123456,"method":"tools/call","params":{"name":"echo","arguments":{"text":"hello hello hello"}}}`)
	benchResult = []byte(`{"content":[{"type":"text","text":"hello hello hello"}]}`)
)

// nativeUpstream answers at once, over real TCP.
func nativeUpstream(b *testing.B) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body)
		m, err := mcp.Parse(data, mcp.Inbound)
		switch {
		case err != nil:
			w.WriteHeader(http.StatusBadRequest)
		case m.Kind() != mcp.KindRequest:
			w.WriteHeader(http.StatusAccepted)
		default:
			w.Header().Set("Content-Type", "application/json")
			result := benchResult
			if m.Method() == mcp.Initialize {
				w.Header().Set("Mcp-Session-Id", "s")
				result = []byte(`{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"n","version":"1"}}`)
			}
			w.Write(mcp.Answer(m.ID(), result).Bytes())
		}
	}))
	b.Cleanup(server.Close)
	return server
}

// BenchmarkCall is a tools/call with a JSON answer; BenchmarkPlain is what
// net/http alone costs for the same bytes against the same server.
func BenchmarkCall(b *testing.B) {
	server := nativeUpstream(b)
	ups := upstream.NewTest(upstream.TestConfig{AllowPrivate: true, Lookup: func(string) (record.Upstream, error) {
		return record.Upstream{Alias: "up", Transport: "http", URL: server.URL, Revision: 1}, nil
	}})
	m, err := mcp.Parse(benchCall, mcp.Inbound)
	if err != nil {
		b.Fatal(err)
	}
	c := user("a")
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := ups.Call(b.Context(), "up", c, m, nil); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func BenchmarkPlain(b *testing.B) {
	server := nativeUpstream(b)
	transport := &http.Transport{MaxIdleConnsPerHost: 256, DisableCompression: true}
	defer transport.CloseIdleConnections()
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			req, err := http.NewRequestWithContext(b.Context(), http.MethodPost, server.URL, bytes.NewReader(benchCall))
			if err != nil {
				b.Fatal(err)
			}
			req.Header.Set("Content-Type", "application/json")
			req.Header.Set("Accept", "application/json, text/event-stream")
			res, err := transport.RoundTrip(req)
			if err != nil {
				b.Fatal(err)
			}
			if _, err := io.ReadAll(res.Body); err != nil {
				b.Fatal(err)
			}
			res.Body.Close()
		}
	})
}

// BenchmarkCallOverTCP is a tools/call among many at once on one connection, server included.
func BenchmarkCallOverTCP(b *testing.B) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	var running sync.WaitGroup
	b.Cleanup(func() { ln.Close(); running.Wait() })
	running.Go(func() {
		for nc, err := ln.Accept(); err == nil; nc, err = ln.Accept() {
			running.Go(func() { answerLines(nc) })
		}
	})
	rec := record.Upstream{Alias: "up", Transport: record.TransportTCP, URL: "tcp://" + ln.Addr().String(), Revision: 1}
	ups := upstream.NewTest(upstream.TestConfig{AllowPrivate: true, Lookup: func(string) (record.Upstream, error) { return rec, nil }})
	running.Go(func() { _ = ups.Run(b.Context()) })
	m, err := mcp.Parse(benchCall, mcp.Inbound)
	if err != nil {
		b.Fatal(err)
	}
	asked := modernUser("alice")
	asked.Capabilities = []byte(`{"roots":{},"elicitation":{"form":{}}}`)
	for name, c := range map[string]upstream.Caller{"legacy": user("a"), "modern": asked} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(128)
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if _, err := ups.Call(b.Context(), "up", c, m, nil); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}

func answerLines(nc net.Conn) {
	defer nc.Close()
	r, w := bufio.NewReader(nc), bufio.NewWriter(nc)
	for line, err := r.ReadBytes('\n'); err == nil; line, err = r.ReadBytes('\n') {
		if m, err := mcp.Parse(line, mcp.Inbound); err == nil && m.Kind() == mcp.KindRequest {
			result := benchResult
			if m.Method() == mcp.Initialize {
				result = []byte(`{"protocolVersion":"2025-11-25"}`)
			}
			w.Write(append(mcp.Answer(m.ID(), result).Bytes(), '\n'))
		}
		if r.Buffered() == 0 {
			w.Flush()
		}
	}
}
