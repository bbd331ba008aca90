package cluster

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// jwt returns a token of the issuer of newSCIMCluster, with more claims.
func (c *scimCluster) jwt(subject string, more ...any) string {
	claims := jwt.MapClaims{"iss": c.issuer, "aud": "gateway", "oid": subject, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
	for pair := range slices.Chunk(more, 2) {
		claims[pair[0].(string)] = pair[1]
	}
	text, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte("jwt-" + scimToken))
	return text
}

// settles waits until every running node responds to a token with the status and the text in want.
func (c *scimCluster) settles(what, token string, want ...string) {
	c.T.Helper()
	for _, n := range c.Nodes {
		clustertest.Eventually(c.T, fmt.Sprint(what, " to get ", want, " from ", n.ID), func() bool {
			if !n.Running() {
				return true
			}
			res, err := goclient.BearerClient(token).Get("http://" + n.MCP + "/v0.1/servers")
			if err != nil {
				return false
			}
			defer res.Body.Close()
			text, _ := io.ReadAll(res.Body)
			return clustertest.ContainsAll(res.Status+string(text), want...) && !strings.Contains(string(text), "unblock")
		})
	}
}

// accessCheck returns a check of Ann's credentials, all of which precede her provisioning.
func (c *scimCluster) accessCheck() func(scimStep) {
	old, bob := c.jwt(annSubject, "groups", []string{"from-token"}), c.jwt(bobSubject)
	c.Must("auth", "grant", "admin", "user:corp#"+annSubject)
	personal := strings.TrimSpace(c.Must("token", "create", "laptop", "--admin", "--for", "corp#"+annSubject))
	ann := *c.Cluster
	ann.Token = personal
	service := strings.TrimSpace(ann.Must("token", "create", "service"))
	authenticated := false // since the last deactivation
	return func(step scimStep) {
		c.T.Helper()
		forJWT, forTokens := []string{"200"}, []string{"200"}
		switch step.want.state {
		case inactive, deleted:
			forJWT = []string{"403", "the identity provider has deactivated"}
			forTokens, authenticated = forJWT, false
		case returned:
			if !authenticated {
				forTokens = []string{"403", "has not signed in since"}
			}
		}
		c.settles("the JWT after Ann "+step.name, old, forJWT...)
		c.settles("her token after Ann "+step.name, personal, forTokens...)
		c.settles("her service after Ann "+step.name, service, forTokens...)
		c.settles("Bob", bob, "200")
		var shown adminapi.UserProfile
		if c.RunJSON(&shown, "users", "show", "corp#"+annSubject); strings.Join(shown.Groups, "") != step.want.groups {
			c.T.Errorf("after Ann %s, she has the groups %q", step.name, shown.Groups)
		}
		if step.want.state == returned {
			authenticated = true
			time.Sleep(2 * time.Second) // iat has only seconds
			c.settles("a new JWT", c.jwt(annSubject), "200")
			c.settles("her service after a new JWT", service, "200")
		}
	}
}

func (c *scimCluster) addUser(name, subject string) {
	c.T.Helper()
	c.send(scimCall{line: "POST /Users", body: fmt.Sprintf(`{%s"userName":"%s@corp.example","displayName":"%[2]s Lee","externalId":%q}`, scimUser, name, subject), status: 201, saves: "$" + name})
}

func (c *scimCluster) setActive(name string, active bool) {
	c.T.Helper()
	c.send(scimCall{line: "PATCH /Users/$" + name, body: scimPatch(fmt.Sprintf(`{"op":"replace","path":"active","value":%t}`, active)), status: 200})
}

func (c *scimCluster) addGroup(name, members string) {
	c.T.Helper()
	c.send(scimCall{line: "POST /Groups", body: `{` + scimGroup + `"displayName":"` + name + `","members":[` + members + `]}`, status: 201, saves: "$" + name})
}

func (c *scimCluster) setMember(op, group, user string) {
	c.T.Helper()
	c.send(scimCall{line: "PATCH /Groups/$" + group, body: scimPatch(`{"op":"` + op + `","path":"members","value":[{"value":"$` + user + `"}]}`), status: 204})
}

func (c *scimCluster) statusSays(words ...string) {
	c.T.Helper()
	clustertest.Eventually(c.T, fmt.Sprint("status to say ", words), func() bool {
		out, _, _ := c.Run("status")
		return clustertest.ContainsAll(out, words...)
	})
}

