package cluster

import (
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestCompanySampleControlsCalls(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, secret := clustertest.New(t, "e2e", 1), fixture.PlantedWord()+fixture.PlantedWord()+fixture.PlantedWord()
		c.WriteFile("issuer", secret)
		c.Settings = []string{"auth.issuers.corp.issuer=https://login.example", "auth.issuers.corp.audience=mcp", "auth.issuers.corp.secret_file=" + filepath.Join(c.Dir, "issuer")}
		c.StartAll()
		local := strings.NewReplacer("https://crm.example", fakes.ServeTools(t, "search_customers", "update_customer", "delete_customer"), "https://wiki.example", fakes.ServeTools(t, "read"))
		files, _ := filepath.Glob(clustertest.RepoFile("docs/samples/company/*.yaml")) // the pattern is valid
		for _, file := range files {
			text := local.Replace(clustertest.ReadRepoFile(t, "docs/samples/company/"+filepath.Base(file)))
			if remote := regexp.MustCompile(`url: .?https://.*`).FindString(text); remote != "" {
				t.Fatalf("%s: no local server replaces %s", file, remote)
			}
			c.WriteFile("company/"+filepath.Base(file), text)
		}
		var out clustertest.Output
		apply := clustertest.Command{
			Home: t.TempDir(), Args: []string{"apply", "-f", filepath.Join(c.Dir, "company"), "--wait"}, Stdout: &out, Stderr: &out,
			Env: []string{"MCPRAFT_ADDR=" + c.Nodes[0].Admin, "MCPRAFT_TOKEN=" + c.Token, "CRM_API_KEY=crm-key"},
		}
		if code := apply.Run(t.Context(), t); code != 0 {
			t.Fatalf("apply: exit %d\n%s", code, &out)
		}

		for _, want := range []struct{ group, endpoint, allowed, denied string }{
			{"support", "/servers/helpdesk/mcp", "read search_customers", "update_customer delete_customer"},
			{"support", "/mcp", "wiki__read", "crm__search_customers crm__update_customer"},
			{"sales", "/mcp", "crm__search_customers crm__update_customer wiki__read", "crm__delete_customer"},
			{"platform", "/servers/crm/mcp", "search_customers update_customer", "delete_customer"},
			{"interns", "/mcp", "wiki__read", "crm__search_customers"},
		} {
			token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
				"iss": "https://login.example", "aud": "mcp", "sub": "in-" + want.group, "groups": []string{want.group}, "exp": time.Now().Add(time.Hour).Unix(),
			}).SignedString([]byte(secret))
			if err != nil {
				t.Fatal(err)
			}
			g, allowed := goclient.Connect(t, want.group, "http://"+c.Nodes[0].MCP+want.endpoint, token, goclient.LegacyEra), strings.Fields(want.allowed)
			if list, err := g.ListTools(t.Context(), nil); err != nil {
				t.Errorf("%s at %s: %v", want.group, want.endpoint, err)
			} else if !slices.Equal(goclient.ToolNames(list), allowed) {
				t.Errorf("%s at %s lists %v, want %v", want.group, want.endpoint, goclient.ToolNames(list), allowed)
			}
			for _, tool := range allowed {
				key := "key="
				if strings.Contains(tool, "customer") { // the wiki must not receive the key
					key += "crm-key"
				}
				if got, err := g.Call(t.Context(), tool, nil); got != key {
					t.Errorf("%s calls %s at %s: %q, %v, want %q", want.group, tool, want.endpoint, got, err, key)
				}
			}
			for tool := range strings.FieldsSeq(want.denied) {
				if _, err := g.Call(t.Context(), tool, nil); err == nil {
					t.Errorf("%s can call %s at %s", want.group, tool, want.endpoint)
				}
			}
		}
	})
}

func TestDeclaredLoginRegistersOnceAndIsRevokedByPruning(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := logintest.NewLoginCluster(t).StartNodes()
		var p fakes.Provider
		var requests atomic.Int64
		_, p.URL = fakes.ServeAt(t, func(address string) http.HandlerFunc {
			p.Provider = oauthtest.NewProvider(address, time.Hour)
			return func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				p.ServeHTTP(w, r)
			}
		})
		_, url := p.Protect(t, oauthtest.Streamable(true))
		c.WriteFile("notes.yaml", "{kind: credential, name: notes, spec: {kind: login, login: {personal: true}}}\n---\n"+
			"{kind: upstream, name: notes, spec: {url: '"+url+"', credential: notes}}")
		digest := regexp.MustCompile(`plan \w{32}`).FindString(c.Says(1, "diff -f notes.yaml", "notes"))
		if n := requests.Load(); n > 0 {
			t.Errorf("diff sent %d requests to the provider", n)
		}
		fixture.RunPlan(c.Cluster, "apply -f notes.yaml --"+digest)
		alice := c.User("alice")
		c.SameDigest(0, 1, 2)
		alice.Connect("notes")
		alice.Settles(t, "notes", `"text":"alice"`)

		before := requests.Load()
		fixture.CheckUnchangedBy(c.Cluster, "notes.yaml")
		c.WriteFile("export.yaml", c.Must("export"))
		fixture.CheckUnchangedBy(c.Cluster, "export.yaml")
		alice.Wants(t, "notes", "")
		if n, counts := requests.Load()-before, p.Counts(); n > 0 || counts.Registrations != 1 || counts.Revocations > 0 {
			t.Errorf("applies without changes sent %d requests to the provider, which counts %+v", n, counts)
		}

		c.WriteFile("empty.yaml", "[]")
		const prune = "apply -f empty.yaml --owner default --prune --allow-empty"
		if _, message, code := c.Run(strings.Fields(prune)...); code == 0 || !strings.Contains(message, "--force") {
			t.Errorf("pruning a login with accounts: exit %d\n%s", code, message)
		}
		fixture.RunPlan(c.Cluster, prune+" --force")
		clustertest.Eventually(t, "the provider revokes the grant", func() bool { return p.Counts().Revocations == 1 })
		alice.Settles(t, "notes", "404 ")
	})
}
