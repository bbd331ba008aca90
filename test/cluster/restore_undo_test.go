package cluster

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestThePlanUndoesEachPreservedChange(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		api := clustertest.NewServer(http.NotFoundHandler())
		defer api.Close()
		c := clustertest.New(t, "e2e", 1)
		c.EnableArchive()
		c.StartAll()
		c.AwaitBackup()
		run := func(lines ...string) { runPrinted(t, c, lines...) }
		c.WriteFile("shop.yaml", `{"kind":"upstream","name":"shop","spec":{"url":"`+api.URL+`","operations":[
			{"name":"orders","request":"GET /orders","arguments":{"tenant":{"in":"query"}}}, {"name":"ping","request":"GET /ping"}]}}`)
		c.Says(0, "apply -f shop.yaml --wait")
		run(
			"mcpraft upstreams add crm "+api.URL+" --wait 0 --session-mode shared --forward-header X-A --forward-header X-B --event-webhooks",
			"mcpraft upstreams add wiki "+api.URL+" --wait 0",
			"mcpraft upstreams cache shop --tool ping --ttl 1m --force", "mcpraft upstreams cache shop --tool orders --ttl 1m --force",
			"mcpraft auth roles put sales --on server/crm --description 'The sales team'", "mcpraft auth roles put wide --on server/crm,server/wiki",
			"mcpraft auth grant sales anyone --for 1h", "mcpraft auth grant wide anyone --on server/crm,server/wiki",
			"mcpraft auth mode observe", "mcpraft token create agent --role user", "mcpraft token create leaked --role user@server/crm",
			"mcpraft virtual put desk --tools shop__orders,shop__ping", "mcpraft virtual put gone --tools shop__ping",
			"mcpraft guardrails put tight --on shop__orders --action block", "mcpraft guardrails put other --on shop__ping --action block",
			"mcpraft limits put calls --limit 100 --window 1m --on server/crm",
			"mcpraft listings put shop --server shop --description Shop --public", "mcpraft listings put wiki --server wiki --description Wiki",
			"mcpraft audit settings --calls=false --when-full drop", "mcpraft sessions settings set --ttl 2h",
			`printf %s '{"rules":[{"action":"deny","protocol":"tcp","source":"10.1.0.0/16"}]}' | mcpraft firewall put -`,
			"mcpraft tools hide wiki__old", "mcpraft pitr label point",
		)
		tokenExpiry := regexp.MustCompile(`(?m)(^  keep_secret: true\n)  expires: .*`) // a token is created again
		export := func() string { return tokenExpiry.ReplaceAllString(c.Must("export"), "$1") }
		want := export()
		run(
			"mcpraft upstreams set crm --wait 0 --session-mode per_session --forward-header X-A --unset event-webhooks --pin changes --withhold-incompatible",
			"mcpraft upstreams set shop --wait 0 --max-result 2KiB --force", "mcpraft upstreams disable wiki",
			"mcpraft upstreams cache shop --tool ping --ttl 1s --force", "mcpraft upstreams cache shop --tool orders --remove --force",
			"mcpraft tools hide shop__ping",
			"mcpraft auth roles rm sales --revoke", "mcpraft auth roles put wide --on server/crm --except crm__delete --when true",
			"mcpraft auth revoke wide anyone", "mcpraft auth grant wide anyone --on server/crm", "mcpraft auth block user:mcpraft#mallory",
			"mcpraft auth mode enforce", "mcpraft token roles agent --role user@server/crm", "mcpraft token revoke leaked",
			"mcpraft virtual put desk --tools shop__orders", "mcpraft virtual rm gone",
			"mcpraft guardrails put tight --on shop__orders,shop__ping", "mcpraft guardrails put other --on server/wiki", "mcpraft guardrails put new --on server/crm --action block",
			"mcpraft limits put calls --limit 5", "mcpraft limits put new --limit 1 --window 1s",
			"mcpraft listings put shop --public=false", "mcpraft listings rm wiki",
			"mcpraft audit settings --calls --when-full refuse", `printf %s '[{"on":["server/crm"],"before":true}]' | mcpraft audit settings --rules -`,
			"mcpraft sessions settings set --ttl 1h",
			`printf %s '{"rules":[{"action":"deny","protocol":"tcp","source":"10.0.0.0/8"}]}' | mcpraft firewall put -`,
		)
		plan := c.RestoreWithPlan("point", true)
		if export() == want {
			t.Fatal("the restore preserved nothing")
		}
		time.Sleep(time.Minute) // a grant must end when it did, however late its command runs
		for _, r := range plan.Revocations {
			if t.Log(r.What, ": ", r.Undo); r.Undo == "" {
				t.Fatal("no command undoes it")
			}
			run(r.Undo)
		}
		if got := export(); got != want {
			t.Errorf("after the plan's commands, the export is\n%s\nwant\n%s", got, want)
		}
		if owners := c.Must("owners"); strings.Contains(owners, "crm") || !strings.Contains(owners, "shop") {
			t.Errorf("the plan's commands have changed the owners:\n%s", owners)
		}
	})
}

func TestARestoreOfTooEarlyAPointRevokesNothing(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 1)
		c.EnableArchive()
		c.StartAll()
		c.AwaitBackup()
		c.MustAll("token create old", "pitr label early", "token create new", "auth grant user anyone",
			"listings put all --server * --description All", "pitr label right")
		c.RestoreInMemory("early")
		c.Says(0, "backup run")
		c.Must("token", "revoke", "old")
		if plan := c.RestoreWithPlan("right", true); len(plan.Revocations) != 1 || !strings.HasPrefix(plan.Revocations[0].What, "API token old ") {
			t.Errorf("the second restore preserves %+v", plan.Revocations)
		}
	})
}

func TestThePlanAdoptsALaterAddress(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		api := clustertest.NewServer(http.NotFoundHandler())
		defer api.Close()
		c := clustertest.New(t, "e2e", 1)
		c.EnableArchive()
		c.StartAll()
		c.AwaitBackup()
		c.MustAll("upstreams add crm "+api.URL+"/old --wait 0 --host-header old.example", "pitr label point",
			"upstreams set crm --url "+api.URL+"/new --wait 0 --unset host-header --protocol-version 2025-06-18")
		want := c.Must("export")
		plan := c.RestoreWithPlan("point", true)
		if len(plan.Revocations) != 1 {
			t.Fatalf("the plan is %+v", plan)
		}
		runPrinted(t, c, plan.Revocations[0].UseLater)
		if got := c.Must("export"); got != want {
			t.Errorf("after %s, the export is\n%s\nwant\n%s", plan.Revocations[0].UseLater, got, want)
		}
	})
}

// runPrinted runs shell lines as a plan prints them.
func runPrinted(t *testing.T, c *clustertest.Cluster, lines ...string) {
	t.Helper()
	for _, line := range lines {
		for input, args := range clustertest.PrintedCommands(line) {
			var out clustertest.Output
			command := clustertest.Command{
				Home: c.Dir, Args: args, Env: []string{"MCPRAFT_ADDR=" + c.Nodes[0].Admin, "MCPRAFT_TOKEN=" + c.Token},
				Stdin: strings.NewReader(input), Stdout: &out, Stderr: &out,
			}
			if code := command.Run(t.Context(), t); code != 0 {
				t.Errorf("%s: exit %d: %s", line, code, out.String())
			}
		}
	}
}
