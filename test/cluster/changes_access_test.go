package cluster

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// withSSO adds the issuer sso, at which browsers sign in.
var withSSO = []string{
	"auth.issuers.sso.issuer={sso}", "auth.issuers.sso.audience=gateway", "auth.issuers.sso.jwks_url={sso}/keys",
	"auth.issuers.sso.login.client_id=console", "auth.issuers.sso.claims.groups=groups",
}

var ssoKey, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)

func signedBySSO(claims jwt.MapClaims) string {
	token := jwt.NewWithClaims(jwt.SigningMethodES256, claims)
	claims["iat"], claims["exp"], token.Header["kid"] = time.Now().Unix(), time.Now().Add(time.Hour).Unix(), "1"
	text, _ := token.SignedString(ssoKey)
	return text
}

// ssoIssuing is an identity provider whose ID tokens have a further claim. The nonce serves as the code.
func ssoIssuing(claim string, value any) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		self, respond := "http://"+r.Host, json.NewEncoder(w).Encode
		switch w.Header().Set("Content-Type", "application/json"); r.URL.Path {
		case "/authorize":
			http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+url.Values{"state": {r.FormValue("state")}, "code": {r.FormValue("nonce")}}.Encode(), http.StatusFound)
		case "/token":
			claims := jwt.MapClaims{"iss": self, "aud": "console", "sub": "ann", "nonce": r.FormValue("code"), "groups": []string{"eng"}}
			claims[claim] = value
			_ = respond(map[string]string{"access_token": "abcdefgh", "token_type": "Bearer", "id_token": signedBySSO(claims)})
		case "/keys":
			point, _ := ssoKey.PublicKey.Bytes()
			encode := base64.RawURLEncoding.EncodeToString
			_ = respond(map[string]any{"keys": []map[string]string{{"kty": "EC", "crv": "P-256", "kid": "1", "x": encode(point[1:33]), "y": encode(point[33:])}}})
		default:
			_ = respond(map[string]string{"issuer": self, "authorization_endpoint": self + "/authorize", "token_endpoint": self + "/token"})
		}
	}
}

var serveSSO = ssoIssuing("name", "Ann")

func ssoFailingAt(path string, status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path {
			w.WriteHeader(status)
		} else {
			serveSSO(w, r)
		}
	}
}

func ssoDenying(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/authorize" {
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?error=access_denied&state="+r.FormValue("state"), http.StatusFound)
	} else {
		serveSSO(w, r)
	}
}

// ssoBecomes changes the provider, and lets five users try to sign in. One sign-in follows the repair.
func ssoBecomes(h http.HandlerFunc) func(*installation) func() {
	return func(w *installation) func() {
		signIn := func() {
			time.Sleep(time.Second)
			jar, _ := cookiejar.New(nil)
			bodyOrError((&http.Client{Jar: jar}).Get("http://" + w.Nodes[0].Admin + "/console/login/sso"))
		}
		undo := w.sso.become(h)
		for n := range 5 {
			if list, _ := w.problems(); len(list) > 0 {
				w.T.Errorf("%d failed sign-ins cause %v", n, list)
			}
			signIn()
		}
		return func() {
			undo()
			signIn()
			if list, _ := w.problems(); len(list) > 0 {
				w.T.Errorf("a sign-in has succeeded, but there are %v", list)
			}
		}
	}
}

// withTeam grants a role to the group eng of four users.
func withTeam(w *installation) {
	w.run("auth grant user group:sso#eng")
	teamBecomes(4, "eng")(w)
}

// teamBecomes lets the first n users of the team call with the given groups.
func teamBecomes(n int, groups ...string) func(*installation) func() {
	return func(w *installation) func() {
		time.Sleep(time.Minute)
		for user := range n {
			claims := jwt.MapClaims{"iss": w.sso.URL, "aud": "gateway", "sub": fmt.Sprint("user", user)}
			if groups != nil {
				claims["groups"] = groups
			}
			w.call(signedBySSO(claims), w.tool)
		}
		time.Sleep(time.Minute)
		return nil
	}
}

