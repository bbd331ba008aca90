package administration

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

const day = 24 * time.Hour

// A person has an API token, and has authenticated in one way.
type person struct {
	name, token, way string

	ended     bool // by the provider
	lostGroup bool
}

// waysToAuthenticate lists the ways of a person. The gateway can ask the provider after the first three.
// mcpraft login is a client, which cannot run in the memory network.
var waysToAuthenticate = []string{"client", "portal", "console", "id-jag", "jwt", "never"}

func (p *person) canBeAsked() bool { return slices.Index(waysToAuthenticate, p.way) < 3 }

// A company is a sequence whose issuer has become a provider with sign-in. Its group operators has the role admin.
type company struct {
	*sequence
	gateway  *logintest.SignInCluster
	provider fakes.Provider
	people   []*person
}

// confirmPeople ends a sequence. People authenticate in each way, and the provider then ends some of them and takes
// a group from others. A restore can follow, and then more than a week passes.
func (s *sequence) confirmPeople(restores bool) {
	c := s.startCompany()
	for _, way := range waysToAuthenticate {
		p := &person{name: "p-" + way, way: way}
		c.provider.SetGroups(p.name, "operators")
		c.authenticate(p)
		p.token = strings.TrimSpace(s.must(s.cluster.Token, "token", "create", p.name, "--admin", "--for", logintest.CorpID(p.name)))
		c.people = append(c.people, p)
	}
	time.Sleep(12 * time.Second)
	c.check(0)
	c.checkPortal()
	if restores {
		s.cluster.AwaitBackup()
		s.must(s.cluster.Token, "pitr", "label", "people")
	}
	for _, p := range c.people {
		c.change(p)
	}
	c.skip(time.Hour)
	c.check(time.Hour)
	if restores {
		s.cluster.RestoreInMemory("people")
		http.DefaultClient.CloseIdleConnections()
		c.check(time.Hour)
	}
	c.skip(5 * day)
	c.check(5 * day)
	c.skip(3 * day)
	c.check(8 * day)
}

func (s *sequence) startCompany() *company {
	cluster := s.cluster
	logins := &logintest.LoginCluster{Cluster: cluster, URL: "http://" + cluster.Nodes[0].MCP, Transport: goclient.Direct}
	c := &company{sequence: s, gateway: &logintest.SignInCluster{LoginCluster: logins}, provider: fakes.StartProvider(s.t, time.Hour)}
	c.provider.SetClient("web", "secret")
	cluster.WriteFile("agent", "the-secret-of-the-declared-client-agent")
	others := slices.DeleteFunc(cluster.Settings, func(setting string) bool { return strings.HasPrefix(setting, "auth.issuers.corp.") })
	cluster.Settings = slices.Concat(others, c.gateway.SignInSettings(c.provider.URL), []string{
		"auth.issuers.corp.audience=mcp", "auth.issuers.corp.jwks_url=" + c.provider.URL + "/keys", "auth.issuers.corp.id_jag=true",
		"auth.issuers.corp.clock_skew=0s", "auth.sign_in.clients.agent.client_secret_file=" + filepath.Join(cluster.Dir, "agent"),
	})
	c.skip(0)
	s.settle()
	s.must(cluster.Token, "auth", "grant", "admin", "group:corp#operators")
	return c
}

// skip lets time pass while the node is stopped, because the timers of a running node make days slow.
func (c *company) skip(d time.Duration) {
	c.logf("%v pass", d)
	c.cluster.Nodes[0].Stop()
	time.Sleep(d)
	http.DefaultClient.CloseIdleConnections()
	c.cluster.StartAll()
}

// change lets the provider end a person, or take the person's group, or do nothing.
func (c *company) change(p *person) {
	switch c.random.IntN(3) {
	case 0:
		p.ended = true
		c.provider.RevokeUser(p.name)
	case 1:
		p.lostGroup = true
		c.provider.SetGroups(p.name, "guests")
		if !p.canBeAsked() {
			c.authenticate(p)
			time.Sleep(6 * time.Second) // the node commits what it has seen
		}
	}
	c.logf("%+v", *p)
}