// An employee is Ann in a cluster that has both sign-ins and SCIM. She is in the groups staff and sales.
type employee struct {
	*logintest.SignInCluster
	scim   *scimCluster
	signIn *logintest.SignedIn
	jwt    func(audience string) *logintest.User
}

func startWithEmployee(t *testing.T, settings ...string) *employee {
	idp, c := fakes.StartProvider(t, time.Hour), logintest.NewSignInCluster(t)
	idp.SetClient("web", "secret")
	c.WriteFile("scim.secret", scimToken)
	settings = append(settings, "audience=gateway", "admin_audience=admin", "claims.groups=groups", "scim.groups=displayName", "scim.token_file="+filepath.Join(c.Dir, "scim.secret"))
	for i := range settings {
		settings[i] = "auth.issuers.corp." + settings[i]
	}
	c.StartWith(idp.URL, append(settings, "auth.sign_in.check_interval=5s")...)
	e := &employee{SignInCluster: c, scim: &scimCluster{Cluster: c.Cluster, ids: make(map[string]string)}}
	e.scim.addUser("ann", oauthtest.Subject("ann"))
	e.scim.addGroup("staff", `{"value":"$ann"}`)
	e.scim.addGroup("sales", `{"value":"$ann"}`)
	e.jwt = func(audience string) *logintest.User {
		return c.UserWith("ann", idp.Sign(jwt.MapClaims{
			"iss": idp.URL, "aud": audience, "sub": oauthtest.Subject("ann"), "groups": []string{"staff", "sales"}, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
		}))
	}
	c.AddOpen("wiki")
	c.MustAll("auth grant user group:corp#sales", "auth grant admin group:corp#sales", "auth mode enforce")
	e.signIn = c.RegisterClient("Editor").SignIn("ann")
	return e
}

func TestADeactivationEndsEveryCredentialOnEveryNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startWithEmployee(t)
		admin, id := c.jwt("admin"), logintest.CorpID("ann")
		service := c.UserWith("ann", strings.TrimSpace(admin.CLI().Must("token", "create", "service", "--admin")))
		tokens := []*logintest.User{
			service, c.UserWith("ann", strings.TrimSpace(service.CLI().Must("token", "create", "child"))),
			c.UserWith("ann", strings.TrimSpace(c.Must("token", "create", "laptop", "--for", id))),
		}
		old := c.jwt("gateway")
		holders := append([]*logintest.User{c.signIn.User, old}, tokens...)
		console := newBrowser(t)
		console.signIn(c.Nodes[0], `{"token":"`+admin.Token+`"}`)

		// Each credential has a stream on every node, and a call that waits for an approval.
		c.AddOpen("crm")
		var running sync.WaitGroup
		for i, holder := range holders {
			holder.Settles(t, "crm", logintest.FromAnyone)
			for _, n := range c.Nodes {
				stream := holder.Listen(t, "http://"+n.MCP+"/mcp")
				running.Go(func() {
					if _, err := io.Copy(io.Discard, stream); os.IsTimeout(err) {
						t.Errorf("the stream of credential %d at %s outlives the deactivation", i, n.ID)
					}
				})
			}
		}
		c.Must("guardrails", "put", "ask", "--on", "server/crm", "--action", "approve")
		for _, holder := range []*logintest.User{old, service} {
			running.Go(func() { holder.Call(t.Context(), "crm", "whoami") })
		}
		pending := func(n int) {
			t.Helper()
			clustertest.Eventually(t, fmt.Sprint(n, " pending approvals"), func() bool { return len(strings.Fields(c.Must("approvals", "ls", "-q"))) == n })
		}
		pending(2)

		c.scim.setActive("ann", false)
		running.Wait()
		pending(0)
		for _, holder := range holders {
			holder.Settles(t, "wiki", "the identity provider has deactivated")
		}
		admin.CLI().Says(4, "users ls", "has deactivated this user")
		service.CLI().Says(4, "users ls", "a creator of this API token")
		if _, status := console.me(c.Nodes[1]); status == http.StatusOK {
			t.Error("the console session outlives the deactivation")
		}
		if _, err := c.UserWith("ann", "").Approve(c.signIn.Client.AuthorizeURL()); err == nil || !strings.Contains(err.Error(), "has deactivated") || c.signIn.Refresh() != "invalid_grant" {
			t.Errorf("a new sign-in: %v", err)
		}
		c.Says(5, "auth unblock "+id, "reactivate the user at")
		c.Says(0, "users ls", "deactivated")
		c.Says(0, "token ls -o json", `"deactivated"`)
		c.scim.statusSays("1 deactivated", "scim_dependents", "(child, service)")
		for _, as := range []string{id, "token/child"} {
			if out, _, _ := c.Run("auth", "can-i", "wiki__whoami", "--as", as); !strings.Contains(out, "no: the identity provider has deactivated") || strings.Contains(out, "unblock") {
				t.Errorf("can-i as %s: %s", as, out)
			}
		}
		if out := c.Must("auth", "who-can", "wiki__whoami"); strings.Contains(out, "token/child") {
			t.Errorf("who-can: %s", out)
		}

		c.scim.setActive("ann", true)
		old.Settles(t, "wiki", logintest.FromAnyone)
		c.signIn.Settles(t, "wiki", "401")
		time.Sleep(6 * time.Second) // the check at the provider is due, and must not count as a sign-in
		for range 2 {
			for _, holder := range tokens {
				holder.Settles(t, "wiki", "has not signed in since")
			}
			time.Sleep(6 * time.Second)
		}
		c.Says(0, "users show "+id, "API tokens are denied until")
		c.RegisterClient("Editor").SignIn("ann").Settles(t, "wiki", logintest.FromAnyone)
		for _, holder := range tokens {
			holder.Settles(t, "wiki", logintest.FromAnyone)
		}

		c.Must("users", "offboard", id, "--yes", "--force")
		c.scim.setActive("ann", false)
		c.scim.setActive("ann", true)
		c.jwt("gateway").Settles(t, "wiki", "you are blocked")
		c.scim.setActive("ann", false)
		c.Says(0, "auth unblock "+id+" --force", "still has no access")
		c.jwt("gateway").Settles(t, "wiki", "has deactivated")
	})
}

