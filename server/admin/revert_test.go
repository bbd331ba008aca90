package admin

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// latestChange returns the ID of the latest configuration event that matches a query.
func (w teams) latestChange(query string) string {
	return decoded[adminapi.AuditPage](w.t, w.must(secret, "GET /v1/audit?changes=true&limit=1"+query)).Items[0].ID
}

// change sends requests, and returns the ID of their last event.
func (c testCluster) change(requests ...string) string {
	c.t.Helper()
	for _, request := range requests {
		c.must(secret, request)
	}
	return c.latestChange("")
}

func revertOf(id string) string { return "POST /v1/audit/rows/" + id + "/revert {}" }

func hide(pattern string, show bool) string {
	return fmt.Sprintf(`POST /v1/tools/hidden {"tools":[%q],"show":%t}`, pattern, show)
}

const (
	crmURL    = `/v1/upstreams/crm {"transport":"http","url":"https://crm.example/mcp"`
	keyedURL  = `/v1/upstreams/crm {"transport":"http","url":"https://crm.example/mcp?api_key=`
	restAPI   = `/v1/upstreams/api {"transport":"rest","url":"https://api.example","operations":[{"name":"a","request":"GET /a"}`
	addCRM    = "PUT " + crmURL + "}"
	addKey    = `PUT /v1/credentials/key {"kind":"header","secret":"one"}`
	addToken  = `POST /v1/tokens {"name":"bot","roles":[{"role":"viewer"}]}`
	blockUser = `POST /v1/access {"blocks":[{"subject":"user:corp#al"}]}`
	offboard  = `POST /v1/users/offboard {"user":"corp#al","force":true}`
)

func TestARevertRestoresTheExportAndCanBeReverted(t *testing.T) {
	for name, requests := range map[string][]string{
		"new upstream":     {addCRM},
		"removed upstream": {addCRM, "DELETE /v1/upstreams/crm"},
		"disabled":         {addCRM, "SET " + crmURL + `,"disabled":true}`},
		"beside a key":     {"PUT " + keyedURL + `one"}`, "SET " + keyedURL + `one","request_timeout":"5s"}`},
		"REST timeout":     {"PUT " + restAPI + "]}", "SET " + restAPI + `],"request_timeout":"5s"}`},
		"personal keys":    {`PUT /v1/credentials/own {"kind":"key","login":{"origins":["https://own.example"]}}`},
		"token roles":      {addToken, `PUT /v1/tokens/bot/roles {"roles":[{"role":"admin"}]}`},
		"many rules":       {`POST /v1/access {"settings":{"disclose":true},"roles":[{"name":"r","permissions":["tools.call"],"resources":["*"]}],"grants":[{"subject":"corp#al","role":"r"}]}`},
		"block":            {blockUser},
		"limit":            {`PUT /v1/limits/l {"limit":1,"window":"1m"}`, `SET /v1/limits/l {"limit":2,"window":"1h"}`},
		"guardrail":        {`PUT /v1/guardrails/g {"on":["*"],"action":"block"}`, "DELETE /v1/guardrails/g"},
		"first firewall":   {`PUT /v1/firewall {"default":"allow","rules":[{"action":"deny","protocol":"tcp","source":"198.51.100.0/24"}]}`},
		"first audit":      {`PUT /v1/settings/audit {"calls":true,"keep_for":"24h"}`},
		"displaced rule":   {addCRM, hide("tool/crm/delete", false), hide("tool/crm/*", false)},
		"unhidden":         {addCRM, hide("tool/crm/a", false), hide("tool/crm/b*", false), hide("tool/crm/bc", true), hide("tool/crm/*", true)},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			for _, request := range requests[:len(requests)-1] {
				c.must(secret, request)
			}
			before := c.export("")
			id := c.change(requests[len(requests)-1])
			after := c.export("")
			for i, want := range [][]adminapi.Document{before, after, before} {
				if id = c.change(revertOf(id)); !reflect.DeepEqual(c.export(""), want) {
					t.Fatalf("after revert %d, the export is %s, want %s", i+1, c.export(""), want)
				}
			}
		})
	}
}

