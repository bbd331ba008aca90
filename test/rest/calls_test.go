package rest

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestAnApprovedPOSTArrivesOnceDespiteAKilledNode(t *testing.T) {
	var payments atomic.Int32
	api := func(_ http.ResponseWriter, r *http.Request) {
		payments.Add(1)
		<-r.Context().Done()
	}
	run(t, api, func(t *testing.T, g *gateway) {
		g.apply(document("upstream", "shop", shop), document("guardrail", "writes", `"on":["*"],"when":"tool.destructive","action":"approve"`))
		ann, node := g.token("ann"), g.Leader()
		g.expect(ann, "pay", "approval")
		pending := must(g.admin.Approvals(t.Context(), &adminapi.ApprovalsRequest{State: "pending"})).Items
		approver := g.adminAs(g.token("boss", adminapi.HeldRole{Role: "admin"}))
		must(approver.DecideApproval(t.Context(), &adminapi.DecideApprovalRequest{ID: pending[0].ID, Decision: "allow"}))
		go g.call(node, ann, "pay")
		time.Sleep(3 * time.Second)
		g.Nodes[node].KillNow()
		g.expect(ann, "pay", `"isError":true`)
		g.Start(node)
		g.Ready(node)
		g.call(node, ann, "pay")
		if time.Sleep(time.Minute); payments.Load() != 1 {
			t.Errorf("the API received %d payments", payments.Load())
		}
	})
}

func TestUsersShareNoCachedResult(t *testing.T) {
	var requests atomic.Int32
	api := func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		fmt.Fprintf(w, "orders of %s with %s, request %d", user, password, requests.Add(1))
	}
	run(t, api, func(t *testing.T, g *gateway) {
		g.apply(credential(`"kind":"key","basic":true`, ""), document("upstream", "shop", shop+`,"credential":"key","cache":[{"what":"tool","name":"get","ttl":"1h"}]`))
		for i, name := range []string{"ann", "bob"} {
			token := g.token(name)
			g.expect(token, "get", "is not connected")
			must(g.adminAs(token).Connect(t.Context(), &adminapi.ConnectRequest{Alias: "shop", Key: name + ":open sesame"}))
			for range 2 {
				g.expect(token, "get", fmt.Sprintf("orders of %s with HIDDEN, request %d", name, i+1))
			}
		}
	})
}

func TestAQueryKeyAppearsNowhere(t *testing.T) {
	const key = "plantedsecret"
	var status atomic.Int32
	api := func(w http.ResponseWriter, r *http.Request) {
		if status.Load() == 0 || r.FormValue("k") != key {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Location", "/elsewhere?"+r.URL.RawQuery)
		http.Error(w, "next: "+r.URL.String(), int(status.Load()))
	}
	run(t, api, func(t *testing.T, g *gateway) {
		plan := g.apply(credential(`"kind":"query","query":["k"]`, key), document("upstream", "shop", shop+`,"credential":"key"`), document("audit", "", `"calls":true`))
		var results strings.Builder
		results.WriteString(g.expect(g.Token, "get", "was lost"))
		for _, code := range []int32{200, 302, 401, 500, 503, 503, 503} {
			status.Store(code)
			results.WriteString(g.expect(g.Token, "get", "/v1/orders?k=HIDDEN"))
		}
		time.Sleep(time.Minute)
		for place, text := range map[string]string{
			"results": results.String(), "logs": g.logs(), "traces": g.traces.String(), "plan": encode(plan), "export": encode(g.export("")),
			"status":    encode(must(g.admin.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "shop"}))),
			"audit log": encode(must(g.admin.Audit(t.Context(), new(adminapi.AuditRequest)))),
		} {
			if strings.Contains(text, key) || !strings.Contains(text, "shop") {
				t.Errorf("%s: want the upstream without its key, got %q", place, text)
			}
		}
	})
}

func TestResultsAreTruncatedAfterRedaction(t *testing.T) {
	api := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Link", "</orders?page=2>; rel=next")
		fmt.Fprint(w, strings.Repeat("card 4111 1111 1111 1111, ", 5000))
	}
	run(t, api, func(t *testing.T, g *gateway) {
		g.apply(document("guardrail", "cards", `"on":["*"],"detect":["card"],"action":"redact"`))
		for setting, limit := range map[string]int{"": 64 << 10, `,"max_result":"1024B"`: 1024, `,"max_result":"1036B"`: 1036} {
			g.apply(document("upstream", "shop", shop+setting))
			got := g.expect(g.Token, "get", fmt.Sprint("max_result is ", limit))
			if len(got) > limit+256 || strings.Contains(got, "card 4") || !strings.Contains(got, "page=2") {
				t.Errorf("limit %d: got %d bytes that end in %s", limit, len(got), got[len(got)/2:])
			}
		}
	})
}

const explicitLogin = `"kind":"login","token_url":"http://` + providerAddr + `/token","client_id":"gateway","scopes":["orders"],
	"login":{"personal":true,"authorize_url":"http://` + providerAddr + `/authorize"}`

func TestUsersLogInWithoutMetadata(t *testing.T) {
	provider := oauthtest.NewProvider("http://"+providerAddr, time.Minute)
	provider.SetClient("gateway", "client-secret")
	api := func(w http.ResponseWriter, r *http.Request) {
		user, scope := provider.Verify(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		fmt.Fprintf(w, "%s of %s", scope, user)
	}
	run(t, api, func(t *testing.T, g *gateway) {
		onlyTokens := http.NewServeMux()
		onlyTokens.Handle("/token", provider)
		clustertest.Serve(t, providerAddr, onlyTokens)
		files := []adminapi.Document{credential(explicitLogin, "client-secret"), document("upstream", "shop", shop+`,"credential":"key"`)}
		g.apply(files...)
		token := g.token("ann")
		attempt := must(g.adminAs(token).BeginLogin(t.Context(), &adminapi.BeginLoginRequest{Alias: "shop", Port: 25002}))
		callback, err := provider.Authorize(attempt.URL, "ann")
		if err != nil || strings.Contains(attempt.URL, "resource=") {
			t.Fatal(attempt.URL, err)
		}
		must(g.adminAs(token).Connect(t.Context(), &adminapi.ConnectRequest{Alias: "shop", Attempt: attempt.Attempt, Response: callback.RawQuery}))
		for _, again := range [][]adminapi.Document{files, g.export("credential")} {
			if changes := g.apply(again...).Changes; len(changes) > 0 {
				t.Errorf("the same documents change %s", encode(changes))
			}
			g.expect(token, "get", "orders of ann")
			time.Sleep(time.Minute) // the token expires
		}
	})
}
