package logintest

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// The agent is a client that redeems ID-JAGs. It has the same ID and secret at the provider and the gateway.
const (
	AgentID     = "agent"
	AgentSecret = "agent-secret"
)

// StartAgentCluster is like StartSignInCluster, but the gateway also accepts ID-JAGs for the agent.
func StartAgentCluster(t *testing.T, settings ...string) (*SignInCluster, fakes.Provider) {
	c, idp := NewSignInCluster(t), fakes.StartProvider(t, time.Hour)
	idp.SetClient("web", "secret")
	idp.SetClient(AgentID, AgentSecret)
	c.WriteFile("agent.secret", AgentSecret)
	c.StartWith(idp.URL, append(settings, "auth.issuers.corp.id_jag=true", "auth.sign_in.clients.agent.client_secret_file="+filepath.Join(c.Dir, "agent.secret"))...)
	c.AwaitClusterVersion(fsm.MaxVersion)
	return c, idp
}

// IDJAG returns an ID-JAG for the agent and a user. It has no groups.
func (c *SignInCluster) IDJAG(idp fakes.Provider, name string) string {
	return idp.SignAs(oauthtest.IDJAGType, jwt.MapClaims{
		"iss": idp.URL, "aud": c.URL, "sub": oauthtest.Subject(name), "client_id": AgentID, "jti": rand.Text(),
		"iat": time.Now().Unix(), "exp": time.Now().Add(5 * time.Minute).Unix(),
	})
}

// Redeem returns the access token for an ID-JAG, or else the OAuth error code.
func (c *SignInCluster) Redeem(assertion string) string {
	c.T.Helper()
	form := url.Values{"grant_type": {auth.IDJAGGrantType}, "client_id": {AgentID}, "client_secret": {AgentSecret}, "assertion": {assertion}}
	res, err := (&http.Client{Transport: c.Transport}).PostForm(c.URL+"/token", form)
	if err != nil {
		c.T.Fatal(err)
	}
	defer res.Body.Close()
	var result struct {
		Token string `json:"access_token"`
		Error string `json:"error"`
	}
	if err := json.NewDecoder(res.Body).Decode(&result); err != nil {
		c.T.Fatal(res.Status, err)
	}
	return result.Token + result.Error
}
