package cluster

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestAChangedOperationIsUnavailableUntilAVersionIsChosen(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		api := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.RequestURI) }))
		defer api.Close()
		c := clustertest.New(t, "e2e", 1)
		c.EnableArchive()
		c.StartAll()
		c.AwaitBackup()
		apply := func(tenant, description string) {
			c.WriteFile("api.yaml", `{"kind":"upstream","name":"shop","spec":{"url":"`+api.URL+`","operations":[
				{"name":"orders","request":"GET /orders","arguments":{"tenant":{"in":"query"`+tenant+`}}},
				{"name":"bills","request":"GET /bills","arguments":{"tenant":{"in":"query"`+tenant+`}}},
				{"name":"ping","request":"GET /ping","description":"`+description+`"}]}}`)
			c.Says(0, "apply -f api.yaml --wait")
		}
		apply("", "old")
		c.Must("pitr", "label", "point")
		apply(`,"value":"north"`, "new")
		plan := c.RestoreWithPlan("point", true)
		if len(plan.Revocations) != 2 {
			t.Fatalf("the plan is %+v", plan)
		}
		c.Says(0, "tools call shop__ping", "/ping")
		c.Says(0, "status", "tool/shop/orders is unavailable since a restore", "mcpraft tools unhide tool/shop/bills")
		c.Says(3, "tools call shop__orders tenant=south", "is unavailable since a restore")

		c.Says(0, strings.TrimPrefix(plan.Revocations[0].Undo, "mcpraft "))
		c.Says(0, "tools call shop__bills tenant=south", "/bills?tenant=south")

		input, commands, _ := strings.Cut(plan.Revocations[1].UseLater, "' | ")
		c.WriteFile("later.json", strings.TrimPrefix(input, "printf %s '"))
		for command := range strings.SplitSeq(strings.Replace(commands, "--operation -", "--operation later.json", 1), " && ") {
			c.Says(0, strings.TrimPrefix(command, "mcpraft "))
		}
		c.Says(0, "tools call shop__orders", "/orders?tenant=north")
		if said := c.Says(0, "status"); strings.Contains(said, "since a restore") {
			t.Errorf("after the choices:\n%s", said)
		}
		c.WriteFile("other.json", `{"name":"other","request":"GET /other"}`)
		c.Says(3, "upstreams set shop --operation other.json --force", `has no operation "other"`)
	})
}