func TestAMembershipReachesEveryCredentialAndRule(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startWithEmployee(t, "require=staff", "login.require=staff")
		admin, id := c.jwt("admin"), logintest.CorpID("ann")
		people := []*logintest.User{c.signIn.User, c.jwt("gateway")}
		service := c.UserWith("ann", strings.TrimSpace(admin.CLI().Must("token", "create", "service")))
		all := append(people, service)
		settle := func(users []*logintest.User, want string) {
			t.Helper()
			for _, u := range users {
				u.Settles(t, "wiki", want)
			}
		}
		canI := func(words ...string) {
			t.Helper()
			if out, notes, _ := c.Run("auth", "can-i", "wiki__whoami", "--as", id); !clustertest.ContainsAll(out, words...) {
				t.Errorf("can-i: %s%s", out, notes)
			}
		}
		c.scim.addGroup("temps", "")
		for _, rule := range [][3]string{
			{"guardrails put stop --on server/wiki --action block --who group:corp#temps", "guardrails rm stop", "guardrail"},
			{"guardrails put stop --on server/wiki --action block --when caller.groups.exists(g,g=='temps')", "guardrails rm stop", "guardrail"},
			{"limits put stop --limit 0 --window 1h --on server/wiki --for group:corp#temps", "limits rm stop", "limit"},
		} {
			c.MustAll(rule[0])
			c.scim.setMember("add", "temps", "ann")
			if settle(people, rule[2]); !strings.Contains(rule[0], "--when") { // an administrator passes on no condition
				settle(all, rule[2])
			}
			c.scim.setMember("remove", "temps", "ann")
			settle(all, logintest.FromAnyone)
			c.MustAll(rule[1])
		}

		var changes [2]atomic.Int64
		for i, era := range []string{goclient.LegacyEra, goclient.ModernEra} {
			direct := &mcp.StreamableClientTransport{Endpoint: "http://" + c.Nodes[i].MCP + "/mcp", HTTPClient: goclient.BearerClient(people[i].Token)}
			people[i].Dial(t, "", era, &mcp.ClientOptions{ToolListChangedHandler: func(context.Context, *mcp.ToolListChangedRequest) { changes[i].Add(1) }}, direct)
		}
		console := newBrowser(t)
		console.signIn(c.Nodes[0], `{"token":"`+admin.Token+`"}`)
		canI("yes", "sales (directory)")
		time.Sleep(2 * time.Second)
		changes[0].Store(0)
		changes[1].Store(0)
		c.scim.setMember("remove", "sales", "ann")
		time.Sleep(time.Second)
		if changes[0].Load() == 0 || changes[1].Load() == 0 {
			t.Errorf("list_changed: %d in a session, %d in a subscription", changes[0].Load(), changes[1].Load())
		}
		denied := func() {
			t.Helper()
			settle(people, `"error"`)
			admin.CLI().Says(4, "users ls")
			canI("no: no role")
		}
		denied()
		c.scim.setMember("add", "sales", "ann")
		settle(people, logintest.FromAnyone)
		c.scim.send(scimCall{line: "PATCH /Groups/$sales", body: scimPatch(`{"op":"replace","path":"displayName","value":"Sales EU"}`), status: 204})
		denied()
		c.scim.statusSays("scim_missing_groups", `"sales"`)
		c.Must("auth", "grant", "user", "group:corp#Sales EU")
		settle(people, logintest.FromAnyone)
		c.scim.send(scimCall{line: "DELETE /Groups/$sales", status: 204})
		denied()

		c.Must("auth", "grant", "user", id)
		settle(people, logintest.FromAnyone)
		c.scim.setMember("remove", "staff", "ann")
		people[0].Settles(t, "wiki", "not allowed to sign in")
		people[1].Settles(t, "wiki", "does not admit")
		canI("no:", "login.require")
		if _, status := console.me(c.Nodes[1]); status == http.StatusOK {
			t.Error("the console session outlives the membership")
		}
		if _, err := c.UserWith("ann", "").Approve(c.signIn.Client.AuthorizeURL()); err == nil || !strings.Contains(err.Error(), "not allowed to sign in") {
			t.Errorf("a new sign-in: %v", err)
		}
	})
}

