package front

import "net/http"

// isProbe reports whether the request is a health check. An MCP client that was given the base URL
// by mistake is not one: it gets the 404 that names the endpoints.
func (v *requestState) isProbe() bool {
	return (v.resource == readiness || v.resource == liveness) &&
		(v.r.Method == http.MethodGet || v.r.Method == http.MethodHead) &&
		!acceptsEvents(v.r.Header["Accept"]) && !wantsWebSocket(v.r)
}

// probe responds to a health check. The response has no details, so it needs no token and is safe
// for any Host header; load balancers send the node's IP address.
func (v *requestState) probe() {
	v.probed = true
	if v.r.URL.Query().Has("voter") { // a restart script must not mistake this check for the strict one
		v.json(http.StatusBadRequest, []byte(`{"status":"unsupported","hint":"send /readyz?voter=true to the admin port"}`+"\n"))
		return
	}
	healthy := v.f.c.Live
	if v.resource == readiness {
		healthy = v.f.ready
	}
	if healthy() {
		v.json(http.StatusOK, []byte(`{"status":"ok"}`+"\n"))
		return
	}
	v.json(http.StatusServiceUnavailable, []byte(`{"status":"failing"}`+"\n"))
}

func (f *Front) ready() bool { return !f.draining.Load() && f.c.Ready() }
