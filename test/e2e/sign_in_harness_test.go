package e2e

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/internal/oauthtest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A signInCluster is three nodes behind a round-robin TLS proxy, with the issuer corp in auth.sign_in.
type signInCluster struct {
	*loginCluster
	caFile string
	idp    string // the issuer's URL
}

func newSignInCluster(t *testing.T) *signInCluster {
	t.Helper()
	c := &signInCluster{loginCluster: newLoginCluster(t)}
	c.caFile = filepath.Join(c.dir, "ca.crt")
	certificate, err := tls.LoadX509KeyPair(filepath.Join(c.nodes[0].dir, "node.crt"), filepath.Join(c.nodes[0].dir, "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewUnstartedServer(startBalancer(t, "", c.mcp()...).Config.Handler)
	proxy.TLS, proxy.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{certificate}}, silently
	proxy.StartTLS()
	t.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()
	})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.ca.Pair().Cert)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 128}
	t.Cleanup(transport.CloseIdleConnections)
	c.url, c.transport = proxy.URL, transport
	return c
}

// signInSettings returns the settings for the client web, whose secret is "secret", at an issuer.
func (c *signInCluster) signInSettings(issuer string) []string {
	c.write("corp.secret", "secret\n")
	return []string{
		"auth.public_url=" + c.url, "auth.sign_in.issuers=corp", "auth.sign_in.cimd=false", "auth.issuers.corp.issuer=" + issuer,
		"auth.issuers.corp.login.client_id=web", "auth.issuers.corp.login.client_secret_file=" + filepath.Join(c.dir, "corp.secret"),
	}
}

func (c *signInCluster) startWith(issuer string, settings ...string) *signInCluster {
	c.t.Helper()
	c.idp, c.settings = issuer, append(c.signInSettings(issuer), settings...)
	c.start()
	return c
}

// startSignInCluster starts a cluster and the built-in identity provider.
func startSignInCluster(t *testing.T, settings ...string) (*signInCluster, provider) {
	p := startProvider(t, time.Hour)
	p.SetClient("web", "secret")
	return newSignInCluster(t).startWith(p.url, settings...), p
}

// corpID returns the ID of a user of the built-in identity provider or of oidc-provider.
func corpID(name string) string { return "corp#" + oauthtest.Subject(name) }

func (c *signInCluster) signIns(name string) []adminapi.SignIn {
	c.t.Helper()
	return c.signInsOf(corpID(name))
}

func (c *signInCluster) signInsOf(id string) []adminapi.SignIn {
	c.t.Helper()
	var page adminapi.Page[adminapi.SignIn]
	c.RunJSON(&page, "auth", "sign-ins", id, "--consistency", "linearizable")
	return page.Items
}

// isReturn reports whether address is a client's redirect URI.
func isReturn(address *url.URL) bool {
	return address.Query().Has("iss") && !strings.Contains(address.Path, "/connections/")
}

// stopping returns u with a browser that does not load a client's redirect URI, but stores it in back.
func (u *user) stopping(back **url.URL) *user {
	browser, with := *u.browser, *u
	browser.CheckRedirect = func(r *http.Request, via []*http.Request) error {
		if isReturn(r.URL) {
			*back = r.URL
			return http.ErrUseLastResponse
		}
		return u.browser.CheckRedirect(r, via)
	}
	with.browser = &browser
	return &with
}

// approve goes from an authorization request to the client's redirect URI. It connects the given
// upstreams if they are offered.
func (u *user) approve(address string, connect ...string) (back *url.URL, err error) {
	u = u.stopping(&back)
	p, err := u.open(address, nil)
	for step := 0; err == nil && back == nil && step < 10; step++ {
		switch {
		case strings.Contains(p.text, "Allow access?"):
			p, err = u.submit(p, "issuer", "corp")
		case strings.Contains(p.text, "Continue to") && len(connect) > 0:
			p, err = u.open(u.c.url+"/connections/"+connect[0], url.Values{"action": {"connect"}, "csrf": {hiddenField.FindStringSubmatch(p.text)[2]}})
			connect = connect[1:]
		case strings.Contains(p.text, `role="alert"`):
			err = fmt.Errorf("%d %s", p.status, visibleText(p.text))
		default: // the provider's forms, or Continue
			p, err = u.submit(p, "login", u.name, "username", u.name, "password", "verysecure")
		}
	}
	if err == nil && (back == nil || len(connect) > 0) {
		err = fmt.Errorf("the sign-in ended at %s without offering %v: %s", p.url, connect, visibleText(p.text))
	}
	return back, err
}

