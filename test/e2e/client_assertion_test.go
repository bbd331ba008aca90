package e2e

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// startAssertionProvider starts a provider that accepts its client only if accepts returns true.
func startAssertionProvider(t *testing.T, accepts func(*http.Request) bool) fakes.Provider {
	p := fakes.StartProvider(t, time.Hour)
	p.SetClient("web", "secret")
	next := p.Handler.ServeHTTP
	p.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/token" && r.URL.Path != "/revoke" {
			next(w, r)
		} else if _ = r.ParseForm(); r.Header.Get("Authorization") != "" || !accepts(r) {
			oauthtest.Respond(w, http.StatusUnauthorized, map[string]any{"error": "invalid_client"})
		} else if r.PostForm.Get("grant_type") == "client_credentials" {
			oauthtest.Respond(w, http.StatusOK, map[string]any{"access_token": "for-the-gateway"})
		} else {
			r.SetBasicAuth("web", "secret")
			next(w, r)
		}
	})
	return p
}

// serveForTheGateway returns the URL of an MCP server that requires the token of startAssertionProvider.
func serveForTheGateway(t *testing.T) string {
	server := oauthtest.Streamable(true)(oauthtest.UserServer("gateway", func() {}))
	_, address := fakes.ServeAt(t, func(string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "Bearer for-the-gateway" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			server.ServeHTTP(w, r)
		}
	})
	return address
}

func TestPrivateKeysReplaceClientSecrets(t *testing.T) {
	t.Parallel()
	first, second := oauthtest.NewClientKey(), oauthtest.NewClientKey()
	var registered atomic.Pointer[oauthtest.ClientKey]
	registered.Store(&first)
	p := startAssertionProvider(t, func(r *http.Request) bool { // like Okta, it rejects the issuer as the audience
		return registered.Load().Verify(r.PostForm, "http://"+r.Host+r.URL.Path) != nil
	})
	c := logintest.NewSignInCluster(t)
	file := filepath.Join(c.Dir, "corp.pem")
	c.WriteFile("corp.pem", first.PEM())
	c.StartWithAssertion(p.URL, "private_key_file="+file)
	c.AwaitClusterVersion(fsm.MaxVersion)
	client := c.RegisterClient("Editor")
	ann := client.SignIn("ann")

	add := "credentials add crm --client-id web --token-url " + p.URL + "/token --issuer " + p.URL + " --private-key-file " + file
	c.WriteFile("corp.pem", first.PublicPEM())
	c.Says(2, add, "invalid --private-key-file: the key must be a private key")
	clustertest.Eventually(t, "an alarm for the unusable file", func() bool {
		if got := ann.Refresh(); got != "ok" {
			t.Fatalf("the refresh with an unusable file: %s", got)
		}
		out, _, _ := c.Run("status")
		return strings.Contains(out, "correct auth.issuers.corp.login.private_key_file")
	})
	c.WriteFile("corp.pem", second.PEM()+second.Certificate(time.Now().Add(-time.Hour)))
	c.Says(2, add, "its certificate expired")
	if out := c.Doctor(); !strings.Contains(out, "private_key_file expired") || !strings.Contains(out, "rejects the client web") {
		t.Errorf("doctor does not report the expired and unregistered key:\n%s", out)
	}
	c.WriteFile("corp.pem", second.PEM()+second.Certificate(time.Now().AddDate(0, 0, 10)))
	registered.Store(&second)
	client.SignIn("bob")
	c.Says(0, add)
	c.Says(0, "credentials show crm", "private_key_jwt", "certificate")
	c.Says(0, "upstreams add crm "+serveForTheGateway(t)+" --credential crm")
	c.Says(0, "tools call crm__whoami", "gateway")
	if out, _, _ := c.Run("status"); !strings.Contains(out, "the certificate of upstreams.crm.credential expires") {
		t.Errorf("status does not report the certificate of the credential:\n%s", out)
	}

	bundle := filepath.Join(t.TempDir(), "bundle.tar.gz")
	c.Must("debug", bundle)
	unpacked, err := exec.Command("tar", "-xzOf", bundle).Output()
	outputs := map[string]string{"the debug bundle": string(unpacked), "export": c.Must("export"), "doctor": c.Doctor()}
	for _, command := range []string{"audit ls --limit 1000", "credentials ls"} {
		outputs[command] = c.Must(append(strings.Fields(command), "-o", "json")...)
	}
	for _, n := range c.Nodes {
		outputs["the log of "+n.ID] = n.Output.String()
	}
	for where, text := range outputs {
		if text == "" || strings.Contains(text, strings.Split(second.PEM(), "\n")[2]) || strings.Contains(text, "eyJhbGci") {
			clustertest.Violation(t, "%s is empty, or has the key or an assertion: %v", where, err)
		}
	}

	c.KillAll() // the nodes forget the audience
	c.StartNodes().Leader()
	c.Says(0, "auth sign-out "+logintest.CorpID("bob"))
	clustertest.Eventually(t, "a revocation at the provider", func() bool { return p.Counts().Revocations > 0 })
}

func TestTokenFilesReplaceClientSecrets(t *testing.T) {
	t.Parallel()
	var issued atomic.Value
	p := startAssertionProvider(t, func(r *http.Request) bool { return r.PostForm.Get("client_assertion") == issued.Load() })
	c := logintest.NewSignInCluster(t)
	issue := func(lifetime time.Duration) {
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"exp": time.Now().Add(lifetime).Unix()}).SignedString([]byte("platform"))
		issued.Store(token)
		c.WriteFile("workload", token+"\n")
	}
	file := filepath.Join(c.Dir, "workload") // the nodes start without it
	c.StartWithAssertion(p.URL, "client_assertion_file="+file,
		"upstreams.client_assertions.workload.file="+file, "upstreams.client_assertions.workload.token_urls="+p.URL+"/token")
	c.AwaitClusterVersion(fsm.MaxVersion)
	issue(-time.Hour)
	if out := c.Doctor(); !strings.Contains(out, "login.client_assertion_file expired") || !strings.Contains(out, "workload.file expired") {
		t.Errorf("doctor does not report the expired token:\n%s", out)
	}
	issue(time.Hour)
	c.RegisterClient("Editor").SignIn("ann")

	add := "credentials add crm --client-id web --token-url " + p.URL
	c.Says(2, add+"/other --client-assertion workload", "upstreams.client_assertions.workload.token_urls")
	c.Says(2, add+"/token --client-assertion "+file, "not in the node's configuration")
	c.Says(2, add+"/token --client-assertion workload --client-secret-file "+file, "use only one of")
	c.Says(0, add+"/token --client-assertion workload")
	issue(2 * time.Hour)
	c.Says(0, "upstreams add crm "+serveForTheGateway(t)+" --credential crm")
	c.Says(0, "tools call crm__whoami", "gateway")

	document := "kind: credential\nname: shop\nspec: {kind: oauth, client_id: web, client_assertion: workload, token_url: '" + p.URL + "/token'"
	apply := "apply -f " + filepath.Join(c.Dir, "shop.yaml")
	c.WriteFile("shop.yaml", strings.Replace(document, "/token", "/other", 1)+"}")
	c.Says(2, apply, "does not allow")
	c.WriteFile("shop.yaml", document+", value_file: workload}")
	c.Says(2, apply, "cannot be used with a secret")
	c.WriteFile("shop.yaml", document+"}")
	c.Says(0, apply)
	c.Says(0, "credentials show shop", "client assertion", "workload")
}
