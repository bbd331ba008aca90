package cluster

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestAPatchChangesOnlyItsFieldsAndNoOwner(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		var query atomic.Value
		api := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			query.Store(r.URL.RawQuery)
			http.NotFound(w, r)
		}))
		defer api.Close()
		c := clustertest.New(t, "e2e", 1)
		c.StartAll()
		c.Must("upstreams", "add", "crm", api.URL+"/mcp?api_key=hush", "--wait", "0", "--host-header", "a.example", "--forward-header", "X-A")
		c.WriteFile("owned.yaml", `{"kind":"limit","name":"calls","spec":{"limit":5,"window":"1m"}}`)
		c.Says(0, "apply -f owned.yaml --owner platform")

		c.WriteFile("crm.yaml", "kind: upstream\nname: crm\nspec:\n  pin: changes\n  host_header: null\n")
		c.Says(0, "apply --patch -f crm.yaml")
		if export := c.Says(0, "export", "pin: changes", "X-A"); strings.Contains(export, "host_header") {
			t.Errorf("null did not reset the field:\n%s", export)
		}
		query.Store("")
		c.Run("upstreams", "test", "crm")
		if got := query.Load(); got != "api_key=hush" {
			t.Errorf("after the patch, the server receives the query %q", got)
		}
		if owners := c.Says(0, "owners"); strings.Contains(owners, "crm") {
			t.Errorf("the patch gave its object an owner:\n%s", owners)
		}

		c.WriteFile("calls.yaml", `{"kind":"limit","name":"calls","spec":{"limit":7}}`)
		c.Says(5, "apply --patch -f calls.yaml", "owner platform", "--force")
		c.Says(0, "apply --patch -f calls.yaml --force")
		c.Says(0, "apply -f owned.yaml --owner platform", "reverts a forced change")

		c.Says(2, "apply --patch -f calls.yaml --owner platform", "cannot be used with owner")
		for spec, want := range map[string]string{
			"\n  pin:\n":       "spec.pin has no value",
			"{url_env: URL}":   "cannot have url_file or url_env",
			"{pinn: changes}":  "pinn",
			"{pin: sometimes}": "pin",
			"[1]":              "not an object",
		} {
			c.WriteFile("bad.yaml", "kind: upstream\nname: crm\nspec: "+spec)
			c.Says(2, "apply --patch -f bad.yaml", want)
		}
	})
}
