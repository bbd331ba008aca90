package admin

import (
	"net/http"
	"strings"
	"testing"
)

func TestConversionNeedsPut(t *testing.T) {
	const request = `POST /v1/openapi {"query":["key"],"document":"openapi: 3.0.0\npaths: {/a: {get: {parameters: [{name: key, in: query}]}, trace: {}}}"}`
	w := newTeams(t)
	w.must(secret, `POST /v1/access {"roles":[{"name":"putter","permissions":["upstreams.put"],"resources":["upstream/shop"]}]}`)
	got := w.must(w.as("bot putter"), request)
	if !strings.Contains(got, `{"name":"get_a","request":"GET /a","description":"GET /a"}`) || !strings.Contains(got, "TRACE is not allowed") {
		t.Errorf("got %s", got)
	}
	if got := w.request(w.as("bot viewer"), request); got.Code != http.StatusForbidden {
		t.Errorf("a viewer got %d %s", got.Code, got.Body)
	}
}
