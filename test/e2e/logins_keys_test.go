package e2e

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/MicahParks/keyfunc/v3"
	"github.com/golang-jwt/jwt/v5"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/oauthtest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// keyServerArg makes the test binary a stdio server for the user whose key is in keyVariable.
	keyServerArg = "test-key-server"
	keyVariable  = "SERVICE_KEY"
)

func userOfKey(key string) (user, scope string) {
	if user, ok := strings.CutPrefix(key, oauthtest.SecretPrefix); ok {
		return user, ""
	}
	return "", ""
}

func runKeyServer() error {
	user, _ := userOfKey(os.Getenv(keyVariable))
	if user == "" {
		return fmt.Errorf("%s is not set", keyVariable)
	}
	fmt.Fprintln(os.Stderr, "starting with the key", os.Getenv(keyVariable))
	return oauthtest.UserServer(user, func() {}).Run(context.Background(), new(mcp.StdioTransport))
}

func TestPersonalKeysReachOnlyTheirUsersServer(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := newLoginCluster(t)
	c.commands(fmt.Sprintf("local: {command: %s, args: [%s], personal_env: %s}\n", self, keyServerArg, keyVariable))
	c.start()
	_, address := serveAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, "", userOfKey, oauthtest.Streamable(false))
	})
	c.says(0, "upstreams add web "+address+" --personal-key X-Api-Key", "upstreams login web --catalog")
	c.says(2, "upstreams set web --personal-key env", "only to stdio servers")
	c.says(2, "upstreams add other "+address+" --personal-key X-Key --forward-header x-key", "do not forward")
	c.write("wrong.key", "mistyped")
	c.says(6, "upstreams login web --catalog --key-file wrong.key", "the account that lists", "HTTP 401")
	c.says(2, "upstreams add local --command local --personal-key LD_PRELOAD", "personal_env")
	c.says(2, "upstreams add local --command local --personal-key env --isolation shared", "per_principal")
	c.addCommand("local", "--personal-key", "env", "--wait", "0")
	alice, bob := c.user("alice"), c.user("bob")
	for _, name := range []string{"admin", "bob"} {
		c.write(name+".key", "\ufeff"+oauthtest.SecretPrefix+name+"\r\n")
	}
	for _, alias := range []string{"web", "local"} {
		c.says(0, "upstreams login "+alias+" --catalog --key-file admin.key", alias+" responded: 3 tools, 1 prompt")
		alice.wants(t, alias, c.url+"/connections/"+alias)
		if err := alice.connectAt(c.url+"/connections/"+alias, "action", "key", "key", oauthtest.SecretPrefix+"alice"); err != nil {
			t.Fatal(err)
		}
		bob.cli().says(0, "upstreams login "+alias+" --key-file bob.key", "connected the account of")
		for _, u := range []*user{alice, bob} {
			u.settles(t, alias, `"text":"`+u.name+`"`)
			u.usesOwnAccount(t, u.dial(t, "/servers/"+alias+"/mcp", legacyEra, nil), "")
		}
	}
	var before adminapi.Upstream
	c.RunJSON(&before, "upstreams", "show", "local")
	var logs strings.Builder
	logs.WriteString(c.must("upstreams", "logs", "local"))
	for _, n := range c.nodes {
		logs.WriteString(n.output.String())
	}
	if !strings.Contains(logs.String(), "starting with the key") || strings.Contains(logs.String(), oauthtest.SecretPrefix) {
		t.Errorf("the logs lack the server's output, or show a key:\n%s", logs.String())
	}
	c.says(0, "connections rm local --all --yes", "removed 3 connections")
	alice.settles(t, "local", "is not connected")
	for _, process := range before.Processes {
		eventually(t, "a process with a removed key ends", func() bool { return process.PID == 0 || syscall.Kill(int(process.PID), 0) != nil })
	}
	if len(before.Processes) < 3 {
		t.Errorf("three users have the processes %+v", before.Processes)
	}
	c.write("bob.key", "mistyped")
	bob.cli().says(0, "upstreams login web --key-file bob.key")
	bob.settles(t, "web", "rejected by the server")
	alice.wants(t, "web", "")
}

