package authserver

import (
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *rewrite {
		if err := os.WriteFile(path, []byte(got+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || string(want) != got+"\n" {
		t.Errorf("%s: got\n%s\nwant\n%s%v", path, got, want, err)
	}
}

func TestFormatsOfClientIDsCodesAndAccessTokens(t *testing.T) {
	id, err := encodeClient(client{Name: "Editor", RedirectURIs: []string{callback}})
	r := Request{Client: publicID(id), ClientName: "Editor", RedirectURI: callback, Challenge: "c", Endpoint: "/mcp", Scopes: []string{"write"}, State: "omitted"}
	plainCode, codeErr := record.Encode(code{Request: r, User: record.Principal{Issuer: "i", Subject: "s"}, Family: family{1}, Timeline: record.Timeline{Number: 1, Salt: 2}, Expires: 3})
	plainAccess, accessErr := record.Encode(auth.AccessToken{SignIn: record.ID{1}, Expires: 2, Endpoint: "/mcp"})
	if err := errors.Join(err, codeErr, accessErr); err != nil {
		t.Fatal(err)
	}
	golden(t, "formats.txt", strings.Join([]string{id, publicID(id), hex.EncodeToString(plainCode), hex.EncodeToString(plainAccess)}, "\n"))
}

// outcome returns the error code of an authorization request, with "page: " before it if the error is
// not redirected.
func (w *world) outcome(query string) string {
	r, err := w.ParseRequest(w.t.Context(), query)
	e, _ := errors.AsType[*Error](err)
	switch {
	case err == nil:
		return "ok"
	case r == nil:
		return "page: " + e.Code
	}
	return e.Code
}

func TestInvalidRequestsAreRedirectedOnlyToCheckedURIs(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		forged, _ := encodeClient(client{RedirectURIs: []string{"https://evil.example/cb", "javascript:alert(1)"}})
		commits := len(w.Log())
		for query, want := range map[string]string{
			w.query(): "ok",
			w.query("redirect_uri", "http://127.0.0.1:5/callback"): "ok",
			w.query("redirect_uri", "", "resource", ""):            "ok",
			w.query("resource", gateway+"/"):                       "ok",

			w.query("code_challenge", ""):                         invalidRequest,
			w.query("code_challenge", "short"):                    invalidRequest,
			w.query("code_challenge_method", ""):                  invalidRequest,
			w.query("code_challenge_method", "plain"):             invalidRequest,
			w.query("response_mode", "fragment"):                  invalidRequest,
			w.query() + "&code_challenge=x":                       invalidRequest,
			w.query("response_type", "token"):                     "unsupported_response_type",
			w.query("prompt", "none"):                             "consent_required",
			w.query("resource", gateway+".evil.example/mcp"):      invalidTarget,
			w.query("resource", gateway+"/v1"):                    invalidTarget,
			w.query("resource", gateway+"/mcp#x"):                 invalidTarget,
			w.query() + "&resource=" + gateway + "/servers/a/mcp": invalidTarget,

			w.query("client_id", ""):                                                "page: " + invalidRequest,
			w.query() + "&redirect_uri=https://evil.example":                        "page: " + invalidRequest,
			w.query("state", strings.Repeat("s", maxState+1)):                       "page: " + invalidRequest,
			w.query("client_id", "unknown", "response_type", "x"):                   "page: " + invalidClient,
			w.query("redirect_uri", "http://127.0.0.1:4000/other"):                  "page: " + invalidRedirect,
			w.query("redirect_uri", "http://localhost:4000/callback"):               "page: " + invalidRedirect,
			w.query("redirect_uri", "http://127.0.0.1:1@evil.example/callback"):     "page: " + invalidRedirect,
			w.query("redirect_uri", "http://evil.example@127.0.0.1/callback"):       "page: " + invalidRedirect,
			w.query("redirect_uri", callback+"#"):                                   "page: " + invalidRedirect,
			w.query("redirect_uri", "https://claude.ai/api/mcp/auth_callback"):      "page: " + invalidRedirect,
			w.query("client_id", forged, "redirect_uri", "https://evil.example/cb"): "page: " + invalidRedirect,
			w.query("client_id", forged, "redirect_uri", "javascript:alert(1)"):     "page: " + invalidRedirect,

			w.query("client_id", oauth.CLIClientID, "redirect_uri", "https://claude.ai/api/mcp/auth_callback"): "page: " + invalidRedirect,
		} {
			if got := w.outcome(query); got != want {
				t.Errorf("%s: got %s, want %s", query, got, want)
			}
		}
		if n := len(w.Log()) - commits; n > 0 {
			t.Errorf("anonymous requests caused %d commits", n)
		}
	})
}

func TestRegistrationKeepsOnlyAllowedRedirectURIs(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		for uri, allowed := range map[string]bool{
			"https://claude.ai/api/mcp/auth_callback": true, "https://chatgpt.com/connector/oauth/Ab_1-x": true, "https://chat.example/oauth/1": true,
			"http://localhost/callback": true, "http://[::1]:80/?a=b": true, "cursor://anysphere.cursor-mcp/oauth/callback": true,

			"https://claude.ai/api/mcp/auth_callback?to=evil": false, "https://claude.ai.evil.example/api/mcp/auth_callback": false,
			"https://chat.example/oauth/": false, "https://chat.example/oauth/..": false, "https://chat.example/oauth/a/b": false, "https://chat.example/oauth/*": false,
			"https://chat.example/oauth/%2e%2e": false, "http://127.0.0.1.evil.example/": false, "http://localhost@evil.example/": false, "http://localhost/#x": false,
			`http://localhost\.evil.example/`: false, "http://10.0.0.1/": false, "other://app/callback": false, "data:text/html,x": false, "/relative": false, "": false,
		} {
			r := w.register(fmt.Sprintf(`{"redirect_uris":[%q]}`, uri))
			if (r.status == http.StatusCreated) != allowed || !allowed && r.Error != invalidRedirect {
				t.Errorf("%s: %+v", uri, r)
			}
		}
		if r := w.register(`{"redirect_uris":["https://new.example/cb"]}`); !strings.Contains(r.Description, "https://new.example/cb") || !strings.Contains(r.Description, "auth.sign_in.redirect_uris") {
			t.Errorf("the error does not name the setting: %+v", r)
		}
		// Cursor registers several URIs, and mcp-remote registers scopes that nobody offered.
		r := w.register(`{"client_name":" Cur\u202esor\n` + strings.Repeat("é", 99) + `","redirect_uris":["cursor://other/cb","http://localhost:8787/callback"],
			"scope":"openid email","token_endpoint_auth_method":"client_secret_post","logo_uri":null}`)
		if !slices.Equal(r.RedirectURIs, []string{"http://localhost:8787/callback"}) || !strings.HasPrefix(r.ClientName, "Cursor é") || len(r.ClientName) > record.MaxSignInName {
			t.Errorf("%+v", r)
		}
		for _, body := range []string{"", "[]", `{"redirect_uris":"x"}`, `{"redirect_uris":["` + callback + `"],"grant_types":["client_credentials"]}`, strings.Repeat(" ", maxBody) + "{}"} {
			w.want(fmt.Sprintf("%.30q", body), w.register(body), invalidMetadata)
		}
	})
}

