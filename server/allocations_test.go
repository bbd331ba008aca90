//go:build !race

package server

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// TestAToolCallStaysWithinItsAllocationBudget guards the speed of the call path with counts, which do not
// vary as timings do. Before you raise a budget, compare with the last release in bench tools-call-before.
// The test is not parallel, because the counts cover the whole process.
func TestAToolCallStaysWithinItsAllocationBudget(t *testing.T) {
	for _, test := range []struct {
		name           string
		before, after  string // surround the upstream's result
		objects, bytes uint64
	}{
		{"JSON", "", "", 38, 6100},
		{"one event", "data: ", "\n\n", 38, 6100},
		{"a stream, which leaves the fast path", ": wait\n\ndata: ", "\n\n", 125, 18_400},
	} {
		t.Run(test.name, func(t *testing.T) {
			spec := adminapi.UpstreamSpec{Transport: "http", URL: serveRawUpstream(t, test.before, test.after)}
			c := testConfig(t, t.TempDir())
			c.Gateway.AllowPrivate = true
			p := start(t, c)
			if _, _, err := p.client(t, false).PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{Alias: "raw", UpstreamSpec: spec}); err != nil {
				t.Fatal(err)
			}
			objects, bytes := leastAllocations(rawCaller(t, p.mcp))
			if t.Logf("a call allocates %d objects and %d bytes", objects, bytes); objects > test.objects || bytes > test.bytes {
				t.Errorf("the budget is %d objects and %d bytes", test.objects, test.bytes)
			}
		})
	}
}

// leastAllocations returns what f allocates in the cheapest of many rounds. That excludes background work,
// and calls that a busy machine has delayed.
func leastAllocations(f func()) (objects, bytes uint64) {
	const rounds, calls = 100, 10
	objects, bytes = math.MaxUint64, math.MaxUint64
	var before, after runtime.MemStats
	for range rounds {
		runtime.ReadMemStats(&before)
		for range calls {
			f()
		}
		runtime.ReadMemStats(&after)
		objects = min(objects, (after.Mallocs-before.Mallocs)/calls)
		bytes = min(bytes, (after.TotalAlloc-before.TotalAlloc)/calls)
	}
	return objects, bytes
}

// rawCaller opens a session, and returns a function that calls a tool without allocating. The length
// of the arguments varies.
func rawCaller(t *testing.T, addr string) func() {
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	request := func(header, body string) []byte {
		return fmt.Appendf(nil, "POST /servers/raw/mcp HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\n"+
			"Accept: application/json\r\n%sContent-Length: %d\r\n\r\n%s", addr, secret, header, len(body), body)
	}
	_, _ = nc.Write(request("", `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"raw","version":"1"}}}`))
	r := bufio.NewReader(nc)
	res, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	var calls [][]byte
	for _, x := range []int{1, 22, 333} {
		text := fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"say","arguments":{"x":%d}}}`, x)
		calls = append(calls, request("Mcp-Session-Id: "+res.Header.Get(mcp.HeaderSession)+"\r\n", text))
	}
	var body []byte
	n := 0
	return func() {
		n++
		_, _ = nc.Write(calls[n%len(calls)]) // the read reports a broken connection
		if body, err = readRawBody(r, body); err != nil || !bytes.Contains(body, []byte("done")) {
			t.Fatalf("the response is %q, %v", body, err)
		}
	}
}

// serveRawUpstream starts an MCP server that responds to calls without allocating, and returns its URL.
func serveRawUpstream(t *testing.T, before, after string) string {
	l := listen(t)
	var conns sync.WaitGroup
	t.Cleanup(func() { l.Close(); conns.Wait() })
	conns.Go(func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			conns.Go(func() { respondRaw(nc, before, after) })
		}
	})
	return "http://" + l.Addr().String() + "/mcp"
}

func respondRaw(nc net.Conn, before, after string) {
	defer nc.Close()
	var text, out []byte
	r := bufio.NewReader(nc)
	for body, err := readRawBody(r, nil); err == nil; body, err = readRawBody(r, body) {
		outcome := `"error":{"code":-32601,"message":"unknown"}`
		switch string(mcp.Field(body, "method")) {
		case "":
			_, _ = io.WriteString(nc, "HTTP/1.1 405 Method Not Allowed\r\nContent-Length: 0\r\n\r\n")
			continue
		case `"notifications/initialized"`:
			_, _ = io.WriteString(nc, "HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n")
			continue
		case `"initialize"`:
			outcome = `"result":{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"raw","version":"1"}}`
		case `"tools/list"`:
			outcome = `"result":{"tools":[{"name":"say","inputSchema":{"type":"object"}}]}`
		case `"tools/call"`:
			outcome = `"result":{"content":[{"type":"text","text":"done"}]}`
		}
		text = append(append(append(text[:0], before...), `{"jsonrpc":"2.0","id":`...), mcp.Field(body, "id")...)
		text = append(append(append(append(text, ','), outcome...), '}'), after...)
		out = fmt.Appendf(out[:0], "HTTP/1.1 200 OK\r\nMcp-Session-Id: raw\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n", len(text))
		out = append(append(out, text...), "\r\n0\r\n\r\n"...)
		_, _ = nc.Write(out)
	}
}

// readRawBody reads an HTTP message, and returns its body in the memory of buf.
func readRawBody(r *bufio.Reader, buf []byte) ([]byte, error) {
	for length := 0; ; {
		line, err := r.ReadSlice('\n')
		if err != nil {
			return nil, err
		}
		if line = bytes.TrimSpace(line); len(line) == 0 {
			buf = slices.Grow(buf[:0], length)[:length]
			_, err = io.ReadFull(r, buf)
			return buf, err
		}
		if digits, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			length, _ = strconv.Atoi(string(digits))
		}
	}
}
