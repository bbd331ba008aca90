package fakes

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A Counted is the demo server with a count of the calls of the tool count, by key.
type Counted struct {
	*httptest.Server
	Mu    sync.Mutex
	Calls map[string]int // by key

	Slow atomic.Int64 // calls of that tool that it works on
}

func (u *Counted) count(body []byte) {
	var m struct {
		Method string
		Params struct {
			Name      string
			Arguments struct{ Key string }
		}
	}
	if json.Unmarshal(body, &m) != nil || m.Method != "tools/call" || m.Params.Name != "count" {
		return
	}
	u.Mu.Lock()
	defer u.Mu.Unlock()
	u.Calls[m.Params.Arguments.Key]++
}

// StartCounted starts a Counted until the test ends.
func StartCounted(t *testing.T) *Counted {
	t.Helper()
	u := &Counted{Calls: make(map[string]int)}
	server := demo.New()
	u.Server = clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		// The server rejects a modern call without the header of its key, before the tool runs.
		if r.Header.Get("Mcp-Protocol-Version") != "2026-07-28" || r.Header.Get("Mcp-Param-Key") != "" || !bytes.Contains(body, []byte(`"key"`)) {
			u.count(body)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte(`"name":"slow"`)) {
			u.Slow.Add(1)
			defer u.Slow.Add(-1)
		}
		server.ServeHTTP(w, r)
	}))
	t.Cleanup(func() {
		server.Close()
		u.CloseClientConnections()
		u.Close()
	})
	return u
}

// CheckOnceEach fails the test if a call ran twice.
func (u *Counted) CheckOnceEach(t *testing.T) {
	t.Helper()
	u.Mu.Lock()
	defer u.Mu.Unlock()
	for key, times := range u.Calls {
		if times > 1 {
			t.Errorf("call %s was done %d times", key, times)
		}
	}
}

// Clients returns the number of clients that have called the tool count.
func (u *Counted) Clients() (n int) {
	u.Mu.Lock()
	defer u.Mu.Unlock()
	for key := range u.Calls {
		if strings.HasSuffix(key, "-0") { // as load.mjs names its first
			n++
		}
	}
	return n
}
