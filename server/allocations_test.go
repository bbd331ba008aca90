//go:build !race

package server

import (
	"bufio"
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// TestAToolCallStaysWithinItsAllocationBudget guards the speed of the call path with counts, which do not
// vary as timings do. Before you raise a budget, compare with the last release in bench tools-call-before.
// The test is not parallel, because the counts cover the whole process.
func TestAToolCallStaysWithinItsAllocationBudget(t *testing.T) {
	prereq.Inlining(t)
	for _, test := range []struct {
		name           string
		before, after  string // surround the upstream's result
		production     int    // if not 0, the size of a result through /mcp, with a JWT, an enforced role and the audit log
		objects, bytes uint64
	}{
		{"JSON", "", "", 0, 38, 6500},
		{"one event", "data: ", "\n\n", 0, 38, 6500},
		{"a stream, which leaves the fast path", ": wait\n\ndata: ", "\n\n", 0, 124, 18_450},
		{"the production path", "event: message\r\ndata: ", "\r\n\r\n", 4000, 49, 11_500},
		{"a large result, whose buffer is reused", "event: message\r\ndata: ", "\r\n\r\n", 64_000, 140, 24_000},
	} {
		t.Run(test.name, func(t *testing.T) {
			var call func()
			if test.production > 0 {
				p := startWithUsers(t, serveRawUpstream(t, test.before, test.after, strings.Repeat("done", test.production/len("done"))))
				call = dialRaw(t, p.mcp, "/mcp", jwtOf("ann")).caller("raw__say")
			} else {
				p := startWithUpstream(t, testConfig(t, t.TempDir()), serveRawUpstream(t, test.before, test.after, "done"))
				call = dialRaw(t, p.mcp, "/servers/raw/mcp", secret).caller("say")
			}
			objects, bytes := leastAllocations(call)
			if t.Logf("a call allocates %d objects and %d bytes", objects, bytes); objects > test.objects || bytes > test.bytes {
				t.Errorf("the budget is %d objects and %d bytes", test.objects, test.bytes)
			}
		})
	}
}

// startWithUpstream starts a node with the server at url as the upstream "raw".
func startWithUpstream(t *testing.T, c Config, url string) *instance {
	c.Gateway.AllowPrivate = true
	p := start(t, c)
	spec := adminapi.UpstreamSpec{Transport: "http", URL: url}
	if _, _, err := p.client(t, false).PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{Alias: "raw", UpstreamSpec: spec}); err != nil {
		t.Fatal(err)
	}
	return p
}

const rawIssuer = "https://idp.example"

// startWithUsers is like startWithUpstream, for a node that accepts jwtOf, enforces roles and audits calls.
func startWithUsers(t *testing.T, url string) *instance {
	c := testConfig(t, t.TempDir())
	c.Auth.Issuers = []auth.Issuer{{Name: "idp", Issuer: rawIssuer, Audiences: []string{"gateway"}, Secret: []byte(secret)}}
	p := startWithUpstream(t, c, url)
	admin := p.client(t, false)
	_, _, accessErr := admin.ChangeAccess(t.Context(), &adminapi.ChangeAccessRequest{
		Settings: &adminapi.AccessSettingsChange{Mode: "enforce"},
		Roles:    []adminapi.RoleSpec{{Name: "caller", Permissions: []string{"tools.call"}, Resources: []string{"tool/raw/*", "!tool/raw/secret"}}},
		Grants:   []adminapi.GrantSpec{{Subject: "anyone", Role: "caller"}},
	})
	_, _, auditErr := admin.PutAuditSettings(t.Context(), &adminapi.PutAuditSettingsRequest{Calls: true})
	if err := errors.Join(accessErr, auditErr); err != nil {
		t.Fatal(err)
	}
	return p
}

func jwtOf(subject string) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"iss":%q,"aud":"gateway","sub":%q,"exp":%d}`, rawIssuer, subject, time.Now().Add(time.Hour).Unix())
	text := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(claims)
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return text + "." + encode(mac.Sum(nil))
}

// leastAllocations returns what f allocates in the cheapest of many rounds. That excludes background work,
// and calls that a busy machine has delayed.
func leastAllocations(f func()) (objects, bytes uint64) {
	const rounds, calls = 100, 10
	objects, bytes = math.MaxUint64, math.MaxUint64
	for range 300 { // small request IDs take fewer allocations
		f()
	}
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

// caller opens a session, and returns a function that calls a tool without allocating. The length
// of the arguments varies.
func (c *rawClient) caller(tool string) func() {
	c.initialize()
	t, nc, r := c.t, c.Conn, bufio.NewReader(c.Conn)
	var calls [][]byte
	for _, x := range []int{1, 22, 333} {
		calls = append(calls, c.post(fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":{"x":%d}}}`, tool, x)))
	}
	var err error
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
func serveRawUpstream(t *testing.T, before, after, result string) string {
	l := listen(t)
	var conns sync.WaitGroup
	t.Cleanup(func() { l.Close(); conns.Wait() })
	conns.Go(func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			conns.Go(func() { respondRaw(nc, before, after, `"result":{"content":[{"type":"text","text":"`+result+`"}]}`) })
		}
	})
	return "http://" + l.Addr().String() + "/mcp"
}

func respondRaw(nc net.Conn, before, after, result string) {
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
			outcome = result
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