func TestClientIDMetadataDocuments(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		fetches := 0
		w.serveWeb(func(out http.ResponseWriter, r *http.Request) {
			if r.URL.Host == "id.example" {
				w.serveProvider(out, r)
				return
			}
			fetches++
			id, more := r.URL.String(), ""
			switch r.URL.Path {
			case "/chatgpt":
				more = `,"token_endpoint_auth_method":"private_key_jwt","token_endpoint_auth_methods_supported":["none","private_key_jwt"]`
			case "/confidential":
				more = `,"token_endpoint_auth_method":"private_key_jwt"`
			case "/huge":
				more = `,"x":"` + strings.Repeat("x", maxBody) + `"`
			case "/other":
				id = "https://client.example/claude"
			case "/redirect":
				http.Redirect(out, r, "/claude", http.StatusFound)
				return
			case "/slow":
				<-r.Context().Done()
			}
			fmt.Fprintf(out, `{"client_id":%q,"client_name":"secret text","redirect_uris":["http://localhost/callback","http://127.0.0.1/callback","https://evil.example/cb"]%s}`, id, more)
		})
		for _, id := range []string{"/confidential", "/huge", "/other", "/redirect", "/slow", "", "/", "/a/../claude", "/claude#x", "@client.example/claude"} {
			if _, err := w.ParseRequest(t.Context(), w.query("client_id", "https://client.example"+id)); err == nil || strings.Contains(err.Error(), "secret text") {
				t.Errorf("%s: %v", id, err)
			}
		}
		w.clientID = "https://client.example/claude" // Claude Code lists localhost without a port
		if one, two := w.outcome(w.query("redirect_uri", "http://localhost:3118/callback")), w.outcome(w.query("redirect_uri", "https://evil.example/cb")); one != "ok" || two == "ok" {
			t.Errorf("loopback: %s; a URI that is not on the allowlist: %s", one, two)
		}
		w.clientID = "https://client.example/chatgpt"
		tokens := w.wantOK(w.redeem(w.code("ann"), "client_id", "", "client_assertion", w.provider.Sign(map[string]any{"sub": w.clientID})))
		if c, err := w.auth.Authenticate(t.Context(), "", tokens.Access, "/mcp"); err != nil || c.ClientID != w.clientID {
			t.Errorf("%+v, %v", c, err)
		}

		time.Sleep(documentAge)
		fetches = 0
		for i := range 3 * maxDocuments {
			w.outcome(w.query("client_id", fmt.Sprint("https://flood.example/", i)))
		}
		if got := w.outcome(w.query()); fetches > fetchBurst || got != "ok" {
			t.Errorf("a flood caused %d fetches, and a known client gets %s", fetches, got)
		}
		for i := range 2 * maxDocuments {
			time.Sleep(time.Second)
			w.outcome(w.query("client_id", fmt.Sprint("https://flood.example/", i)))
		}
		if n := len(w.documents.byURL); n > maxDocuments {
			t.Errorf("%d documents are cached", n)
		}
	})
}

