package cluster

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func serveAnyUser(t *testing.T) (*headerLog, string) {
	return serveLogged(t, func(string) http.Handler { return fakes.Handler(t, oauthtest.UserServer("any", func() {}), nil) })
}

func withHeader(alias, address, name, value string) *adminapi.PutUpstreamRequest {
	return &adminapi.PutUpstreamRequest{
		Alias: alias, Transport: "http", URL: address, Disabled: true,
		Secrets: &adminapi.UpstreamSecrets{Headers: []adminapi.Header{{Name: name, Value: value}}},
	}
}

// latestChange returns the ID of the latest change event, once it has the given action.
func latestChange(c *clustertest.Cluster, action string, after string) (id string) {
	c.T.Helper()
	clustertest.Eventually(c.T, "the audit log has "+action, func() bool {
		var page adminapi.AuditPage
		c.RunJSON(&page, "audit", "ls", "--action", action, "--limit", "1")
		if len(page.Items) > 0 {
			id = page.Items[0].ID
		}
		return id != "" && id != after
	})
	return id
}

func TestARotatedKeyKeepsItsNameAndOutlastsAnApply(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		log, address := serveAnyUser(t)
		c.WriteFile("values", "north\nfirst")
		c.Says(0, "credentials add header2-crm --header X-Site --header X-Api-Key --value-file "+filepath.Join(c.Dir, "values")) // as 0.8 could leave it
		c.Says(0, "upstreams add named "+address+"/named --credential token")
		c.Says(0, "upstreams add crm "+address+"/mcp --credential header2-crm")
		c.WriteFile("all.yaml", c.Says(0, "export", "keep_secret"))
		apply := "apply --owner files --adopt -f " + filepath.Join(c.Dir, "all.yaml")
		c.Says(0, apply)

		c.Says(5, "upstreams set crm --header X-Api-Key:second", "managed by")
		c.Says(5, "upstreams set named --header Authorization:second --force", "would bring back", "credentials add token --header Authorization")
		c.Says(0, "upstreams set crm --header x-api-key:second --force")
		owners, _, err := c.Client().Owners(t.Context(), new(adminapi.OwnersRequest))
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range owners.Objects {
			if hasDrift := o.DriftAt != 0; hasDrift != (o.Name == "header2-crm") {
				t.Errorf("%s %s has drift: %v", o.Kind, o.Name, hasDrift)
			}
		}
		c.Says(0, apply)
		c.Says(0, "upstreams set crm --header X-Added:forced --force")
		c.Says(0, apply, "reverts a forced change")
		c.Says(0, "upstreams refresh crm")
		log.await(t, "/mcp", "X-Api-Key:second X-Site:north")
		c.Says(3, "credentials show header-crm")
		if status := c.Must("status"); strings.Contains(status, "header2-crm") {
			t.Errorf("the drift outlasts the apply:\n%s", status)
		}
	})
}

func TestARejectedCommandWritesNothing(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		c.Says(0, "upstreams add crm https://crm.example/mcp --disabled --header X-Api-Key:k1 --header X-Mode:read")
		state := func() string { return c.Must("credentials", "ls", "-o", "json") + c.Must("export") }
		before := state()
		c.Says(2, "upstreams set crm --header X-Api-Key:k2 --identity-header X-Mode --disabled=false")
		c.Says(2, "upstreams set crm --personal-key X-Own --pin sometimes")
		c.Says(2, "upstreams add other https://other.example/mcp --header X-Api-Key:k2 --pin sometimes")
		c.Says(5, "upstreams add crm https://other.example/mcp --header X-Api-Key:k2", "already exists")
		c.Says(0, "upstreams set crm --header X-Api-Key:k1")
		if after := state(); after != before {
			t.Errorf("the state has changed from\n%s\nto\n%s", before, after)
		}
	})
}

func TestARevertUndoesAllOfACommandButRestoresNoSecret(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		first, firstAddress := serveAnyUser(t)
		second, secondAddress := serveAnyUser(t)
		c.Says(0, "upstreams add gone "+firstAddress+"/mcp --disabled --header X-Api-Key:k")
		added := latestChange(c.Cluster, "upstreams.put", "")
		c.Says(0, "audit revert "+added+" --yes")
		c.Says(3, "upstreams show gone")
		c.Says(3, "credentials show header-gone")

		c.Says(0, "upstreams add crm "+firstAddress+"/mcp --header X-Api-Key:first")
		added = latestChange(c.Cluster, "upstreams.put", added)
		c.Says(0, "upstreams set crm --url "+secondAddress+"/mcp --header X-Api-Key:second")
		second.await(t, "/mcp", "X-Api-Key:second")
		moved := latestChange(c.Cluster, "upstreams.put", added)
		c.Says(2, "audit revert "+moved+" --yes", "stored key")
		if sent := first.at("/mcp"); strings.Contains(sent, "second") {
			t.Errorf("the first server has received %s", sent)
		}

		c.Says(0, "upstreams set crm --header X-Api-Key:third --identity-header X-Caller")
		c.Says(0, "audit revert "+latestChange(c.Cluster, "upstreams.put", moved)+" --yes", "retains its current secret")
		c.Says(0, "upstreams refresh crm")
		second.await(t, "/mcp", "X-Api-Key:third")

		c.Says(0, "upstreams rm crm")
		revert := "audit revert " + latestChange(c.Cluster, "upstreams.remove", "") + " --yes"
		c.Says(5, revert, "lacks the secret")
		c.Says(0, "credentials add header-crm --header X-Api-Key --value-file "+filepath.Join(c.Dir, "south"))
		c.Says(0, revert)
		second.await(t, "/mcp", "X-Api-Key:south")
	})
}

