package logintest

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/modelcontextprotocol/go-sdk/oauthex"
	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A SignInCluster is three nodes behind a round-robin TLS proxy, with the issuer corp in auth.sign_in.
type SignInCluster struct {
	*LoginCluster
	CAFile string
	IDP    string // the issuer's URL
}

// SignInSettings returns the settings for the client web, whose secret is "secret", at an issuer.
func (c *SignInCluster) SignInSettings(issuer string) []string {
	c.WriteFile("corp.secret", "secret\n")
	return []string{
		"auth.public_url=" + c.URL, "auth.sign_in.issuers=corp", "auth.sign_in.cimd=false", "auth.issuers.corp.issuer=" + issuer,
		"auth.issuers.corp.login.client_id=web", "auth.issuers.corp.login.client_secret_file=" + filepath.Join(c.Dir, "corp.secret"),
	}
}

// StartWith starts the nodes with the identity provider at issuer.
func (c *SignInCluster) StartWith(issuer string, settings ...string) *SignInCluster {
	c.T.Helper()
	c.IDP, c.Settings = issuer, append(c.SignInSettings(issuer), settings...)
	c.StartNodes()
	return c
}

// StartWithAssertion is like StartWith for a client without a secret. setting is KEY=FILE in its login section.
// The nodes ask the provider about a user every second.
func (c *SignInCluster) StartWithAssertion(issuer, setting string, settings ...string) {
	c.T.Helper()
	c.IDP, c.Settings = issuer, slices.DeleteFunc(c.SignInSettings(issuer), func(s string) bool { return strings.Contains(s, "client_secret_file") })
	c.Settings = append(append(c.Settings, "auth.issuers.corp.login."+setting, "auth.sign_in.check_interval=1s"), settings...)
	c.StartNodes()
}

// Doctor returns the report of doctor for the first node.
func (c *SignInCluster) Doctor() string {
	stdout, stderr, _ := c.Run(strings.Fields("doctor" + c.ConfigFlags(0))...)
	return stdout + stderr
}

// SignIns returns the sign-ins of the user with the given name.
func (c *SignInCluster) SignIns(name string) []adminapi.SignIn {
	c.T.Helper()
	return c.SignInsOf(CorpID(name))
}

// SignInsOf returns the sign-ins of the user with the given ID.
func (c *SignInCluster) SignInsOf(id string) []adminapi.SignIn {
	c.T.Helper()
	var page adminapi.Page[adminapi.SignIn]
	c.RunJSON(&page, "auth", "sign-ins", id, "--consistency", "linearizable")
	return page.Items
}

// RegisterClient registers an MCP client dynamically.
func (c *SignInCluster) RegisterClient(name string) *OAuthClient {
	c.T.Helper()
	const redirect = "http://127.0.0.1:1/callback"
	res, err := (&http.Client{Transport: c.Transport}).Post(c.URL+"/register", "application/json", strings.NewReader(fmt.Sprintf(`{"client_name":%q,"redirect_uris":[%q]}`, name, redirect)))
	if err != nil {
		c.T.Fatal(err)
	}
	defer res.Body.Close()
	var registered struct {
		ID string `json:"client_id"`
	}
	if err := json.NewDecoder(res.Body).Decode(&registered); err != nil || res.StatusCode != http.StatusCreated {
		c.T.Fatal(res.Status, err)
	}
	return &OAuthClient{c, oauth2.Config{ClientID: registered.ID, RedirectURL: redirect, Endpoint: oauth2.Endpoint{
		AuthURL: c.URL + "/authorize", TokenURL: c.URL + "/token", AuthStyle: oauth2.AuthStyleInParams,
	}}, oauth2.GenerateVerifier()}
}

// AddOpen adds an upstream that needs no credential, and whose tool whoami returns "anyone".
func (c *SignInCluster) AddOpen(alias string) {
	_, address := fakes.ServeAt(c.T, func(string) http.Handler {
		return oauthtest.Streamable(true)(oauthtest.UserServer("anyone", func() {}))
	})
	c.Must("upstreams", "add", alias, address)
}

// NewSignInCluster prepares a SignInCluster and starts no node.
func NewSignInCluster(t *testing.T) *SignInCluster {
	t.Helper()
	c := &SignInCluster{LoginCluster: NewLoginCluster(t)}
	c.CAFile = filepath.Join(c.Dir, "ca.crt")
	certificate, err := tls.LoadX509KeyPair(filepath.Join(c.Nodes[0].Dir, "node.crt"), filepath.Join(c.Nodes[0].Dir, "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	proxy := clustertest.NewUnstartedServer(fakes.StartBalancer(t, "", c.MCPAddrs()...).Config.Handler)
	proxy.TLS, proxy.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{certificate}}, fakes.DiscardLog
	proxy.StartTLS()
	t.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()
	})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.CA.Pair().Cert)
	transport := &http.Transport{DialContext: clustertest.DialContext, TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 128}
	t.Cleanup(transport.CloseIdleConnections)
	c.URL, c.Transport = proxy.URL, transport
	return c
}