func emptiesSales(w *installation) func() {
	create := func(path, body string) string {
		var created struct{ ID string }
		if _, text := w.try(0, "POST "+path, body); json.Unmarshal([]byte(text), &created) != nil || created.ID == "" {
			w.T.Fatal(text)
		}
		return created.ID
	}
	user := create("/Users", `{"userName":"cy@example.org","externalId":"1"}`)
	group := create("/Groups", `{`+scimGroup+`"displayName":"Sales","members":[{"value":"`+user+`"}]}`)
	w.run("auth grant user group:corp#Sales")
	w.awaitHealth()
	w.try(0, "PUT /Groups/"+group, `{`+scimGroup+`"displayName":"Sales","members":[]}`)
	return nil
}

// usesToken lets a new token read the metrics, and waits.
func usesToken(lifetime string, wait time.Duration) func(*installation) func() {
	return func(w *installation) func() {
		r, _ := http.NewRequestWithContext(w.T.Context(), http.MethodGet, "http://"+w.Nodes[0].Admin+"/metrics", http.NoBody)
		r.Header.Set("Authorization", "Bearer "+w.Must("token", "create", "job", "--role", "metrics", "--expires", lifetime))
		bodyOrError(http.DefaultClient.Do(r))
		w.awaitHealth()
		time.Sleep(wait)
		return nil
	}
}

func offboardsCreator(w *installation) func() {
	w.run("audit settings --calls")
	leaver := w.Must("token", "create", "leaver", "--role", "admin")
	job := w.Must("token", "create", "job", "--token", leaver)
	w.call(job, w.tool)
	w.run("auth block token/leaver --reason left")
	if response := w.call(job, w.tool); !strings.Contains(response, "token rotate job") || strings.Contains(response, "unblock") {
		w.T.Errorf("the client receives %s", response)
	}
	time.Sleep(3 * time.Second)
	w.Says(0, "calls ls --failed -o json", "#leaver is blocked", "run: mcpraft token rotate job")
	return nil
}

func TestWorkingClientsCauseNoFailedCalls(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newInstallation(t, 1)
		w.start()
		w.run("audit settings --calls")
		send := func(method, token, session, body string) *http.Response {
			r, _ := http.NewRequestWithContext(t.Context(), method, "http://"+w.Nodes[0].MCP+"/mcp", strings.NewReader(body))
			r.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "Mcpraft-Request-Id": {"request-" + cmp.Or(token[:min(len(token), 5)], "first")}}
			for name, value := range map[string]string{"Authorization": strings.TrimSuffix("Bearer "+token, "Bearer "), "Mcp-Session-Id": session} {
				if value != "" {
					r.Header.Set(name, value)
				}
			}
			res, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { res.Body.Close() })
			return res
		}
		const initialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"c","version":"1"}}}`
		send(http.MethodPost, "", "", initialize)
		send(http.MethodPost, "wrong", "", initialize)
		session := send(http.MethodPost, w.users[0], "", initialize).Header.Get("Mcp-Session-Id")
		stream := send(http.MethodGet, w.users[0], session, "")
		send(http.MethodDelete, w.users[0], session, "")
		bodyOrError(stream, nil)
		time.Sleep(3 * time.Second)
		var failed struct{ Items []adminapi.AuditRow }
		w.RunJSON(&failed, "calls", "ls", "--failed")
		if len(failed.Items) != 1 || slices.ContainsFunc(failed.Items, func(r adminapi.AuditRow) bool { return r.Details.RequestID != "request-wrong" }) {
			t.Errorf("want only the wrong token, got %+v", failed.Items)
		}
		w.Says(0, "calls show request-first", "asked to sign in")
	})
}

func TestDoctorTriesThePublicURL(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newInstallation(t, 1)
		w.start("auth.public_url={api}")
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: w.MCPAddrs()[0]})
		w.api.become(proxy.ServeHTTP)
		w.Says(0, "doctor", "clients can connect at "+w.api.URL)
		w.api.become(func(rw http.ResponseWriter, r *http.Request) {
			r.Header.Del("Authorization")
			proxy.ServeHTTP(rw, r)
		})
		w.Says(0, "doctor", "Authorization header does not reach")
		w.api.become(responding(http.StatusOK, "text/html", "a wiki"))
		w.Says(0, "doctor", "not as the gateway does")
		w.api.become(responding(http.StatusServiceUnavailable, "text/plain", "no backend"))
		w.Says(0, "doctor", "responds with HTTP 503", "load balancer")
		w.api.become(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		w.Says(0, "doctor", "cannot reach the public URL "+w.api.URL)
	})
}