func TestInHouseServersLearnWhoIsCalling(t *testing.T) {
	t.Parallel()
	corp := startIDP(t, "")
	c := newLoginCluster(t, corp.settings()...).start()
	keys, err := keyfunc.NewDefaultCtx(t.Context(), []string{c.url + "/.well-known/jwks.json"})
	if err != nil {
		t.Fatal(err)
	}
	var assertions, headers sync.Map // by user
	_, address := serveAt(t, func(address string) http.HandlerFunc {
		verify := func(token string) (user, scope string) {
			claims := jwt.MapClaims{}
			if _, err := jwt.ParseWithClaims(token, claims, keys.Keyfunc, jwt.WithIssuer(c.url), jwt.WithAudience(address+"/mcp"), jwt.WithExpirationRequired(), jwt.WithValidMethods([]string{"ES256"})); err != nil {
				return "", ""
			}
			user = fmt.Sprint(claims["sub"], claims["groups"])
			assertions.Store(user, token)
			return user, ""
		}
		server := oauthtest.NewServer(address, "", verify, oauthtest.Streamable(false))
		return func(w http.ResponseWriter, r *http.Request) {
			user, _ := verify(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
			headers.Store(user, r.Header.Get("X-Tenant")+"|"+r.Header.Get("X-Other"))
			server.ServeHTTP(w, r)
		}
	})
	c.says(0, "upstreams add wiki "+address+"/mcp", "HTTP 401") // off by default
	c.says(2, "upstreams set wiki --forward-header Cookie", "cannot be forwarded")
	c.says(0, "upstreams set wiki --identity-header Authorization --forward-header X-Tenant", "wiki responded: 3 tools")
	c.Listed(1)
	for name, group := range map[string]string{"ann": "support", "ben": "sales"} {
		u, want := c.userWith(name, corp.sign(t, "mcp", name, []string{everybody}, group)), corp.URL+"#"+name+"["+group+"]"
		client := &http.Client{Transport: withHeaders{bearer(u.token), http.Header{"X-Tenant": {name}, "X-Other": {"private"}}}}
		g := u.dial(t, "", legacyEra, nil, &mcp.StreamableClientTransport{Endpoint: c.url + "/mcp", HTTPClient: client})
		for range c.nodes {
			if got, err := g.tool(t.Context(), "wiki__whoami", nil); got != want {
				t.Errorf("the server sees %q, %v; want %q", got, err, want)
			}
		}
		if got, _ := headers.Load(want); got != name+"|" {
			t.Errorf("the server got the headers %q from %s", got, name)
		}
		assertion, _ := assertions.Load(want)
		if got := c.userWith(name, fmt.Sprint(assertion)).call(t.Context(), "wiki", "whoami"); !strings.HasPrefix(got, "401") {
			t.Errorf("the gateway accepts its own assertion: %s", got)
		}
	}
}

// withHeaders adds headers to every request.
type withHeaders struct {
	http.RoundTripper
	header http.Header
}

func (w withHeaders) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	maps.Copy(r.Header, w.header)
	return w.RoundTripper.RoundTrip(r)
}

// TestLoginsWaitForTheUpgradeAndSurviveARestore starts with a node of the newest release.
func TestLoginsWaitForTheUpgradeAndSurviveARestore(t *testing.T) {
	t.Parallel()
	c, p := newLoginCluster(t), startProvider(t, time.Hour)
	_, address := p.protect(t, oauthtest.Streamable(true))
	c.nodes[2].program = buildRelease(t, secondRelease)
	c.StartAll()
	for _, flags := range []string{"--login personal", "--personal-key X-Api-Key", "--identity-header Authorization"} {
		args := append([]string{"upstreams", "add", "crm", address, "--addr", c.nodes[0].admin, "--token", c.token, "--timeout", "2s"}, strings.Fields(flags)...)
		if _, talk, code := mcpraft(t, c.dir, args...); code == 0 || !strings.Contains(talk, "cluster version 3") {
			t.Errorf("%s beside an older node: %d\n%s", flags, code, talk)
		}
		args[4] = c.nodes[2].admin
		if _, talk, code := mcpraft(t, c.dir, args...); code == 0 {
			t.Errorf("the older node accepts %s:\n%s", flags, talk)
		}
	}
	c.nodes[2].program = ""
	c.again(2)
	c.awaitClusterVersion(fsm.MaxVersion)
	c.addWithLogin("crm", address)
	alice := c.user("alice")
	alice.connect("crm")
	c.must("keys", "rotate")
	snapshot := filepath.Join(c.dir, "state.snapshot")
	c.must("snapshot", "save", snapshot)
	for i, n := range c.nodes {
		n.Kill()
		c.Wipe(i)
	}
	c.must("snapshot", "restore", snapshot, "--config", c.nodes[0].config(), "--yes")
	c.joinFirst()
	alice.settles(t, "crm", `"text":"alice"`)
	if counts := p.Counts(); counts.Registrations != 1 || counts.Logins != 2 {
		t.Errorf("%+v", counts)
	}
}
