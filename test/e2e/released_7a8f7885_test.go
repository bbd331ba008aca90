package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// seventhReleaseOrigin is the address of the issuer and the upstreams in testdata/7a8f7885.
const seventhReleaseOrigin = "127.0.0.1:25800"

// TestStoredDataOf7a8f7885Opens opens two data directories, the backups and the archived log of that release,
// and uses the records of cluster version 7. The subtests run in sequence because they share the stored address.
func TestStoredDataOf7a8f7885Opens(t *testing.T) {
	t.Parallel()
	services := startSeventhReleaseServices(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	open := func(t *testing.T, archives ...string) seventhReleaseNode {
		s := seventhReleaseNode{servedNode{storedNode: newStoredNode(t, seventhRelease, archives...)}, services}
		s.editConfig("@KMS@", self+", "+storedKMSArg)
		return s
	}
	t.Run("defaults", func(t *testing.T) {
		s := open(t, "defaults.tar.gz")
		plain, _, _ := strings.Cut(s.read("node.yaml"), "encryption:") // its access.mode applies only to a new cluster
		s.WriteFile("node.yaml", plain+"upstreams: {allow_private: true}\nstorage: {ballast: 0B}\n")
		s.startHeld(7)
		s.endHold()
		s.compareListings("expected-defaults.json")
		s.Must("diff", "-f", "defaults.yaml", "--owner", "platform") // exits with 0 only if nothing would change
		s.awaitCall("JWT without a role", "crm", "echo")
	})
	t.Run("data", func(t *testing.T) {
		s := open(t, "data.tar.gz", "backup.tar.gz")
		s.startHeld(7)
		s.checkRecords()
		s.compareListings("expected-requests.json") // a backup has no audit events of requests
		s.Must("audit", "verify")
	})
	t.Run("backup", func(t *testing.T) {
		s := open(t, "backup.tar.gz")
		s.restoreLastBackup(3, "--keep-revocations")
		s.startHeld(7, fsm.MinVersion) // a restore can raise the version
		s.checkRecords()
	})
	t.Run("log", func(t *testing.T) {
		s := open(t, "backup.tar.gz")
		s.replayLog(3, "--keep-revocations")
		s.startHeld(7, fsm.MinVersion)
		s.checkRecords()
	})
}

// A seventhReleaseNode is a copy of testdata/7a8f7885.
type seventhReleaseNode struct {
	servedNode
	services *seventhReleaseServices
}

// call calls a tool with a token of client.json. It returns the request that the server has received, as
// described at seventhReleaseServices.call, or "" if the call has not run.
func (s seventhReleaseNode) call(token, server, tool string, arguments goclient.Object) string {
	s.T.Helper()
	s.services.takeCall()
	client := &goclient.Raw{UpstreamPath: goclient.PathsOf(server)[0], Token: s.clientSecret(token), Era: goclient.ModernEra}
	client.Must(s.T, s.Nodes[0].MCP, "tools/call", client.ToolCall(tool, arguments))
	return s.services.takeCall()
}

// awaitCall repeats a call until it runs.
func (s seventhReleaseNode) awaitCall(token, server, tool string) (sent string) {
	s.T.Helper()
	clustertest.Eventually(s.T, fmt.Sprintf("%s calls %s of %s", token, tool, server), func() bool {
		sent = s.call(token, server, tool, goclient.Object{})
		return sent != ""
	})
	return sent
}

// checkRecords checks the state that the data directory and both restores must have.
func (s seventhReleaseNode) checkRecords() {
	s.T.Helper()
	s.endHold()
	s.compareListings("expected.json")
	s.Must("diff", "-f", "export.yaml", "--owner", "platform")

	const origin = "http://" + seventhReleaseOrigin
	for _, c := range []struct{ token, server, tool, want string }{
		{"adopted", "crm", "echo", ""}, // its former creator is blocked
		{"no-role", "crm", "echo", ""},
		{"reader", "wiki", "get_page", `{"owner":"acme"}`}, // an override marks it as read-only
		{"user", "wiki", "purge_all", `{"owner":"acme"}`},
		{"user", "wiki", "search_users", `{}`},
		{"user", "wiki", "list_pages", `{"filter":{"draft":false,"tags":["ä",1.5,null]},"limit":5,"owner":"acme"}`},
		{"user", "key", "echo", "sub=with-key aud=[" + origin + "] certificate=false scope=read"},
		{"user", "certified", "echo", "sub=with-certificate aud=[" + origin + "/token] certificate=true scope=read"},
		{"user", "workload", "echo", "token file scope=read"},
		{"user", "signed", "echo", "/test-1/released/aws4_request"},
		{"user", "strict", "echo", ""},
		{"user", "paced", "echo", ""},
	} {
		if sent := s.awaitCall(c.token, c.server, c.tool); !strings.Contains(sent, c.want) {
			s.T.Errorf("%s of %s received %s, want %s", c.tool, c.server, sent, c.want)
		}
	}
	for range 3 {
		if s.call("user", "paced", "echo", goclient.Object{}) == "" {
			s.T.Error("a call that must wait for quota has not run")
		}
	}
	for _, c := range []struct{ token, server, tool string }{
		{"linked", "crm", "echo"},
		{"revoked", "crm", "echo"},
		{"revoked-late", "crm", "echo"},
		{"JWT without a role", "crm", "echo"},
		{"reader", "wiki", "purge_all"}, // an override marks it as destructive
		{"user", "wiki", "no_owner"},    // it lacks the fixed argument
		{"user", "strict", "echo"},      // its quota is used
	} {
		if s.call(c.token, c.server, c.tool, goclient.Object{}) != "" {
			s.T.Errorf("%s can call %s of %s", c.token, c.tool, c.server)
		}
	}
	if sent := s.call("user", "wiki", "get_page", goclient.Object{"owner": "other"}); strings.Contains(sent, "other") {
		s.T.Errorf("a call replaced a fixed argument: %s", sent)
	}

	s.Must("upstreams", "refresh", "crm")
	s.call("user", "crm", "fail", goclient.Object{"customer": "0815"})
	clustertest.Eventually(s.T, "the audit rule records the error message", func() bool {
		return strings.Contains(s.Must("calls", "ls", "--failed", "-o", "json"), "no customer 0815")
	})
	s.Must("keys", "test")
}

// seventhReleaseServices serves the identity provider, and the MCP servers at /NAME/mcp.
type seventhReleaseServices struct {
	key      *rsa.PublicKey // of both the provider and the gateway's client assertions
	workload string         // the platform's token

	mu     sync.Mutex
	grants map[string]string // describes the client assertion of each Authorization header
	call   string            // the latest call's arguments, Authorization header and client assertion
}

func startSeventhReleaseServices(t *testing.T) *seventhReleaseServices {
	t.Helper()
	read := func(name string) string { return clustertest.ReadRepoFile(t, "test/e2e/testdata/7a8f7885/etc/"+name) }
	key, err := jwt.ParseRSAPrivateKeyFromPEM([]byte(read("key.pem")))
	if err != nil {
		t.Fatal(err)
	}
	f := &seventhReleaseServices{key: &key.PublicKey, workload: strings.TrimSpace(read("workload.jwt")), grants: map[string]string{}}
	serveStoredAddrs(t, f, seventhReleaseOrigin)
	return f
}

func (f *seventhReleaseServices) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	server, isMCP := strings.CutSuffix(r.URL.Path[1:], "/mcp")
	switch {
	case r.URL.Path == "/.well-known/openid-configuration":
		fmt.Fprintf(w, `{"issuer":"%s","jwks_uri":"%[1]s/jwks","authorization_endpoint":"%[1]s/authorize","token_endpoint":"%[1]s/token",
			"response_types_supported":["code"],"code_challenge_methods_supported":["S256"],"subject_types_supported":["public"],
			"id_token_signing_alg_values_supported":["RS256"],"token_endpoint_auth_methods_supported":["private_key_jwt"]}`, "http://"+r.Host)
	case r.URL.Path == "/jwks":
		fmt.Fprintf(w, `{"keys":[{"kty":"RSA","kid":"1","alg":"RS256","use":"sig","e":"AQAB","n":%q}]}`, base64.RawURLEncoding.EncodeToString(f.key.N.Bytes()))
	case r.URL.Path == "/token":
		f.serveToken(w, r)
	case !isMCP || strings.Contains(server, "/"):
		w.WriteHeader(http.StatusNotFound)
	case (server == "key" || server == "certified" || server == "workload") && f.grants[r.Header.Get("Authorization")] == "":
		w.WriteHeader(http.StatusUnauthorized) // also for the stored access tokens, so that the node must use its key
	default:
		f.serveMCP(w, r, server)
	}
}

