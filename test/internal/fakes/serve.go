package fakes

import (
	"compress/gzip"
	"context"
	"crypto/fips140"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"sync"
	"testing"

	"github.com/coder/websocket"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// DiscardLog hides the errors of a proxy whose node is killed during a response.
var DiscardLog = log.New(io.Discard, "", 0)

// ServeAt serves the handler that build returns for the server's own URL.
func ServeAt[H http.Handler](t *testing.T, build func(address string) H) (H, string) {
	web := clustertest.NewUnstartedServer(nil)
	h := build("http://" + web.Listener.Addr().String())
	web.Config.Handler, web.Config.ErrorLog = h, DiscardLog
	web.Start()
	t.Cleanup(func() {
		web.CloseClientConnections()
		web.Close()
	})
	return h, web.URL
}

// ServeLarge serves an MCP server that accepts large requests, and returns its URL.
func ServeLarge(t *testing.T, server *mcp.Server) string {
	s := clustertest.NewServer(Handler(t, server, &mcp.StreamableHTTPOptions{MaxRequestBodyBytes: 64 << 20}))
	t.Cleanup(s.Close)
	return s.URL
}

// ServeTools starts an MCP server whose tools return the X-Api-Key header, and returns its URL.
func ServeTools(t *testing.T, names ...string) string {
	server := mcp.NewServer(&mcp.Implementation{Name: "tools", Version: "1"}, nil)
	for _, name := range names {
		server.AddTool(&mcp.Tool{Name: name, InputSchema: json.RawMessage(`{"type":"object"}`)}, func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "key=" + r.Extra.Header.Get("X-Api-Key")}}}, nil
		})
	}
	_, url := ServeAt(t, func(string) http.Handler { return oauthtest.Streamable(true)(server) })
	return url
}

// StartServer starts a fakeserver.Server, and returns its URL.
func StartServer(t *testing.T, mode fakeserver.Mode) (*fakeserver.Server, string) {
	t.Helper()
	fake := fakeserver.New(t.Context(), mode)
	server := clustertest.NewServer(fake)
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	return fake, server.URL + "/mcp"
}

// AcceptWebSocket accepts a WebSocket connection. It suspends FIPS 140-only mode, which would reject
// the SHA-1 hash in the handshake.
func AcceptWebSocket(w http.ResponseWriter, r *http.Request) (ws *websocket.Conn, err error) {
	fips140.WithoutEnforcement(func() {
		ws, err = websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"mcp"}})
	})
	return ws, err
}

// A BodyRecorder stores the bodies of all requests, uncompressed.
type BodyRecorder struct{ clustertest.Output }

func (b *BodyRecorder) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var body io.Reader = r.Body
	if r.Header.Get("Content-Encoding") == "gzip" {
		var err error
		if body, err = gzip.NewReader(r.Body); err != nil {
			return
		}
	}
	_, _ = io.Copy(&b.Output, body)
}

// Handler serves a server of the Go SDK over streamable HTTP. It closes the remaining sessions when the
// test ends, because virtual time allows no goroutine to outlive the test.
func Handler(t *testing.T, server *mcp.Server, options *mcp.StreamableHTTPOptions) http.Handler {
	t.Cleanup(func() { closeSessions(server) })
	return mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, options)
}

// Stateful is like oauthtest.Streamable(false), but closes the sessions as Handler does.
func Stateful(t *testing.T) func(*mcp.Server) http.Handler {
	var servers sync.Map // each user has a server, which is created on demand
	t.Cleanup(func() {
		for server := range servers.Range {
			closeSessions(server.(*mcp.Server))
		}
	})
	return func(server *mcp.Server) http.Handler {
		servers.Store(server, true)
		return oauthtest.Streamable(false)(server)
	}
}

func closeSessions(server *mcp.Server) {
	for session := range server.Sessions() {
		_ = session.Close()
	}
}
