package fakes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"
)

// Billing is an MCP server with the tools lookup and refund. It can rename refund and its argument, and
// announces no change.
type Billing struct {
	mu             sync.Mutex
	tool, argument string
	refunds        int
}

// StartBilling returns a Billing and its URL.
func StartBilling(t *testing.T) (*Billing, string) {
	return ServeAt(t, func(string) *Billing { return &Billing{tool: "refund", argument: "amount"} })
}

// Rename sets the names of the tool that refunds, and of its argument.
func (s *Billing) Rename(tool, argument string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tool, s.argument = tool, argument
}

// TakeRefunds returns the number of refunds since the previous call.
func (s *Billing) TakeRefunds() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, s.refunds = s.refunds, 0
	return n
}

func (s *Billing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m struct {
		ID     json.RawMessage
		Method string
		Params struct{ Name string }
	}
	if r.Method != http.MethodPost || json.NewDecoder(r.Body).Decode(&m) != nil {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	if m.ID == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, m.ID, s.respond(m.Method, m.Params.Name))
}

func (s *Billing) respond(method, tool string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case method == "initialize":
		return `"result":{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"billing","version":"1"}}`
	case method == "ping":
		return `"result":{}`
	case method == "tools/list":
		return fmt.Sprintf(`"result":{"tools":[{"name":"lookup","inputSchema":{"type":"object"}},`+
			`{"name":%q,"inputSchema":{"type":"object","properties":{%q:{"type":"integer"}}}}]}`, s.tool, s.argument)
	case method == "tools/call" && tool == "lookup":
		return `"result":{"content":[{"type":"text","text":"found"}]}`
	case method == "tools/call" && tool == s.tool:
		s.refunds++
		return `"result":{"content":[{"type":"text","text":"refunded"}]}`
	}
	return `"error":{"code":-32601,"message":"unknown method or tool"}`
}