// serveToken issues an access token for a valid client assertion.
func (f *seventhReleaseServices) serveToken(w http.ResponseWriter, r *http.Request) {
	grant := "token file"
	if assertion := r.PostFormValue("client_assertion"); assertion != f.workload {
		var claims jwt.RegisteredClaims
		parsed, err := jwt.ParseWithClaims(assertion, &claims, func(*jwt.Token) (any, error) { return f.key, nil }, jwt.WithoutClaimsValidation())
		if err != nil {
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error":"invalid_client"}`)
			return
		}
		grant = fmt.Sprintf("sub=%s aud=%v certificate=%t", claims.Subject, claims.Audience, parsed.Header["x5t#S256"] != nil)
	}
	token := rand.Text()
	f.grants["Bearer "+token] = grant + " scope=" + r.PostFormValue("scope")
	fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer","expires_in":3600}`, token)
}

func (f *seventhReleaseServices) serveMCP(w http.ResponseWriter, r *http.Request, server string) {
	body, _ := io.ReadAll(r.Body) // fails only if the node has stopped
	r.Body = io.NopCloser(bytes.NewReader(body))
	var m struct {
		ID     json.RawMessage
		Method string
		Params struct {
			Name      string
			Arguments goclient.Object
		}
	}
	_ = json.Unmarshal(body, &m) // storedUpstream rejects an invalid body
	if m.Method == "tools/call" {
		authorization := r.Header.Get("Authorization")
		f.call = fmt.Sprintln(encodeBehavior(m.Params.Arguments), authorization, f.grants[authorization])
	}
	switch {
	case m.Method == "tools/list":
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"tools":[%s]}}`, m.ID, strings.Join(seventhReleaseTools(server), ","))
	case m.Params.Name == "fail":
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"isError":true,"content":[{"type":"text","text":"no customer %s"}]}}`, m.ID, m.Params.Arguments["customer"])
	default:
		storedUpstream(w, r)
	}
}

// seventhReleaseTools returns the definitions of a server's tools.
func seventhReleaseTools(server string) []string {
	const readOnly, owner = `"readOnlyHint":true`, `"owner":{"type":"string"}`
	tool := func(name, hints string, properties ...string) string {
		return fmt.Sprintf(`{"name":%q,"inputSchema":{"type":"object","properties":{%s}},"annotations":{%s}}`, name, strings.Join(properties, ","), hints)
	}
	switch server {
	case "wiki": // overrides correct the hints of get_page and purge_all
		return []string{
			tool("get_page", `"readOnlyHint":false,"destructiveHint":true`, owner, `"title":{"type":"string"}`),
			tool("purge_all", readOnly, owner), tool("search_users", readOnly, owner), tool("no_owner", readOnly),
			tool("list_pages", readOnly, owner, `"limit":{"type":"integer"}`, `"filter":{"type":"object"}`),
		}
	case "crm":
		return []string{tool("echo", readOnly), tool("fail", readOnly), tool("pay_back", readOnly)}
	}
	return []string{tool("echo", readOnly)}
}

// takeCall returns the latest tool call, or "" if no call has arrived since it was last called.
func (f *seventhReleaseServices) takeCall() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	call := f.call
	f.call = ""
	return call
}