// reconfigure restarts the nodes with other settings of the issuer. A setting without a value is removed.
func (c *scimCluster) reconfigure(settings ...string) {
	for _, setting := range settings {
		name, value, _ := strings.Cut("auth.issuers.corp."+setting, "=")
		if c.Settings = slices.DeleteFunc(c.Settings, func(old string) bool { return strings.HasPrefix(old, name) }); value != "" {
			c.Settings = append(c.Settings, name+"="+value)
		}
	}
	for i := range c.Nodes {
		c.StopAndStart(i)
	}
}

func TestNoOtherIDEscapesADeactivation(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := newSCIMCluster(t, "e2e", "https://okta.example")
		c.StartAll()
		c.addUser("ann", "Ann@corp.example")
		c.addUser("bob", "bob")
		formerToken := strings.TrimSpace(c.Must("token", "create", "laptop", "--for", "corp#bob"))
		c.setActive("ann", false)
		c.settles("another spelling", c.jwt("aNN@Corp.example"), "403", "deactivated")

		time.Sleep(6 * time.Second) // a new cluster records the claim after its version has risen
		c.reconfigure("claims.subject=uid")
		c.settles("a new subject claim", c.jwt("ann@corp.example", "uid", "u-1"), "403", "deactivated")
		c.issuer = "https://login.example"
		c.reconfigure("issuer="+c.issuer, "claims.subject=oid")
		c.settles("a new issuer ID", c.jwt("ann@corp.example"), "403", "deactivated")
		c.addUser("bob", "bob")
		c.settles("a token under the former issuer ID", formerToken, "200")
		c.setActive("bob", false)
		c.settles("a token under the former issuer ID", formerToken, "403", "deactivated")

		// A corrected mapping leaves a tombstone under the subject in another claim.
		c.addUser("cy", "cy@corp.example")
		c.send(scimCall{line: "PATCH /Users/$cy", body: scimPatch(`{"op":"replace","path":"externalId","value":"u-3"}`), status: 200})
		c.settles("a corrected mapping", c.jwt("u-3", "sub", "cy@corp.example"), "200")

		c.reconfigure("scim")
		c.settles("Ann without SCIM", c.jwt("ann@corp.example"), "403", "deactivated")
		if out, _, _ := c.Run("auth", "can-i", "upstreams.put", "--as", "corp#ann@corp.example"); !strings.Contains(out, "mcpraft auth unblock") {
			t.Errorf("can-i: %s", out)
		}
		c.Says(0, "auth unblock corp#ann@corp.example", "deactivation of")
		c.settles("Ann after auth unblock", c.jwt("ann@corp.example"), "200")
		c.settles("Bob", c.jwt("bob"), "403", "deactivated")
	})
}

