package frontend

import (
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A resourceKind is the kind of resource at a path.
type resourceKind uint8

const (
	resourceNone  resourceKind = iota
	endpoint                   // an MCP endpoint
	discovery                  // OAuth discovery
	events                     // the HTTP+SSE stream
	messages                   // the HTTP+SSE message endpoint
	readiness                  // health check: the node can serve MCP
	liveness                   // health check: the process needs no restart
	pages                      // where users connect their accounts, and sign clients in
	oauthEndpoint              // where clients register and get tokens
	registry                   // the MCP Registry API
	provisioning               // SCIM
)

const portalPath = "/portal"

// oauthPaths are the fallback paths that OAuth clients of earlier protocol versions try if they
// find no metadata.
var oauthPaths = map[string]bool{"/register": true, "/authorize": true, "/token": true}

// resourceKindOf is like the function resourceKindOf, and also knows the paths of the gateway's own
// authorization server.
func (f *Frontend) resourceKindOf(path string) (p resourceKind, alias string, find bool) {
	if f.c.SCIM != nil && isSCIM(path) {
		return provisioning, "", false
	}
	if f.c.OAuth != nil {
		switch path {
		case "/authorize":
			return pages, "", false
		case "/register", "/token", "/revoke":
			return oauthEndpoint, "", false
		}
	}
	return resourceKindOf(path)
}

// route returns path without the prefix of the public URL, whether or not an ingress removed it.
func (f *Frontend) route(path string) string {
	if f.prefix == portalPath && strings.TrimSuffix(path, "/") == portalPath { // the root, which is a health check
		return "/"
	}
	return weburl.Strip(path, f.prefix, func(path string) bool {
		p, _, _ := f.resourceKindOf(path)
		return p != resourceNone
	})
}

// resourceKindOf classifies path. For an endpoint, it also returns the server alias, if any, and
// whether it is a search endpoint. A trailing slash is ignored.
func resourceKindOf(path string) (p resourceKind, alias string, find bool) {
	path = strings.TrimSuffix(path, "/")
	switch path {
	case "", "/readyz", "/healthz", "/health":
		return readiness, "", false
	case "/livez":
		return liveness, "", false
	}
	if strings.HasPrefix(path, "/.well-known/") || oauthPaths[path] {
		return discovery, "", false
	}
	if path == "/v0.1/servers" || strings.HasPrefix(path, "/v0.1/servers/") {
		return registry, "", false
	}
	if path == portalPath || path == "/connections" || strings.HasPrefix(path, "/connections/") {
		return pages, "", false
	}
	path, _ = exchange.CutSelection(path)
	path, find = strings.CutSuffix(strings.TrimSuffix(path, exchange.StatelessSuffix), "/find")
	if rest, ok := strings.CutPrefix(path, "/servers/"); ok {
		slash := strings.IndexByte(rest, '/')
		if slash <= 0 {
			return resourceNone, "", false
		}
		alias, path = rest[:slash], rest[slash:]
	}
	for p, name := range resourceKindNames {
		if name != "" && path == name {
			return resourceKind(p), alias, find
		}
	}
	return resourceNone, "", false
}

// optionsOf returns the selection in the path of an endpoint, and whether the path ends in
// exchange.StatelessSuffix.
func optionsOf(path string) (only exchange.Selection, stateless bool) {
	path, only = exchange.CutSelection(strings.TrimSuffix(path, "/"))
	return only, strings.HasSuffix(path, exchange.StatelessSuffix)
}

// checkSelection returns an error if the path of q has an invalid selection.
func checkSelection(q *exchange.Request) error {
	if err := q.Only.Check(); err != nil {
		return callcause.With(callcause.UnknownPath, fault.As(err))
	}
	return nil
}

// resourceKindNames holds the path segment that follows the server name for each kind.
var resourceKindNames = [...]string{endpoint: "/mcp", events: "/sse", messages: "/messages"}

// pathOf is the inverse of resourceKindOf, for the endpoint of q.
func pathOf(p resourceKind, q *exchange.Request) string {
	path := resourceKindNames[p] + q.Only.Path()
	if q.Alias != "" {
		path = "/servers/" + q.Alias + path
	}
	if q.Find {
		path += "/find"
	}
	return path
}

// noSuchResource returns the error for an unknown path.
func (f *Frontend) noSuchResource(path string) error {
	err := fault.New(fault.NotFound, "path %s not found", path)
	if strings.Contains(path+"/", exchange.SelectionInfix) {
		return callcause.With(callcause.UnknownPath, err.
			WithHint("to select tools, use %[1]s/mcp/only/LIST or %[1]s/mcp/only/LIST/find; in LIST, %s", f.prefix, exchange.SelectionHint))
	}
	return callcause.With(callcause.UnknownPath, err.
		WithHint("MCP is at %[1]s/servers/{name}/mcp for a single server, and at %[1]s/mcp for all servers; the admin API uses a separate port", f.prefix))
}

// noMethod returns the error for an unsupported HTTP method.
func noMethod(method, why string) error {
	return fault.New(fault.MethodNotAllowed, "method %s is not allowed at this path", method).WithHint("%s", why)
}

func checkMethod(method string) error {
	switch method {
	case http.MethodPost, http.MethodGet, http.MethodDelete:
		return nil
	}
	return noMethod(method, "use POST to send a message, GET to open a session's stream, or DELETE to end a session")
}
