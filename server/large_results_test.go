package server

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// repeatingServer responds to a call with its argument text, repeated as often as the argument times says. It
// responds with an event stream if that number is even.
func repeatingServer(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	times, _ := strconv.Atoi(string(mcp.Field(body, "params", "arguments", "times")))
	outcome := `"error":{"code":-32601,"message":"unknown"}`
	switch string(mcp.Field(body, "method")) {
	case "":
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	case `"notifications/initialized"`:
		w.WriteHeader(http.StatusAccepted)
		return
	case `"initialize"`:
		outcome = `"result":{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"raw","version":"1"}}`
	case `"tools/list"`:
		outcome = `"result":{"tools":[{"name":"say","inputSchema":{"type":"object"}}]}`
	case `"tools/call"`:
		text, _ := mcp.Text(mcp.Field(body, "params", "arguments", "text"))
		outcome = `"result":{"content":[{"type":"text","text":"` + strings.Repeat(text, times) + `"}]}`
	}
	response := fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,%s}`, mcp.Field(body, "id"), outcome)
	if times%2 == 0 {
		response = "data: " + response + "\n\n"
	}
	_, _ = io.WriteString(w, response)
}

// Large results share their buffers, and TLS connections their write queues.
func TestConcurrentLargeResultsReachTheirOwnCallers(t *testing.T) {
	t.Parallel()
	upstream, certified := httptest.NewServer(http.HandlerFunc(repeatingServer)), httptest.NewTLSServer(nil)
	t.Cleanup(upstream.Close)
	t.Cleanup(certified.Close)
	c := testConfig(t, t.TempDir())
	c.MCPTLS, c.Gateway.AllowPrivate = &tls.Config{Certificates: certified.TLS.Certificates}, true
	p := start(t, c)
	spec := adminapi.UpstreamSpec{Transport: "http", URL: upstream.URL}
	if _, _, err := p.client(t, false).PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{Alias: "raw", UpstreamSpec: spec}); err != nil {
		t.Fatal(err)
	}
	var callers sync.WaitGroup
	for caller := range 8 {
		transport := certified.Client().Transport.(*http.Transport).Clone()
		transport.ForceAttemptHTTP2 = caller%2 == 1
		defer transport.CloseIdleConnections()
		session := ""
		post := func(message string) []byte {
			r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+p.mcp+"/servers/raw/mcp", strings.NewReader(message))
			r.Header = http.Header{"Authorization": {"Bearer " + secret}, "Accept": {"application/json, text/event-stream"}}
			if session != "" {
				r.Header.Set(mcp.HeaderSession, session)
			}
			response, err := transport.RoundTrip(r)
			if err != nil {
				return []byte(err.Error())
			}
			defer response.Body.Close()
			if response.ProtoMajor != 1+caller%2 {
				t.Errorf("caller %d uses %s", caller, response.Proto)
			}
			if session == "" {
				session = response.Header.Get(mcp.HeaderSession)
			}
			body, _ := io.ReadAll(response.Body)
			return body
		}
		callers.Go(func() {
			post(`{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"t","version":"1"}}}`)
			r := rand.New(rand.NewPCG(uint64(caller), 0))
			for i := range 30 {
				id, text, times := strconv.Quote(strings.Repeat("i", 1+r.IntN(16))), fmt.Sprintf("%d-%02d ", caller, i), 1500+r.IntN(40_000)
				got := post(fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"method":"tools/call","params":{"name":"say","arguments":{"text":%q,"times":%d}}}`, id, text, times))
				if want := `{"jsonrpc":"2.0","id":` + id + `,"result":{"content":[{"type":"text","text":"` + strings.Repeat(text, times) + `"}]}}`; !bytes.Contains(got, []byte(want)) {
					t.Errorf("call %q got %d bytes: %.200s", text, len(got), got)
				}
			}
		})
	}
	callers.Wait()
}