// StartSignInCluster starts a cluster and the built-in identity provider.
func StartSignInCluster(t *testing.T, settings ...string) (*SignInCluster, fakes.Provider) {
	p := fakes.StartProvider(t, time.Hour)
	p.SetClient("web", "secret")
	return NewSignInCluster(t).StartWith(p.URL, settings...), p
}

// CorpID returns the ID of a user of the built-in identity provider or of oidc-provider.
func CorpID(name string) string { return "corp#" + oauthtest.Subject(name) }

// FromAnyone is part of the result of an upstream from AddOpen.
const FromAnyone = `"text":"anyone"`

// ShortTokens make clients refresh, and the gateway ask the identity provider, within a test.
var ShortTokens = []string{"auth.sign_in.token_lifetime=4s", "auth.sign_in.check_interval=2s"}

// isReturn reports whether address is a client's redirect URI.
func isReturn(address *url.URL) bool {
	return address.Query().Has("iss") && !strings.Contains(address.Path, "/connections/")
}

// An OAuthClient is a registered MCP client.
type OAuthClient struct {
	c *SignInCluster
	oauth2.Config
	verifier string
}

func (o *OAuthClient) context() context.Context {
	return context.WithValue(o.c.T.Context(), oauth2.HTTPClient, &http.Client{Transport: o.c.Transport, Timeout: clustertest.Timeout})
}

// AuthorizeURL returns the client's authorization request.
func (o *OAuthClient) AuthorizeURL() string {
	return o.AuthCodeURL("state", oauth2.S256ChallengeOption(o.verifier))
}

// SignIn signs a user in, and connects the given upstreams on the way.
func (o *OAuthClient) SignIn(name string, connect ...string) *SignedIn {
	o.c.T.Helper()
	u := o.c.UserWith(name, "")
	back, err := u.Approve(o.AuthorizeURL(), connect...)
	if err != nil {
		o.c.T.Fatal(err)
	}
	token, err := o.Exchange(o.context(), back.Query().Get("code"), oauth2.VerifierOption(o.verifier))
	if err != nil {
		o.c.T.Fatal(back, err)
	}
	u.Token = token.AccessToken
	return &SignedIn{u, o, token.RefreshToken}
}

// A SignedIn is a user with a client's tokens.
type SignedIn struct {
	*User
	Client       *OAuthClient
	RefreshToken string
}

// Refresh returns "ok", an OAuth error code, or "no response".
func (s *SignedIn) Refresh() string {
	token, err := s.Client.TokenSource(s.Client.context(), &oauth2.Token{RefreshToken: s.RefreshToken}).Token()
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return cmp.Or(e.ErrorCode, "no response")
	} else if err != nil {
		return "no response"
	}
	s.Token, s.RefreshToken = token.AccessToken, token.RefreshToken
	return "ok"
}

// SignInWithGoSDK signs in with the Go SDK, and calls a tool until refreshed returns true.
func SignInWithGoSDK(t *testing.T, c *SignInCluster, u *User, refreshed func() bool) {
	client := &http.Client{Transport: c.Transport}
	handler, err := auth.NewAuthorizationCodeHandler(&auth.AuthorizationCodeHandlerConfig{
		DynamicClientRegistrationConfig: &auth.DynamicClientRegistrationConfig{Metadata: &oauthex.ClientRegistrationMetadata{ClientName: "Go SDK", RedirectURIs: []string{"http://localhost:1/callback"}}},
		Client:                          client,
		AuthorizationCodeFetcher: func(_ context.Context, args *auth.AuthorizationArgs) (*auth.AuthorizationResult, error) {
			back, err := u.Approve(args.URL)
			if err != nil {
				return nil, err
			}
			return &auth.AuthorizationResult{Code: back.Query().Get("code"), State: back.Query().Get("state"), Iss: back.Query().Get("iss")}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	g := u.Dial(t, "", goclient.LegacyEra, nil, &mcp.StreamableClientTransport{Endpoint: c.URL + "/mcp", HTTPClient: client, OAuthHandler: handler})
	clustertest.Eventually(t, "a call after a refresh", func() bool {
		done := refreshed()
		if got, err := g.Call(t.Context(), "wiki__whoami", nil); got != "anyone" {
			t.Fatalf("%q, %v", got, err)
		}
		return done
	})
}