func FuzzClientID(f *testing.F) {
	id, _ := encodeClient(client{Name: "Editor", RedirectURIs: []string{callback}})
	f.Add(id)
	f.Add("https://client.example/a/../b")
	f.Fuzz(func(t *testing.T, id string) {
		if c, ok := decodeClient(id); ok && (!utf8.ValidString(c.Name) || record.ValidText("name", c.Name, record.MaxSignInName) != nil) {
			t.Errorf("%q has the name %q", id, c.Name)
		}
		if isDocumentURL(id) && record.ValidText("client", publicID(id), record.MaxClientID) != nil {
			t.Errorf("%q cannot be stored", id)
		}
	})
}

func FuzzRedirectURI(f *testing.F) {
	for _, uri := range append([]string{callback, "http://[::1]/", "https://chatgpt.com/connector/oauth/x"}, builtInRedirects...) {
		f.Add(uri)
	}
	hosts := []string{"localhost", "127.0.0.1", "::1", "claude.ai", "claude.com", "chatgpt.com", "vscode.dev", "insiders.vscode.dev", "anysphere.cursor-mcp", "www.cursor.com"}
	f.Fuzz(func(t *testing.T, uri string) {
		s := new(Server)
		if !s.allows(uri) {
			return
		}
		to, err := url.Parse(s.responseURL(&Request{RedirectURI: uri}, url.Values{"code": {"c"}}))
		if err != nil || !slices.Contains(hosts, to.Hostname()) || to.User != nil || to.Fragment != "" || !strings.Contains(to.RawQuery, "code=c") {
			t.Errorf("%q leads to %v, %v", uri, to, err)
		}
	})
}
