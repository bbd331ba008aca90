package administration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

const (
	serverKey = "key-0123456789"
	done      = "the-server-ran-it"
)

// servers holds an MCP server at /mcp, which requires serverKey, and a REST API at every other path.
type servers struct {
	url, teamURL string // two addresses, because a delegate cannot use the host of another team

	mu       sync.Mutex
	requests []string // that the REST API has received, as METHOD URI
}

func startServers(t *testing.T) *servers {
	s := new(servers)
	for _, url := range []*string{&s.url, &s.teamURL} {
		server := clustertest.NewServer(s)
		t.Cleanup(server.Close)
		*url = server.URL
	}
	return s
}

func (s *servers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch {
	case !strings.HasSuffix(r.URL.Path, "/mcp"):
		s.mu.Lock()
		defer s.mu.Unlock()
		s.requests = append(s.requests, r.Method+" "+r.URL.RequestURI())
		fmt.Fprintf(w, `{"result":%q}`, done)
	case r.URL.Path != "/mcp", r.Host == "elsewhere":
		w.WriteHeader(http.StatusNotFound)
	case r.Header.Get("X-Key") != serverKey:
		w.WriteHeader(http.StatusUnauthorized)
	default:
		serveMCP(w, r)
	}
}

func serveMCP(w http.ResponseWriter, r *http.Request) {
	var m struct {
		ID     json.RawMessage
		Method string
	}
	if r.Method != http.MethodPost || json.NewDecoder(r.Body).Decode(&m) != nil {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	result, known := map[string]string{
		"initialize": `{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"wiki","version":"1"}}`,
		"ping":       `{}`,
		"tools/list": `{"tools":[{"name":"read","inputSchema":{"type":"object","properties":{"amount":{"type":"integer"}}},"annotations":{"readOnlyHint":true}},{"name":"edit","inputSchema":{"type":"object"}}]}`,
		"tools/call": `{"content":[{"type":"text","text":"` + done + `"}]}`,
	}[m.Method]
	switch {
	case m.ID == nil:
		w.WriteHeader(http.StatusAccepted)
	case known:
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, m.ID, result)
	default:
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"error":{"code":-32601,"message":"unknown method"}}`, m.ID)
	}
}

// take returns the requests since the previous call.
func (s *servers) take() (requests []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	requests, s.requests = s.requests, nil
	return requests
}
