package cluster

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// An earlier release has stored operations like these, without the API's other routes.
func TestStatusNamesRESTUpstreamsThatNeedADecisionAboutSlashes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		api := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.RequestURI) }))
		defer api.Close()
		c := clustertest.Start(t, 1)
		c.WriteFile("api.yaml", `{"kind":"upstream","name":"git","spec":{"url":"`+api.URL+`","operations":[
			{"name":"project","request":"GET /projects/{id}","arguments":{"id":{"in":"path"}}},
			{"name":"keys","request":"GET /projects/{n}/keys","arguments":{"n":{"in":"path","schema":{"type":"integer"}}}}]}}`)
		c.Says(0, "apply -f api.yaml")
		c.Says(0, "status", "upstream git needs a decision", "arguments id,")

		c.Says(0, "upstreams set git --slashes id=encoded --force")
		if said := c.Says(0, "status"); strings.Contains(said, "decision") {
			t.Errorf("after the decision:\n%s", said)
		}
		c.Says(0, "tools call git__project id=group/app", "/projects/group%2Fapp")
		if out, stderr, _ := c.Run("tools", "call", "git__project", "id=7/keys"); !strings.Contains(out+stderr, "another operation") {
			t.Errorf("a value has selected another tool: %s%s", out, stderr)
		}
	})
}
