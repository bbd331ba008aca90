package frontend

import (
	"net/http"

	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const registryMethods = "GET, HEAD, OPTIONS"

// serveRegistry admits a request to the Registry API. A token is optional, because editors send none.
// An invalid token is rejected, or a mirror would conclude that its private listings were removed.
func (v *requestState) serveRegistry() error {
	h := v.w.Header()
	switch v.r.Method {
	case http.MethodGet, http.MethodHead:
	case http.MethodOptions:
		h.Set("Access-Control-Allow-Methods", registryMethods)
		h.Set("Access-Control-Allow-Headers", allowedHeaders(v.r.Header["Access-Control-Request-Headers"]))
		h.Set("Access-Control-Max-Age", corsMaxAge)
		v.respondEmpty(http.StatusNoContent)
		return nil
	default:
		h.Set("Allow", registryMethods)
		v.json(http.StatusMethodNotAllowed, []byte(`{"error":"this registry is read-only","hint":"to publish a server, run: mcpraft listings put"}`+"\n"))
		return nil
	}
	if v.r.Header["Authorization"] != nil || v.r.Header[auth.HeaderAPIKey] != nil {
		path := v.path
		v.path = resourceKindNames[endpoint] // the token's audience
		if err := v.authenticate(); err != nil {
			return err
		}
		v.path = path
	}
	v.serveWith(v.f.host.Registry)
	return nil
}
