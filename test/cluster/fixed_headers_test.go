package cluster

import (
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A headerLog records the headers of the latest request for each path.
type headerLog struct {
	next http.Handler

	mu     sync.Mutex
	latest map[string]string
}

func serveLogged(t *testing.T, build func(address string) http.Handler) (*headerLog, string) {
	return fakes.ServeAt(t, func(address string) *headerLog {
		return &headerLog{next: build(address), latest: make(map[string]string)}
	})
}

func (l *headerLog) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		if name == "Authorization" || strings.HasPrefix(name, "X-") {
			pairs = append(pairs, name+":"+r.Header.Get(name))
		}
	}
	l.mu.Lock()
	l.latest[r.URL.Path] = strings.TrimSpace(strings.Join(pairs, " ") + " " + r.URL.RawQuery)
	l.mu.Unlock()
	l.next.ServeHTTP(w, r)
}

func (l *headerLog) at(path string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.latest[path]
}

func (l *headerLog) await(t *testing.T, path, want string) {
	t.Helper()
	clustertest.Eventually(t, path+" receives "+want, func() bool { return l.at(path) == want })
}

// startHeaderCluster starts one node with the node secret "local", and the credentials "token" and "tenant".
func startHeaderCluster(t *testing.T) *logintest.LoginCluster {
	c := &logintest.LoginCluster{Cluster: clustertest.New(t, "e2e", 1), Transport: goclient.Direct}
	c.URL = "http://" + c.Nodes[0].MCP
	for _, value := range []string{"local", "stored", "north", "south"} {
		c.WriteFile(value, value)
	}
	c.Settings = append(c.Settings, "auth.public_url="+c.URL, "upstreams.secrets.local.file="+filepath.Join(c.Dir, "local"))
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.Must("credentials", "add", "token", "--value-file", filepath.Join(c.Dir, "stored"))
	c.Must("credentials", "add", "tenant", "--header", "X-Tenant", "--value-file", filepath.Join(c.Dir, "north"))
	return c
}

func TestNoChangeOfTheCredentialDropsAHeaderSilently(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		log, address := serveLogged(t, func(string) http.Handler { return fakes.Handler(t, oauthtest.UserServer("any", func() {}), nil) })
		c.Says(0, "upstreams add crm "+address+"/mcp --header X-Api-Key:k1 --header X-Mode:read")
		for _, step := range []struct{ flags, sent, note string }{
			{"--header X-Site:a", "X-Api-Key:k1 X-Mode:read X-Site:a", "calls: X-Api-Key, X-Mode"},
			{"--credential token", "Authorization:stored X-Mode:read X-Site:a", "no longer sends its stored values of these headers: X-Api-Key;"},
			{"--header x-site:b", "Authorization:stored X-Mode:read X-Site:b", "calls: X-Mode"},
			{"--credential token --header X-Gate-Key:g1 --header Authorization:other", "Authorization:stored X-Gate-Key:g1 X-Mode:read X-Site:b", "Authorization is not sent"},
			{"--header X-Gate-Key:g2 --unset header=X-SITE", "Authorization:stored X-Gate-Key:g2 X-Mode:read", ""},
			{"--unset credential --secret local", "Authorization:Bearer local X-Gate-Key:g2 X-Mode:read", ""},
			{"--header X-Api-Key:k2", "X-Api-Key:k2 X-Gate-Key:g2 X-Mode:read", "replaces the credential local"},
			{"--personal-key X-Own", "X-Gate-Key:g2 X-Mode:read", "headers: X-Api-Key;"},
			{"--unset personal-key --credential token --unset header", "Authorization:stored", ""},
			{"--header-credential tenant", "Authorization:stored X-Tenant:north", ""},
			{"--unset header --header X-Tenant:east", "Authorization:stored X-Tenant:east", ""},
			{"--credential tenant", "X-Tenant:north", ""},
			{"--credential token --unset header-credential", "Authorization:stored", "X-Tenant"},
			{"--header X-Badge:c", "X-Badge:c", "replaces the credential token"},
			{"--credential token --unset header", "Authorization:stored", ""},
			{"--header X-Mode:write", "Authorization:stored X-Mode:write", "add --unset credential"},
		} {
			c.Says(0, "upstreams set crm "+step.flags, step.note)
			log.await(t, "/mcp", step.sent)
		}
		c.Says(5, "credentials rm fixed-crm", "uses credential")
		c.Says(2, "upstreams set crm --url https://other.example/mcp --header X-Site:c", "cannot carry the sealed headers X-Mode")
		c.Says(2, "upstreams set crm --identity-header X-Mode", "must differ")
		c.Says(2, "upstreams set crm --url tcp://127.0.0.1:1 --credential token --header-credential fixed-crm", "has no headers")
		c.Says(2, "upstreams set crm --header-credential tenant --header X-Mode:read", "takes them from credential tenant")
		c.WriteFile("export.yaml", c.Says(0, "export", "header_credential: fixed-crm"))
		c.Says(0, "apply --owner files --adopt --dry-run -f "+filepath.Join(c.Dir, "export.yaml"))
		c.Says(0, "upstreams rm crm")
		if left := c.Must("credentials", "ls", "-q"); strings.Contains(left, "crm") {
			t.Errorf("credentials remain: %s", left)
		}
	})
}