// The directory has Ann's former subject, and Bob's current subject. Each has API tokens under the other one.
func TestADeactivationFollowsAChangedSubjectClaim(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := newSCIMCluster(t, "e2e", "https://okta.example")
		c.StartAll()
		c.addUser("ann", "old-ann")
		c.addUser("bob", "new-bob")
		c.settles("Bob", c.jwt("old-bob"), "200")
		time.Sleep(6 * time.Second) // a new cluster records the claim after its version has risen
		c.reconfigure("claims.subject=uid")
		for name, id := range map[string]string{"ann": "corp#new-ann", "bob": "corp#old-bob"} {
			c.Must("auth", "grant", "admin", "user:"+id)
			holder := *c.Cluster
			holder.Token = strings.TrimSpace(c.Must("token", "create", name, "--admin", "--for", id))
			tokens := []string{holder.Token, strings.TrimSpace(holder.Must("token", "create", "by-"+name))}
			for _, token := range tokens {
				c.settles("a token of "+id, token, "200") // which caches it
			}
			c.settles(name, c.jwt("old-"+name, "uid", "new-"+name), "200")
			c.Must("users", "ls") // commits the link
			c.setActive(name, false)
			time.Sleep(time.Second)
			for _, token := range tokens {
				holder.Token = token
				holder.Says(4, "users ls", "has deactivated")
			}
		}
	})
}

func TestAdministratorsSeeAProvisionedUserWhoNeverSignedIn(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := newSCIMCluster(t, "e2e", "https://okta.example")
		c.StartAll()
		c.addUser("ann", "u-1")
		c.addUser("bob", "u-2")
		c.Must("users", "offboard", "corp#u-1", "--yes")
		c.Says(0, "users show corp#u-1", "offboarded")
		c.setActive("bob", false)
		c.Says(0, "token create laptop --for corp#u-2", "the token is denied", "has deactivated corp#u-2")
	})
}

func TestAWrongMappingIsNoticed(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := newSCIMCluster(t, "e2e", "https://okta.example")
		c.Settings = append(c.Settings, "auth.issuers.corp.claims.groups=groups", "auth.issuers.corp.claims.other=team")
		c.StartAll()
		c.statusSays("corp: never synchronized")
		c.addUser("ann", "nickname")
		c.addUser("bob", "u-2")
		c.send(scimCall{line: "POST /Users", body: `{` + scimUser + `"userName":"=cmd()","displayName":"=1+1\u202e","externalId":"u-3"}`, status: 201})
		c.addGroup("sales", `{"value":"$bob"}`)
		ann, token := c.jwt("u-1", "name", "Ann"), strings.TrimSpace(c.Must("token", "create", "laptop", "--for", "corp#u-1"))
		c.settles("Ann", ann, "200")
		c.statusSays("last synchronized", "3 active", "1 unprovisioned with credentials: corp#u-1", "scim_unmatched_users")
		c.Says(0, "users ls", "unprovisioned", "bob Lee", "sales")
		c.Says(0, "users show bob@corp.example", "active as bob@corp.example", "sales (directory)")
		if out := c.Must("users", "ls") + c.Must("users", "show", "corp#u-3"); strings.ContainsRune(out, 0x202e) {
			t.Errorf("a name is not text:\n%s", out)
		}
		var ids []string
		for page := (adminapi.Page[adminapi.User]{}); len(ids) == 0 || page.Next != ""; ids = append(ids, page.Items[0].User.Subject) {
			after := page.Next
			page = adminapi.Page[adminapi.User]{}
			c.RunJSON(&page, "users", "ls", "--limit", "1", "--after="+after)
		}
		if slices.Sort(ids); strings.Join(ids, " ") != "nickname u-1 u-2 u-3" {
			t.Errorf("the pages have %q", ids)
		}

		c.settles("an overage", c.jwt("u-2", "hasgroups", true, "team", "red"), "200")
		clustertest.Eventually(t, "the groups of both sources", func() bool {
			var shown adminapi.UserProfile
			c.RunJSON(&shown, "users", "show", "corp#u-2")
			return strings.Join(shown.Groups, " ") == "sales team=red"
		})
		c.Says(0, "users show corp#u-2", "sales (directory), team=red (token)")

		c.reconfigure("scim.required=true")
		c.settles("Ann", ann, "403", "has not provisioned")
		c.settles("her token", token, "403", "has not provisioned")
		c.settles("Bob", c.jwt("u-2"), "200")
		c.send(scimCall{line: "PATCH /Users/$ann", body: scimPatch(`{"op":"replace","path":"externalId","value":"u-1"}`), status: 200})
		c.settles("Ann", ann, "200")
		c.settles("her token", token, "200")
		c.statusSays("healthy")
	})
}