func TestAnyEventRevertsAWholePrune(t *testing.T) {
	c := newCluster(t)
	kept := doc("limit", "kept", `{"limit":1,"window":"1m"}`)
	c.apply(team, kept, crm, doc("virtual", "desk", `{"items":[{"of":"tool/crm/*"}]}`), doc("grant", "", `{"subject":"corp#al","role":"user"}`))
	want := c.export("")
	events := c.events(c.apply(pruning, kept).Digest)
	var plan adminapi.Plan
	for _, event := range events {
		plan = decoded[adminapi.Plan](t, c.must(secret, "POST /v1/audit/rows/"+event.ID+`/revert {"dry_run":true}`))
		if got := summary(plan); got != "create upstream crm, create virtual desk, create grant user to user:https://id.example.com#al" {
			t.Errorf("the plan for %s has %q", event.ID, got)
		}
	}
	c.fails(secret, "POST /v1/audit/rows/"+events[0].ID+`/revert {"plan":"other"}`, "--dry-run")
	c.must(secret, "POST /v1/audit/rows/"+events[0].ID+`/revert {"plan":"`+plan.Digest+`"}`)
	if got := c.export(""); !reflect.DeepEqual(got, want) {
		t.Errorf("the export is %s, want %s", got, want)
	}
	if last := c.events(plan.Digest)[3]; last.Action != "audit.revert" || !strings.Contains(string(last.Details.After), events[0].ID) {
		t.Errorf("the revert is logged as %+v", last)
	}
	c.fails(secret, revertOf(events[0].ID), "already as it was before")
}

func TestARevertRejectsWhatItCannotUndo(t *testing.T) {
	large := `SET /v1/virtuals/v {"items":[{"of":"tool/crm/*"}],"instructions":"` + strings.Repeat("x", fsm.MaxChangeValues) + `"}`
	for _, test := range []struct {
		want         string
		change, then []string
	}{
		{"upstream crm has changed again", []string{addCRM}, []string{"SET " + crmURL + `,"disabled":true}`}},
		{"upstream crm has changed again", []string{"PUT " + keyedURL + `one"}`}, []string{"SET " + keyedURL + `two"}`}},
		{"upstream crm", []string{addKey}, []string{"PUT " + crmURL + `,"credential":"key"}`}},
		{"credential key has changed again", []string{addKey}, []string{`SET /v1/credentials/key {"kind":"header","secret":"two"}`}},
		{"has changed again", []string{addCRM, hide("tool/crm/a", false)}, []string{hide("tool/crm/*", false)}},
		{"belongs to the files of owner team", []string{applyRequest(team, crm)}, nil},
		{"belongs to the files of owner team", []string{addCRM}, []string{applyRequest(adminapi.ApplySpec{Owner: "team", Adopt: true}, crm)}},
		{"lacks the secret", []string{addKey, "DELETE /v1/credentials/key"}, nil},
		{"lacks the secret", []string{addKey, `SET /v1/credentials/key {"kind":"header","secret":"two"}`}, nil},
		{"lacks a secret", []string{"PUT " + keyedURL + `one"}`, "DELETE /v1/upstreams/crm"}, nil},
		{"lacks a secret", []string{"PUT " + crmURL + `,"metadata":{"password":"one"}}`, "SET " + crmURL + `,"metadata":{"password":"two"}}`}, nil},
		{"secret", []string{"PUT " + keyedURL + `one"}`, "SET " + keyedURL + `two"}`}, nil},
		{"lacks the operations", []string{"PUT " + restAPI + "]}", "SET " + restAPI + `,{"name":"b","request":"GET /b"}]}`}, nil},
		{"lacks the values", []string{addCRM, `PUT /v1/virtuals/v {"items":[{"of":"tool/crm/*"}]}`, large}, nil},
		{"virtual v uses upstream crm", []string{addCRM}, []string{`PUT /v1/virtuals/v {"items":[{"of":"tool/crm/*"}]}`}},
		{"revert its removal first", []string{addKey, "PUT " + crmURL + `,"credential":"key"}`, "DELETE /v1/upstreams/crm"}, []string{"DELETE /v1/credentials/key"}},
		{"never restored", []string{addToken, "DELETE /v1/tokens/bot"}, nil},
		{"never restored", []string{addToken, "POST /v1/tokens/bot/rotate {}"}, nil},
		{"never restored", []string{applyRequest(team, crm, doc("token", "ci", tokenSpec("a", ""))), applyRequest(pruning, crm)}, nil},
		{"part of an offboarding", []string{offboard}, nil},
		{"does not end an offboarding", []string{blockUser}, []string{offboard}},
	} {
		c := newCluster(t)
		id := c.change(test.change...)
		c.change(test.then...)
		c.fails(secret, revertOf(id), test.want)
	}
}