func TestFixedHeadersAccompanyALogin(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		var p *oauthtest.Provider
		atProvider, issuer := serveLogged(t, func(address string) http.Handler { p = oauthtest.NewProvider(address, time.Hour); return p })
		log, address := serveLogged(t, func(address string) http.Handler {
			return oauthtest.NewServer(address, issuer, p.Verify, oauthtest.Streamable(true))
		})
		c.Says(0, "upstreams add crm "+address+"/mcp --header X-Toolsets:issues", "requires an OAuth login")
		c.Says(0, "upstreams set crm --header X-Api-Key:shared", "rejected this gateway's credentials")
		c.Says(0, "upstreams set crm --login personal --wait 0", "calls: X-Toolsets;", "headers: X-Api-Key;")
		log.await(t, "/.well-known/oauth-protected-resource", "X-Toolsets:issues")
		alice := c.User("alice")
		alice.Connect("crm")
		c.Says(0, "upstreams set crm --header X-Toolsets:repos --wait 0")
		clustertest.Eventually(t, "a call has the token and the header", func() bool {
			got, sent := alice.Call(t.Context(), "crm", "whoami"), log.at("/mcp")
			return strings.Contains(got, `"text":"alice"`) && strings.HasPrefix(sent, "Authorization:Bearer ") && strings.HasSuffix(sent, " X-Toolsets:repos")
		})

		c.WriteFile("new.yaml", c.Says(0, "upstreams add new "+address+"/mcp --login shared --header X-Site:a --print"))
		c.WriteFile("fixed-new.secret", "declared")
		c.Says(0, "apply --owner files -f "+filepath.Join(c.Dir, "new.yaml"))
		log.await(t, "/.well-known/oauth-protected-resource", "X-Site:declared")
		atProvider.mu.Lock()
		defer atProvider.mu.Unlock()
		if all := fmt.Sprint(atProvider.latest); strings.Contains(all, "X-Toolsets") || strings.Contains(all, "X-Site") {
			t.Errorf("the provider has received a fixed header: %s", all)
		}
	})
}

func TestNewFixedHeadersReachEveryTransport(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		const secret = "k3Jx9QpL2mZ8vB4n"
		log, address := serveLogged(t, func(string) http.Handler {
			mux := http.NewServeMux()
			ws := &fakes.Connected{Demo: demo.New()}
			t.Cleanup(ws.Demo.Close)
			mux.Handle("/ws", ws)
			mux.Handle("/mcp", fakes.Handler(t, oauthtest.UserServer("any", func() {}), nil))
			mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
				http.Error(w, "unknown tenant "+r.Header.Get("X-Tenant"), http.StatusBadRequest)
			})
			return mux
		})
		c.Must("credentials", "add", "query", "--query", "key", "--value-file", filepath.Join(c.Dir, "stored"))
		c.Says(2, "upstreams add bad "+address+" --header-credential query", "has kind query")
		c.WriteFile("api.yaml", `{"kind":"upstream","name":"api","spec":{"url":"`+address+`","credential":"query","header_credential":"tenant","operations":[{"name":"read","request":"GET /read"}]}}`)
		c.Says(0, "apply --owner files -f "+filepath.Join(c.Dir, "api.yaml"))
		const flags = " --credential token --header-credential tenant"
		c.MustAll("upstreams add plain "+address+"/mcp"+flags, "upstreams add ws ws"+address[len("http"):]+"/ws"+flags, "upstreams add sse "+address+"/sse --transport sse"+flags)
		for _, tenant := range []string{"north", secret} {
			c.WriteFile("value", tenant)
			var stored struct{ Revision uint64 }
			c.RunJSON(&stored, "credentials", "show", "tenant")
			c.Says(0, fmt.Sprintf("credentials add tenant --header X-Tenant --value-file %s --if-revision %d", filepath.Join(c.Dir, "value"), stored.Revision))
			for _, path := range []string{"/mcp", "/ws", "/sse"} {
				log.await(t, path, "Authorization:stored X-Tenant:"+tenant)
			}
			result, stderr, _ := c.Run("tools", "call", "api__read")
			log.await(t, "/read", "X-Tenant:"+tenant+" key=stored")
			if shown := result + stderr + c.Must("upstreams", "show", "sse") + c.Nodes[0].Output.String(); strings.Contains(shown, secret) || !strings.Contains(result+stderr, "unknown tenant") {
				t.Errorf("want the API's error without the value:\n%s", shown)
			}
		}
	})
}

