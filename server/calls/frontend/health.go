package frontend

import (
	"net/http"
	"strings"
)

// isProbe reports whether the request is a health check. An MCP client that was given the base URL
// by mistake is not one: it gets the 404 that names the endpoints.
func (v *requestState) isProbe() bool {
	return (v.resource == readiness || v.resource == liveness) &&
		(v.r.Method == http.MethodGet || v.r.Method == http.MethodHead) &&
		!acceptsEvents(v.r.Header["Accept"]) && !wantsWebSocket(v.r)
}

// isNavigation reports whether a person opened the URL in a browser. Accepting HTML among other types
// is not enough, because HTTP libraries and uptime monitors do so too. Browsers send Sec-Fetch-Mode only
// to secure origins, and Upgrade-Insecure-Requests also to others.
func isNavigation(r *http.Request) bool {
	accept := r.Header.Get("Accept")
	if r.Method != http.MethodGet || !strings.Contains(accept, "text/html") {
		return false
	}
	return accept == "text/html" || r.Header.Get("Sec-Fetch-Mode") == "navigate" || r.Header.Get("Upgrade-Insecure-Requests") == "1"
}

// probe responds to a health check. The response has no details, so it needs no token and is safe
// for any Host header; load balancers send the node's IP address.
func (v *requestState) probe() {
	v.probed = true
	if v.r.URL.Query().Has("voter") { // a restart script must not mistake this check for the strict one
		v.json(http.StatusBadRequest, []byte(`{"status":"unsupported","hint":"send /readyz?voter=true to the admin port"}`+"\n"))
		return
	}
	healthy := v.f.host.Live
	if v.resource == readiness {
		healthy = v.f.ready
	}
	if healthy() {
		v.json(http.StatusOK, []byte(`{"status":"ok"}`+"\n"))
		return
	}
	v.json(http.StatusServiceUnavailable, []byte(`{"status":"failing"}`+"\n"))
}

func (f *Frontend) ready() bool { return !f.draining.Load() && f.host.Ready() }
