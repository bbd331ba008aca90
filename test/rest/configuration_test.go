package rest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func echoRequest(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Method, " ", r.URL.Path) }

func TestOperationsExceedTheSizeOfARecord(t *testing.T) {
	run(t, echoRequest, func(t *testing.T, g *gateway) {
		put := &adminapi.PutUpstreamRequest{Alias: "shop", Transport: "rest", URL: "http://" + apiAddr}
		for i := range 1500 {
			put.Operations = append(put.Operations, fmt.Appendf(nil, `{"name":"op%d","request":"GET /%[1]d","description":"<%s>"}`, i, strings.Repeat("x", 1000)))
		}
		must(g.admin.PutUpstream(t.Context(), put))
		listed := must(g.admin.Upstreams(t.Context(), &adminapi.UpstreamsRequest{Consistency: adminapi.Linearizable})).Items[0]
		if listed.Operations != nil {
			t.Error("a list contains the operations")
		}
		put.UpstreamSpec, put.IfMatch = listed.UpstreamSpec, listed.Revision
		put.MaxResult = 1 << 20
		must(g.admin.PutUpstream(t.Context(), put))
		exported := g.export("upstream")
		must(g.admin.RemoveUpstream(t.Context(), &adminapi.RemoveUpstreamRequest{Alias: "shop"}))
		g.apply(exported...)
		g.Nodes[g.Leader()].Kill()
		time.Sleep(30 * time.Second)
		g.expect(g.Token, "op1499", "GET /1499")
		if encode(g.export("upstream")) != encode(exported) {
			t.Error("the export has changed")
		}
	})
}

func TestAPinCoversTheRequest(t *testing.T) {
	run(t, echoRequest, func(t *testing.T, g *gateway) {
		pinned := shop + `,"pin":"changes"`
		g.apply(document("upstream", "shop", pinned))
		g.expect(g.Token, "get", `"resultType":"complete","content":[{"type":"text","text":"GET /v1/orders"}]`)
		g.apply(document("upstream", "shop", strings.Replace(pinned, "/orders", "/salaries", 1)))
		g.expect(g.Token, "get", "not found")
		g.expect(g.Token, "pay", "POST /v1/payments")
		if log := encode(must(g.admin.Audit(t.Context(), new(adminapi.AuditRequest)))); !strings.Contains(log, `{"changed_operations":["get"]}`) {
			t.Errorf("the audit log does not name the operation: %s", log)
		}
	})
}

func TestOperationsAndEndpointsNeedMoreThanTheUpstream(t *testing.T) {
	run(t, echoRequest, func(t *testing.T, g *gateway) {
		g.apply(credential(`"kind":"basic","user":"gateway"`, "password"), document("upstream", "shop", shop+`,"credential":"key"`),
			document("role", "team", `"permissions":["upstreams.*","credentials.*"],"resources":["server/shop","credential/own"]`))
		lead := g.adminAs(g.token("lead", adminapi.HeldRole{Role: "team"}))
		u := must(lead.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "shop"}))
		put := &adminapi.PutUpstreamRequest{IfMatch: u.Revision, Override: true, Alias: "shop", UpstreamSpec: u.UpstreamSpec}
		put.MaxResult = 1 << 20
		put.IfMatch = must(lead.PutUpstream(t.Context(), put)).Revision
		put.Operations[0] = []byte(`{"name":"get","request":"GET /salaries"}`) // under the old digest
		if _, _, err := lead.PutUpstream(t.Context(), put); fault.Of(err) != fault.Forbidden {
			t.Errorf("changing an operation: %v", err)
		}
		login := &adminapi.PutCredentialRequest{Name: "own"}
		if err := json.Unmarshal([]byte("{"+explicitLogin+"}"), login); err != nil {
			t.Fatal(err)
		}
		if _, _, err := lead.PutCredential(t.Context(), login); !strings.Contains(fmt.Sprint(err), "only a full administrator") {
			t.Errorf("setting the endpoints of a login: %v", err)
		}
	})
}

func TestInvalidDocumentsAreRejected(t *testing.T) {
	run(t, echoRequest, func(t *testing.T, g *gateway) {
		query, server := credential(`"kind":"query","query":["k"]`, "secret"), `"credential":"key","url":"http://`+apiAddr+`"`
		with := func(argument string) adminapi.Document {
			return document("upstream", "shop", server+`,"identity_header":"X-User","operations":[{"name":"a","request":"GET /a","arguments":{"b":`+argument+`}}]`)
		}
		for want, documents := range map[string][]adminapi.Document{
			"overwrite the upstream's credential": {query, with(`{"in":"query","name":"k"}`)},
			"or identity header":                  {query, with(`{"in":"header","name":"x_user"}`)},
			"set the header Host":                 {query, with(`{"in":"header","name":"Host"}`)},
			"operations[0].arguments.b":           {query, with(`{"inn":"query"}`)},
			"operations: are missing":             {query, document("upstream", "shop", server+`,"transport":"rest"`)},
			"does not match":                      {query, document("upstream", "shop", server+`,"transport":"rest","operations_digest":"00"`)},
			"has a query key":                     {query, document("upstream", "shop", server)},
			"which require transport rest":        {credential(explicitLogin, "secret"), document("upstream", "shop", server)},
			"client with a secret":                {credential(explicitLogin, ""), with(`{"in":"query"}`)},
		} {
			_, _, err := g.admin.Apply(t.Context(), &adminapi.ApplyRequest{Documents: documents})
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	})
}

func TestAConnectionTestReachesTheAPI(t *testing.T) {
	run(t, http.NotFound, func(t *testing.T, g *gateway) {
		for addr, listens := range map[string]bool{apiAddr: true, providerAddr: false} {
			g.apply(credential(`"kind":"key","basic":true`, ""), document("upstream", "shop", `"credential":"key","url":"http://`+addr+`",`+operations))
			r := &adminapi.TestUpstreamRequest{Alias: "shop"}
			r.UpstreamSpec = must(g.admin.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "shop"})).UpstreamSpec
			if got := must(g.admin.TestUpstream(t.Context(), r)); got.OK != listens {
				t.Errorf("%s: got %+v", addr, got)
			}
		}
	})
}