func TestDelegateCannotAvoidFixedHeadersOrAllowWebhooks(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		file := " --value-file " + filepath.Join(c.Dir, "south")
		c.Says(0, "auth roles put team --permissions upstreams.*,credentials.* --on upstream/team-*,credential/team-*,credential/fixed-team-*,credential/fixed2-team-*")
		team := c.UserWith("team", c.Must("token", "create", "team", "--role", "team"))
		cli := team.CLI()
		cli.Says(0, "credentials add team-key"+file)
		c.Says(0, "upstreams add team-a https://a.example/mcp --disabled --credential team-key --header-credential tenant")
		c.Says(0, "upstreams add team-w https://w.example/mcp --disabled --event-webhooks")
		c.MustAll("upstreams add team-r https://r.example/mcp --disabled --header X-Readonly:true", "upstreams add team-k https://k.example/mcp --disabled --header X-Api-Key:k")
		c.Says(0, "upstreams show team-w", "event webhooks")
		var key struct{ Revision uint64 }
		c.RunJSON(&key, "credentials", "show", "team-key")
		replace := fmt.Sprint("credentials add team-key --if-revision ", key.Revision, file)
		for _, line := range []string{
			"upstreams set team-a --unset header",
			"upstreams set team-a --header-credential team-key",
			"upstreams set team-a --url https://b.example/mcp --credential team-key --header-credential tenant",
			"upstreams rm team-a",
			"upstreams set team-r --unset header",
			"upstreams set team-r --unset header --credential team-key",
			"upstreams rm team-r",
			"upstreams add team-b https://r.example/mcp --disabled",
			"upstreams add team-b https://a.example/mcp --disabled",
			"upstreams add team-b https://b.example/mcp --disabled --header-credential tenant",
			replace + " --header X-Tenant",
			"upstreams set team-a --event-webhooks",
			"upstreams add team-b https://b.example/mcp --disabled --event-webhooks",
			"upstreams set team-w --url https://b.example/mcp",
		} {
			cli.Says(4, line, "permission denied")
		}
		c.Says(0, "upstreams add team-l http://127.0.0.1:1/mcp --disabled --credential team-copy --header-credential tenant")
		for _, body := range []string{
			`{"kind":"header","header":"X-Tenant","keep_from":["tenant"]}`,
			`{"kind":"login","login":{"upstream":"team-l","server_url":"http://127.0.0.1:1/other","origins":["http://127.0.0.1:1"]}}`,
			`{"kind":"login","login":{"upstream":"team-l","server_url":"http://127.0.0.1:1/mcp","origins":["http://127.0.0.1:1"],"issuer":"http://127.0.0.1:1/other"}}`,
			`{"kind":"login","login":{"upstream":"team-a","server_url":"https://b.example","origins":["https://b.example"],"header_credential":"tenant"}}`,
		} {
			r, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+c.Nodes[0].Admin+"/v1/credentials/team-copy", strings.NewReader(body))
			r.Header = http.Header{"Authorization": {"Bearer " + team.Token}, "Content-Type": {"application/json"}}
			res, err := goclient.Direct.RoundTrip(r)
			if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusForbidden {
				t.Errorf("%s: %v, %v", body, res, err)
			}
		}
		cli.MustAll(replace, "upstreams rm team-k", "upstreams set team-a --request-timeout 1m", "upstreams set team-w --request-timeout 1m", "upstreams set team-w --event-webhooks=false",
			"upstreams add team-c https://c.example/mcp --disabled --credential team-key --header X-A:1", "upstreams set team-c --header X-B:2", "upstreams rm team-c")
	})
}

func TestLoginOmitsTheResourceUntilItGetsOne(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, p := startHeaderCluster(t), fakes.StartProvider(t, time.Hour)
		_, address := p.Protect(t, oauthtest.Streamable(true))
		c.Says(0, "upstreams add crm "+address+" --login personal --wait 0")
		c.Says(2, "upstreams set crm --resource=", "--omit-resource")
		c.Says(2, "upstreams set crm --unset resource", "--omit-resource")
		for _, step := range [][2]string{
			{"--omit-resource", `"omit_resource": true`},
			{"--login personal", `"omit_resource": true`},
			{"--scope read --scope offline_access", `"omit_resource": true`},
			{"--unset omit-resource", `"resource": "http`},
			{"--omit-resource", `"omit_resource": true`},
			{"--resource " + address, `"resource": "http`},
			{"--omit-resource", `"omit_resource": true`},
		} {
			c.Says(0, "upstreams set crm --yes --wait 0 "+step[0])
			if shown := c.Says(0, "credentials show login-crm -o json", step[1]); strings.Contains(shown, `"resource"`) == strings.Contains(shown, "omit_resource") {
				t.Errorf("after %s: %s", step[0], shown)
			}
		}
		c.WriteFile("declared.yaml", strings.ReplaceAll(c.Says(0, "export", "omit_resource: true"), "login-crm", "declared"))
		c.Says(0, "apply --owner files --adopt -f "+filepath.Join(c.Dir, "declared.yaml"))
		c.Says(0, "credentials show declared", "omitted")
		c.Says(0, "upstreams set crm --omit-resource=false --force --yes --wait 0")
		c.Says(0, "credentials show declared -o json", `"resource": "http`)
	})
}
