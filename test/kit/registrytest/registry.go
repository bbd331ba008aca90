// Package registrytest provides an in-memory MCP registry for tests. Call [Registry.Publish], and serve
// the Registry over HTTP.
package registrytest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A Registry serves one page of latest versions, and single versions, below any path prefix. It does not
// validate entries. The zero value is empty.
type Registry struct {
	mu      sync.Mutex
	entries []entry // newest first
}

type entry struct {
	Name, Version string
	response      string
}

// Publish adds a server.json document as the latest version, or replaces the document of its version.
func (r *Registry) Publish(t testing.TB, status, document string) {
	t.Helper()
	e := entry{response: fmt.Sprintf(`{"server":%s,"_meta":{"io.modelcontextprotocol.registry/official":{"status":%q}}}`, document, status)}
	if err := json.Unmarshal([]byte(document), &e); err != nil {
		t.Fatal(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := r.find(e.Name, e.Version); i >= 0 {
		r.entries[i] = e
	} else {
		r.entries = slices.Insert(r.entries, 0, e)
	}
}

func (r *Registry) find(name, version string) int {
	return slices.IndexFunc(r.entries, func(e entry) bool { return e.Name == name && (e.Version == version || version == "latest") })
}

func (r *Registry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if strings.HasSuffix(request.URL.Path, "/v0.1/servers") {
		var found []string
		for i, e := range r.entries {
			if r.find(e.Name, "latest") == i && strings.Contains(e.Name, request.FormValue("search")) {
				found = append(found, e.response)
			}
		}
		fmt.Fprintf(w, `{"servers":[%s]}`, strings.Join(found, ","))
		return
	}
	_, path, _ := strings.Cut(request.URL.Path, "/v0.1/servers/")
	name, version, _ := strings.Cut(path, "/versions/")
	if i := r.find(name, version); i >= 0 {
		fmt.Fprint(w, r.entries[i].response)
	} else {
		http.NotFound(w, request)
	}
}
