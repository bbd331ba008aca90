package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

func TestEachVerdictNamesAStepThatWorks(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		c.MustAll("upstreams add crm "+fakes.ServeTools(t, "notes.get", "put"), "token create agent --role user@server/other --expires 1h")
		for _, obstacle := range []string{"", "tools hide crm__*", "upstreams disable crm"} {
			if obstacle != "" {
				c.MustAll(obstacle)
				c.Says(0, "auth can-i crm__put --as token/agent", "unavailable: ")
				c.Says(0, "guardrails test crm__put --as token/agent", "a real call fails")
			}
			for range 2 { // for each tool
				var tools []adminapi.Tool
				c.RunJSON(&tools, "tools", "ls", "--all", "--as", "token/agent")
				if next := tools[0].Verdict.Next + tools[1].Verdict.Next; next != "" {
					_, step, _ := strings.Cut(next, "mcpraft ")
					step, _, _ = strings.Cut(step, "mcpraft ")
					c.MustAll(strings.ReplaceAll(step, "'", ""))
				}
				time.Sleep(time.Second)
			}
			if said := c.Says(0, "tools ls --as token/agent"); strings.Count(said, " available ") != 2 {
				t.Fatalf("after %q and the next steps:\n%s", obstacle, said)
			}
		}
		time.Sleep(time.Hour)
		c.Says(1, "auth can-i crm__put --as token/agent", "expired at")
	})
}

func TestVerdictsCoverVirtualAndWholeServers(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		c.MustAll("upstreams add crm "+fakes.ServeTools(t, "get", "put"), "virtual put desk --tools crm__get", "auth mode enforce",
			"token create direct --role user@server/crm", "token create indirect --role user@server/desk", "token create partial --role user@crm__get")
		c.Says(0, "auth can-i tools.call desk --as token/direct", "yes: ", "each current tool")
		c.Says(1, "auth can-i tools.call crm --as token/partial", "1 of its 2 tools")
		c.Says(0, "tools ls --all --as token/indirect", "virtual only", "virtual server desk")
		c.Says(0, "auth who-can crm__get", "token/indirect")
		c.MustAll("guardrails put stop --on server/crm --action block")
		c.Says(0, "auth can-i tools.call crm --as token/direct", "unavailable: ", "guardrail stop")
	})
}

func TestDisablingAndRemovingNameTheDependents(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		c.MustAll("upstreams add crm "+fakes.ServeTools(t, "get"), "virtual put desk --tools crm__get", "virtual put every --tools *__get",
			"listings put sales --server crm --description Deals", "auth roles put agent --on crm__get", "auth grant user anyone --on server/desk")
		c.Says(0, "upstreams rm crm --dry-run", "virtual server desk", "virtual server every", "listing sales", "role agent")
		c.Says(0, "upstreams disable crm", "virtual server desk", "listing sales")
		c.Says(0, "virtual rm desk", "a grant of user to anyone")
	})
}

// A role for one team shows no verdict of another user, and no rule or server of another team.
func TestVerdictsAndHoldersRespectPermissions(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		address := fakes.ServeTools(t, "get")
		c.MustAll("upstreams add crm "+address, "upstreams add hr "+address, "virtual put secret --tools crm__get", "tools hide hr__get", "token create other")
		team := c.ClientWith(adminapi.Config{Token: strings.TrimSpace(c.Must("token", "create", "team", "--role", "admin@server/crm"))})
		if _, _, err := team.Tools(t.Context(), &adminapi.ToolsRequest{As: "token/other"}); err == nil {
			t.Error("the team lists the tools of another token")
		}
		if e, _, err := team.Explain(t.Context(), &adminapi.ExplainRequest{Permission: "tools.call", On: "hr__get"}); err != nil || e.Allowed || e.Verdict != nil {
			t.Errorf("the team learns about a tool of hr: %+v, %v", e.Verdict, err)
		}
		if u, _, err := team.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "crm"}); err != nil || len(u.Dependents.Virtuals) > 0 {
			t.Errorf("the team sees %+v, %v", u.Dependents, err)
		}
		if all, _, _ := team.Access(t.Context(), &adminapi.AccessRequest{Server: "crm"}); len(all.Holders) > 0 {
			t.Errorf("the team sees the tokens %+v", all.Holders)
		}
		if all, _, err := c.Client().Access(t.Context(), &adminapi.AccessRequest{Server: "hr"}); err != nil || len(all.Holders) != 1 || all.Holders[0].Subject != "token/other" {
			t.Errorf("the holders at hr are %+v, %v", all.Holders, err)
		}
	})
}
