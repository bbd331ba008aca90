package fakes

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
)

// A Ledger is an MCP server whose tool search returns its query and the current version. The tool
// update raises the version.
type Ledger struct{ Version atomic.Int64 }

func (l *Ledger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m struct {
		ID     json.RawMessage
		Method string
		Params struct {
			Name      string
			Arguments struct{ Q string }
		}
	}
	if json.NewDecoder(io.LimitReader(r.Body, 1<<20)).Decode(&m) != nil {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	result := `{}`
	switch m.Method {
	case "initialize":
		result = `{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"ledger","version":"1"}}`
	case "tools/list":
		result = `{"tools":[{"name":"search","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}},{"name":"update","inputSchema":{"type":"object"}}]}`
	case "tools/call":
		if m.Params.Name == "update" {
			l.Version.Add(1)
		}
		result = fmt.Sprintf(`{"content":[{"type":"text","text":%q}]}`, l.Result(m.Params.Arguments.Q))
	}
	if m.ID == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, m.ID, result)
}

// Result returns the current result of a search.
func (l *Ledger) Result(q string) string {
	return fmt.Sprintf("confidential %s at %d", q, l.Version.Load())
}