// check compares the token of each person with the model, at the given time after the person has authenticated.
func (c *company) check(age time.Duration) {
	for _, p := range c.people {
		c.authenticates(p.token) // starts a check at the provider
	}
	time.Sleep(8 * time.Second)
	status, _ := c.cli(c.cluster.Token, "", "status", "-o", "json")
	for _, p := range c.people {
		expired := !p.canBeAsked() && age > 7*day
		stopped := expired || p.canBeAsked() && p.ended
		hasGroup := !stopped && !p.lostGroup && p.way != "never"
		warned := p.way == "never" || !p.canBeAsked() && age > 4*day
		_, code := c.cli(p.token, "", "pitr", "status")
		denial := c.history[len(c.history)-1]
		c.counts["checks of a person's confirmation"]++
		switch {
		case c.authenticates(p.token) == stopped:
			c.violate("a token does not follow the standing of its user", "%+v after %v", *p, age)
		case (code == 0) != hasGroup:
			c.violate("a token does not follow the groups of its user", "%+v after %v", *p, age)
		case stopped && !strings.Contains(denial, "signs in"):
			c.violate("a denial does not say to sign in", "%+v after %v", *p, age)
		case strings.Contains(status, p.name) != warned:
			c.violate("status names the wrong tokens", "%+v after %v: %s", *p, age, status)
		}
	}
}

// checkPortal checks that the portal warns exactly the people about whom the gateway cannot ask.
func (c *company) checkPortal() {
	for _, p := range c.people {
		if p.way == "never" {
			continue
		}
		form := url.Values{"token": {c.provider.Sign(c.claimsOf(p))}}
		page, err := c.gateway.UserWith(p.name, "").Open(c.gateway.URL+"/connections/-/signin", form)
		if err != nil || strings.Contains(page.Text, "will lose access") == p.canBeAsked() {
			c.violate("the portal warns the wrong people", "%+v: %v", *p, err)
		}
	}
}

// claimsOf returns the claims of a new JWT.
func (c *company) claimsOf(p *person) jwt.MapClaims {
	groups := []string{"operators"}
	if p.lostGroup {
		groups = []string{"guests"}
	}
	return jwt.MapClaims{
		"iss": c.provider.URL, "aud": "mcp", "sub": oauthtest.Subject(p.name), "groups": groups,
		"iat": time.Now().Unix(), "exp": time.Now().Add(5 * time.Minute).Unix(),
	}
}

func (c *company) authenticate(p *person) {
	user := c.gateway.UserWith(p.name, "")
	claims := c.claimsOf(p)
	var err error
	switch p.way {
	case "client":
		c.gateway.RegisterClient("Editor").SignIn(p.name)
	case "portal":
		_, err = user.Open(c.gateway.URL+"/connections", nil)
	case "console":
		_, err = user.Open("http://"+c.cluster.Nodes[0].Admin+"/console/login/corp", nil)
	case "id-jag":
		err = c.redeemIDJAG(claims)
	case "jwt":
		c.authenticates(c.provider.Sign(claims))
	}
	if err != nil {
		c.t.Fatalf("%s: %v", p.way, err)
	}
}

func (c *company) redeemIDJAG(claims jwt.MapClaims) error {
	claims["aud"] = c.gateway.URL
	claims["client_id"] = "agent"
	claims["jti"] = fmt.Sprint(time.Now().UnixNano())
	response, err := http.PostForm(c.gateway.URL+"/token", url.Values{
		"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "assertion": {c.provider.SignAs(oauthtest.IDJAGType, claims)},
		"client_id": {"agent"}, "client_secret": {"the-secret-of-the-declared-client-agent"},
	})
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body) // it only explains the status
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return nil
}
