package frontend

import (
	"net/http"
	"strings"
)

// CORS response headers (Fetch Standard). There is no Access-Control-Allow-Credentials: the MCP
// port does not use cookies, and a page must not gain the use of the cookies of an ingress.
const (
	corsMethods = "GET, POST, DELETE, OPTIONS"
	corsHeaders = "Authorization, Content-Type, Accept, MCP-Protocol-Version, Mcp-Session-Id, Last-Event-ID, Mcp-Method, Mcp-Name"
	corsExpose  = "Mcp-Session-Id, MCP-Protocol-Version, WWW-Authenticate, Retry-After, RateLimit, RateLimit-Policy, Allow, " + HeaderRequestID
	corsMaxAge  = "7200" // seconds
)

var (
	exposed       = []string{corsExpose}
	varyOrigin    = []string{"Origin"}
	varyPreflight = []string{"Origin, Access-Control-Request-Method, Access-Control-Request-Headers, Access-Control-Request-Private-Network"}
)

// share lets the page that sent r read the response. The caller has checked the page's origin.
func share(h http.Header, r *http.Request) {
	if origin := r.Header["Origin"]; len(origin) == 1 {
		h["Access-Control-Allow-Origin"] = origin
		h["Access-Control-Expose-Headers"] = exposed
		h["Vary"] = varyOrigin
	}
}

// preflight responds to OPTIONS from an allowed origin. It allows every request header: the origin
// and the token decide on access, and tracing libraries add headers that no list can anticipate.
func preflight(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Allow", corsMethods)
	h["Vary"] = varyPreflight
	if r.Header.Get("Origin") != "" {
		h.Set("Access-Control-Allow-Methods", corsMethods)
		h.Set("Access-Control-Allow-Headers", allowedHeaders(r.Header["Access-Control-Request-Headers"]))
		h.Set("Access-Control-Max-Age", corsMaxAge)
		if r.Header.Get("Access-Control-Request-Private-Network") == "true" {
			h.Set("Access-Control-Allow-Private-Network", "true")
		}
	}
	w.WriteHeader(http.StatusNoContent)
}

// allowedHeaders returns the MCP headers followed by the requested header names. Browsers cache
// the list, which saves preflights later in a session. MaxHeader limits its length.
func allowedHeaders(requested []string) string {
	names := []string{corsHeaders}
	for _, line := range requested {
		for name := range strings.SplitSeq(line, ",") {
			if name = strings.TrimSpace(name); isToken(name) {
				names = append(names, name)
			}
		}
	}
	return strings.Join(names, ", ")
}

// isToken reports whether s is an RFC 9110 token, and thus a valid header name.
func isToken(s string) bool {
	for i := range len(s) {
		c := s[i]
		if c <= ' ' || c >= 0x7f || strings.IndexByte(`"(),/:;<=>?@[\]{}`, c) >= 0 {
			return false
		}
	}
	return s != ""
}