func TestASharedKeyDoesNotAccompanyPersonalKeys(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		c.Says(0, "upstreams add desk https://desk.example/mcp --disabled --header X-Desk-Account:k3Jx9QpL2mZ8vB4nW7 --header X-Readonly:true")
		c.Says(0, "upstreams set desk --personal-key Authorization", "calls: X-Readonly;", "headers: X-Desk-Account;")
		if shown := c.Must("credentials", "show", "fixed-desk"); strings.Contains(shown, "X-Desk-Account") {
			t.Errorf("the key is a fixed header:\n%s", shown)
		}
	})
}

func TestARotationLeavesTheKeyOfAnotherUpstream(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		log, address := serveAnyUser(t)
		c.Says(0, "upstreams add crm "+address+"/crm --header X-Api-Key:first")
		c.Says(0, "upstreams add other "+address+"/other --credential header-crm")
		c.Says(0, "upstreams set crm --header X-Api-Key:second")
		c.Says(0, "upstreams rm crm")
		c.Says(0, "upstreams refresh other")
		log.await(t, "/crm", "X-Api-Key:second")
		log.await(t, "/other", "X-Api-Key:first")
		c.Says(3, "credentials show header2-crm")
	})
}

func TestANewScopeListsTheAccountsThatItDisconnects(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		var p *oauthtest.Provider
		_, issuer := serveLogged(t, func(address string) http.Handler {
			p = oauthtest.NewProvider(address, time.Hour)
			return p
		})
		_, address := serveLogged(t, func(address string) http.Handler {
			return oauthtest.NewServer(address, issuer, p.Verify, oauthtest.Streamable(true))
		})
		c.Says(0, "upstreams add crm "+address+"/mcp --login personal --wait 0")
		c.User("alice").Connect("crm")
		r := &adminapi.PutUpstreamRequest{Alias: "crm"}
		r.Patch = `{"secrets":{"login":{"scopes":["another"]},"disconnect":true}}`
		preview, _, err := c.Client().PreviewChange(t.Context(), r)
		if err != nil || len(preview.Consequences) == 0 || preview.Consequences[0].Effect != adminapi.EffectAccountsDisconnected {
			t.Errorf("the preview is %+v, %v", preview, err)
		}
	})
}

func TestARepeatedRequestWithSecretsIsAppliedOnce(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		admin := startHeaderCluster(t).Client()
		send := func(value string) (adminapi.Receipt, adminapi.Info, error) {
			r := withHeader("crm", "https://crm.example/mcp", "X-Api-Key", value)
			r.IdempotencyKey = "once"
			return admin.PutUpstream(t.Context(), r)
		}
		first, _, err := send("k")
		if err != nil {
			t.Fatal(err)
		}
		again, info, err := send("k")
		if err != nil || again != first || !info.Replayed {
			t.Errorf("the repetition returned %+v, %+v, %v; want a replay of %+v", again, info, err, first)
		}
		if _, _, err := send("other"); fault.Of(err) != fault.Mismatch {
			t.Errorf("another request with the key returned %v", err)
		}
	})
}

func TestConcurrentWritersDoNotFailEachOther(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.Says(0, "upstreams add common https://common.example/mcp --disabled --header X-First:1")
		const writers = 9
		var all sync.WaitGroup
		for i := range writers {
			admin := c.Client(i % 3)
			all.Go(func() {
				own := withHeader(fmt.Sprint("crm", i), "https://crm.example/mcp", "X-Api-Key", "k")
				if _, _, err := admin.PutUpstream(t.Context(), own); err != nil {
					t.Errorf("cannot add %s: %v", own.Alias, err)
				}
				common := &adminapi.PutUpstreamRequest{Alias: "common"}
				common.Patch = adminapi.MergePatch(fmt.Sprintf(`{"metadata":{"m%d":"x"},"secrets":{"headers":[{"name":"X-H%[1]d","value":"1"}]}}`, i))
				if _, _, err := admin.PutUpstream(t.Context(), common); err != nil {
					t.Errorf("writer %d cannot patch: %v", i, err)
				}
			})
		}
		all.Wait()
		shown := c.Must("upstreams", "show", "common") + c.Must("credentials", "show", "header-common")
		for i := range writers {
			if !clustertest.ContainsAll(shown, fmt.Sprintf("m%d=x", i), fmt.Sprint("X-H", i)) {
				t.Errorf("the change of writer %d is lost:\n%s", i, shown)
			}
		}
	})
}