// An oauthClient is a registered MCP client.
type oauthClient struct {
	c *signInCluster
	oauth2.Config
	verifier string
}

func (c *signInCluster) register(name string) *oauthClient {
	c.t.Helper()
	const redirect = "http://127.0.0.1:1/callback"
	res, err := (&http.Client{Transport: c.transport}).Post(c.url+"/register", "application/json", strings.NewReader(fmt.Sprintf(`{"client_name":%q,"redirect_uris":[%q]}`, name, redirect)))
	if err != nil {
		c.t.Fatal(err)
	}
	defer res.Body.Close()
	var registered struct {
		ID string `json:"client_id"`
	}
	if err := json.NewDecoder(res.Body).Decode(&registered); err != nil || res.StatusCode != http.StatusCreated {
		c.t.Fatal(res.Status, err)
	}
	return &oauthClient{c, oauth2.Config{ClientID: registered.ID, RedirectURL: redirect, Endpoint: oauth2.Endpoint{
		AuthURL: c.url + "/authorize", TokenURL: c.url + "/token", AuthStyle: oauth2.AuthStyleInParams,
	}}, oauth2.GenerateVerifier()}
}

func (o *oauthClient) context() context.Context {
	return context.WithValue(o.c.t.Context(), oauth2.HTTPClient, &http.Client{Transport: o.c.transport, Timeout: patience})
}

func (o *oauthClient) authorizeURL() string {
	return o.AuthCodeURL("state", oauth2.S256ChallengeOption(o.verifier))
}

// A signedIn is a user with a client's tokens.
type signedIn struct {
	*user
	client       *oauthClient
	refreshToken string
}

func (o *oauthClient) signIn(name string, connect ...string) *signedIn {
	o.c.t.Helper()
	u := o.c.userWith(name, "")
	back, err := u.approve(o.authorizeURL(), connect...)
	if err != nil {
		o.c.t.Fatal(err)
	}
	token, err := o.Exchange(o.context(), back.Query().Get("code"), oauth2.VerifierOption(o.verifier))
	if err != nil {
		o.c.t.Fatal(back, err)
	}
	u.token = token.AccessToken
	return &signedIn{u, o, token.RefreshToken}
}

// refresh returns "ok", an OAuth error code, or "no response".
func (s *signedIn) refresh() string {
	token, err := s.client.TokenSource(s.client.context(), &oauth2.Token{RefreshToken: s.refreshToken}).Token()
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return cmp.Or(e.ErrorCode, "no response")
	} else if err != nil {
		return "no response"
	}
	s.token, s.refreshToken = token.AccessToken, token.RefreshToken
	return "ok"
}

// runSigningIn runs a program that prints an authorization request, and acts as its user. It loads the
// program's redirect URI, unless paste is set. Then it writes that URI to the program's input instead.
func (u *user) runSigningIn(t *testing.T, env []string, paste bool, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = u.c.dir, env, time.Second
	stdin, _ := cmd.StdinPipe() // fails only after Start
	stdout, _ := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	request := regexp.MustCompile(regexp.QuoteMeta(u.c.url) + `/authorize\?[!-~]+`)
	var output strings.Builder
	for lines, seen := bufio.NewScanner(stdout), ""; lines.Scan(); {
		output.WriteString(lines.Text() + "\n")
		address := request.FindString(lines.Text())
		if address == "" || address == seen {
			continue
		}
		seen = address
		back, err := u.approve(address)
		switch {
		case err != nil:
			t.Error(err)
			cancel()
		case paste:
			_, _ = io.WriteString(stdin, back.String()+"\n") // Wait reports a program that has ended
		default:
			// A program can print the request before it listens, and can end without a response.
			eventually(t, "the program listens at its redirect URI", func() bool {
				_, err := u.open(back.String(), nil)
				return !errors.Is(err, syscall.ECONNREFUSED)
			})
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, &output)
	}
	return output.String()
}