func TestARemovedUpstreamReturnsWithItsRejections(t *testing.T) {
	for name, requests := range map[string][2]string{
		"removed": {addCRM, "DELETE /v1/upstreams/crm"},
		"pruned": {
			applyRequest(team, doc("limit", "l", `{"limit":1,"window":"1m"}`), crm),
			applyRequest(pruning, doc("limit", "l", `{"limit":1,"window":"1m"}`)),
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			replica := c.replica.(*solo.Replica)
			c.must(secret, requests[0])
			replica.Must(t, record.Principal{Issuer: "corp", Subject: "al"}, &fsm.ReviewItems{Review: record.Review{Alias: "crm", Rejected: [][]byte{make([]byte, 32)}}})
			c.fails(secret, revertOf(c.latestChange("")), "tools approve")
			c.must(secret, revertOf(c.change(requests[1])))
			rejections := func() int {
				view, err := replica.Machine.View()
				if err != nil {
					t.Fatal(err)
				}
				defer view.Close()
				review, _ := view.Review(0, "crm") // an error leaves it empty
				return len(review.Rejected)
			}
			if rejections() != 1 {
				t.Error("the rejection is lost")
			}
			c.must(secret, `POST /v1/upstreams/crm/review {"forget":true}`)
			if rejections() != 0 {
				t.Error("the rejection is not forgotten")
			}
		})
	}
}

func forcedRevertOf(id string) string { return "POST /v1/audit/rows/" + id + `/revert {"force":true}` }

// warns requires a plan to succeed with a warning.
func (c testCluster) warns(request, want string) {
	c.t.Helper()
	if got := decoded[adminapi.Plan](c.t, c.must(secret, request)).Warnings; !strings.Contains(strings.Join(got, "\n"), want) {
		c.t.Errorf("%s warns %q, want %q", request, got, want)
	}
}

func TestARevertNamesAnUnusedCredentialAndAnotherRemovesIt(t *testing.T) {
	c := newCluster(t)
	id := c.change(addKey)
	c.warns(revertOf(c.change("PUT "+crmURL+`,"credential":"key"}`)), "mcpraft credentials rm key")
	c.must(secret, revertOf(id))
	c.fails(secret, "GET /v1/credentials/key", "does not exist")
}

func TestARevertMovesAKeyOnlyWithForce(t *testing.T) {
	c := newCluster(t)
	c.change(addKey, "PUT "+crmURL+`,"credential":"key"}`)
	const path = "/v1/upstreams/crm"
	c.do(t, "PUT", path, `{"transport":"http","url":"https://typo.example/mcp","credential":"key"}`,
		"Authorization", "Bearer "+secret, "If-Match", c.do(t, "GET", path, "").Header().Get("Etag"), adminapi.HeaderMoveCredentials, "true")
	id := c.latestChange("")
	c.fails(secret, revertOf(id), "meant for that origin, add --force")
	c.must(secret, forcedRevertOf(id))
}

func TestTheHintForAnEndedOffboardingWorks(t *testing.T) {
	const user = "user:https://id.example.com#al"
	c := newCluster(t)
	c.fails(secret, revertOf(c.change(offboard, `POST /v1/access {"remove":{"blocks":["user:corp#al"]}}`)), "users offboard '"+user+"'")
	c.must(secret, `POST /v1/users/offboard {"user":"`+user+`","force":true}`)
}

func TestARevertRetainsLaterRulesForOtherTools(t *testing.T) {
	c := newCluster(t)
	id := c.change(addCRM, hide("tool/crm/a", false))
	c.change(hide("tool/crm/b", false), revertOf(id))
	if got := string(c.export("?kind=hidden-tools")[0].Spec); got != `{"rules":[{"of":"tool/crm/b"}]}` {
		t.Errorf("the rules are %s", got)
	}
}

func TestARevertDoesNotRenewAnExpiredGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		id := c.change(grantOf("user", fmt.Sprintf(`,"expires":%q`, adminapi.TimeOf(time.Now().Add(time.Hour)))), grantOf("user", ""))
		time.Sleep(2 * time.Hour)
		if c.change(revertOf(id)); len(c.export("?kind=grant")) != 0 {
			t.Errorf("the grants are %s", c.export("?kind=grant"))
		}
	})
}

func TestActivityIsNeitherListedAsAChangeNorReverted(t *testing.T) {
	c := newCluster(t)
	id, al := c.change(addCRM), record.Principal{Issuer: "corp", Subject: "al"}
	c.replica.(*solo.Replica).Must(t, al, &fsm.SignOutUser{User: al})
	if got := c.latestChange(""); got != id {
		t.Errorf("the latest change is %s, want %s", got, id)
	}
	c.fails(secret, revertOf(decoded[adminapi.AuditPage](t, c.must(secret, "GET /v1/audit?limit=1")).Items[0].ID), "not a configuration change")
	c.fails(secret, revertOf("s-999"), "not found")
}
