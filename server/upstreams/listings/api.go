package listings

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"regexp"
	"strings"

	apiv0 "github.com/modelcontextprotocol/registry/pkg/api/v0"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// routePattern matches a decoded path, and captures the name and the version. A name has exactly one
// slash, so it does not matter whether a proxy has decoded %2F.
var routePattern = regexp.MustCompile(`^/v0\.1/servers(?:/([^/]+/[^/]+)/versions(?:/(.+))?)?$`)

// errNotFound is the same for hidden and unknown names.
var errNotFound = fault.New(fault.NotFound, "server not found").WithHint("GET /v0.1/servers lists the names and their current versions")

// Serve serves a GET request of the Registry API. path is its path without the prefix of the public URL.
// q.Caller is zero for an anonymous request.
func (x *Index) Serve(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request) {
	w.Header().Set("Content-Type", "application/json")
	body, err := x.respond(r, path, &q.Caller)
	if err != nil {
		writeError(w, fault.As(err))
		return
	}
	_, _ = body.WriteTo(w) // fails only if the client is gone
}

// respond returns a body whose parts are shared with the index, so that slow readers hold little memory.
func (x *Index) respond(r *http.Request, path string, c *exchange.Caller) (net.Buffers, error) {
	route := routePattern.FindStringSubmatch(strings.TrimSuffix(path, "/"))
	if route == nil {
		return nil, errNotFound
	}
	q, err := parseQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	name, version := route[1], route[2]
	if name == "" {
		entries, err := x.Visible(r.Context(), c)
		return listOf(q.page(entries)), err
	}
	e, err := x.findConfirmed(r.Context(), c, name, &query{version: version, deleted: q.deleted})
	switch {
	case err != nil:
		return nil, err
	case version == "":
		return listOf([]*Entry{e}, ""), nil
	}
	return net.Buffers{e.response}, nil
}

// findConfirmed reports a missing entry only after the leader has confirmed that the replica is
// current, because an editor disables a server that its registry does not have.
func (x *Index) findConfirmed(ctx context.Context, c *exchange.Caller, name string, q *query) (*Entry, error) {
	if e, err := x.find(ctx, c, name, q); fault.Of(err) != fault.NotFound {
		return e, err
	}
	view, err := x.newest.Read(ctx)
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot look up the server on this node right now").WithHint("use another node, or try again")
	}
	view.Close()
	return x.find(ctx, c, name, q)
}

func (x *Index) find(ctx context.Context, c *exchange.Caller, name string, q *query) (*Entry, error) {
	entries, err := x.Visible(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if e.RegistryName == name && q.matches(e) {
			return e, nil
		}
	}
	return nil, errNotFound
}

// listOf returns the JSON of an apiv0.ServerListResponse.
func listOf(entries []*Entry, next string) net.Buffers {
	body := net.Buffers{[]byte(`{"servers":[`)}
	for i, e := range entries {
		if i > 0 {
			body = append(body, []byte(","))
		}
		body = append(body, e.response)
	}
	metadata, _ := json.Marshal(apiv0.Metadata{NextCursor: next, Count: len(entries)}) // always encodes
	return append(body, []byte(`],"metadata":`), metadata, []byte("}"))
}

func writeError(w http.ResponseWriter, e *fault.Error) {
	if e.Kind.Retryable() {
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(e.Kind.Status())
	_ = json.NewEncoder(w).Encode(struct { // fails only if the client is gone
		Error string `json:"error"`
		Hint  string `json:"hint,omitempty"`
	}{e.Message, e.Hint})
}
