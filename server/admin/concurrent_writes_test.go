package admin

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/raftnode"
)

// interrupted counts linearizable reads, and runs a function once, just before the first proposal.
type interrupted struct {
	raftnode.Replica
	before func()
	reads  int
}

func (r *interrupted) Propose(ctx context.Context, request raftnode.Request) (raftnode.Receipt, error) {
	if before := r.before; before != nil {
		r.before = nil
		before()
	}
	return r.Replica.Propose(ctx, request)
}

func (r *interrupted) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	if o.Mode == raftnode.Linearizable {
		r.reads++
	}
	return r.Replica.Read(ctx, o)
}

func TestAPatchRetainsAConcurrentChange(t *testing.T) {
	for _, test := range []struct{ path, create, first, second string }{
		{"/v1/virtuals/v", `{"items":[{"of":"tool/crm/*"}]}`, `"title":"Desk"`, `"instructions":"Ask."`},
		{"/v1/limits/l", `{"limit":1,"window":"1m"}`, `"limit":7`, `"per":["user"]`},
		{"/v1/guardrails/g", `{"on":["*"],"action":"block"}`, `"observe":true`, `"description":"why"`},
		{"/v1/sources/s", `{"url":"https://a.example"}`, `"disabled":true`, `"url":"https://b.example"`},
		{"/v1/firewall", "", `"default":"allow"`, `"rules":[{"protocol":"tcp","source":"198.51.100.0/24","action":"deny"}]`},
		{"/v1/settings/audit", "", `"calls":true`, `"when_full":"drop"`},
	} {
		t.Run(test.path, func(t *testing.T) {
			c := newCluster(t)
			if test.create != "" {
				c.must(secret, "PUT "+test.path+" "+test.create)
			}
			race := &interrupted{Replica: c.replica}
			race.before = func() { c.must(secret, "PATCH "+test.path+" {"+test.second+"}") }
			c.api.state.Replica = race
			c.must(secret, "PATCH "+test.path+" {"+test.first+"}")

			got := c.must(secret, "GET "+test.path)
			for _, field := range []string{test.first, test.second} {
				if !strings.Contains(got, field) {
					t.Errorf("%s lacks %s", got, field)
				}
			}
			stale := c.do(t, http.MethodPatch, test.path, "{"+test.first+"}", "If-Match", `"999"`)
			if stale.Code != http.StatusPreconditionFailed {
				t.Errorf("a patch of another revision: %d %s", stale.Code, stale.Body)
			}
		})
	}
}

func TestConcurrentPatchesOfTheSessionSettingsAllApply(t *testing.T) {
	c := newCluster(t)
	fields := []string{`"max_total":7000`, `"max_per_principal":7`, `"backend":"memory"`, `"cleanup_interval":"7s"`}
	var patches sync.WaitGroup
	for _, field := range fields {
		patches.Go(func() { c.request(secret, "PATCH /v1/settings/sessions {"+field+"}") })
	}
	patches.Wait()
	got := c.must(secret, "GET /v1/settings/sessions")
	for _, field := range fields {
		if !strings.Contains(got, field) {
			t.Errorf("%s lacks %s", got, field)
		}
	}
}

func TestAPatchMovesTheCredentialOfASourceOnlyByName(t *testing.T) {
	c := newCluster(t)
	c.change(addKey, `PUT /v1/sources/s {"url":"https://a.example","credential":"key"}`)
	c.must(secret, `PATCH /v1/sources/s {"url":"https://a.example/v2"}`)
	c.fails(secret, `PATCH /v1/sources/s {"url":"https://b.example"}`, "would receive credential key")
	c.must(secret, `PATCH /v1/sources/s {"url":"https://b.example","credential":"key"}`)
}

func TestAWriteIsRepeatedAfterAConcurrentChange(t *testing.T) {
	const change = `PATCH /v1/upstreams/crm {"request_timeout":"5s"}`
	for request, concurrent := range map[string]string{
		"POST /v1/upstreams/crm/restart":                       change,
		`PUT /v1/tokens/bot/roles {"roles":[{"role":"user"}]}`: `PUT /v1/tokens/bot/roles {"roles":[{"role":"admin"}]}`,
		`PUT /v1/settings/audit {"calls":true}`:                `PUT /v1/settings/audit {"when_full":"drop"}`,
		blockUser:                                              `POST /v1/access {"settings":{"disclose":true}}`,
		offboard:                                               `POST /v1/access {"settings":{"disclose":true}}`,
	} {
		c := newCluster(t)
		c.change(addCRM, addToken)
		c.api.state.Replica = &interrupted{Replica: c.replica, before: func() { c.must(secret, concurrent) }}
		c.must(secret, request)
	}
}

func TestTheGuardAndTheHandlerOfAWriteReadOneView(t *testing.T) {
	c := newCluster(t)
	c.change(addCRM, `POST /v1/access {"roles":[{"name":"desk","permissions":["virtuals.*","tools.call"],"resources":["virtual/v","server/crm"]}]}`)
	_, token := c.create(secret, "desk", `{"role":"desk"}`)
	c.must(secret, `PUT /v1/virtuals/v {"items":[{"of":"tool/crm/*"}]}`)

	counted := &interrupted{Replica: c.replica}
	c.api.state.Replica = counted
	c.must(token, `PATCH /v1/virtuals/v {"title":"Desk"}`)
	if counted.reads != 1 {
		t.Errorf("the write made %d linearizable reads, want 1", counted.reads)
	}
}
