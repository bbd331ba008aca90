package policy

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	personalSteps = 14
	groupsTime    = 12 * time.Second // until every node binds a token to its user's new groups
)

// tokenFlags lists the roles of the tokens. Each has a token for the person, and a service token.
var tokenFlags = []string{"", "--admin", "--role user@server/crm", "--role staff", "--role readers", "--role user@server/desk,tool/wiki/echo"}

// personalChanges are commands that change the access of the user p. WHO stands for a subject.
var personalChanges = []string{
	"auth grant user WHO --on server/wiki", "auth grant user WHO --on tool/crm/count", "auth grant user WHO --on server/desk",
	"auth grant staff WHO", "auth grant staff WHO --for 20s", "auth grant readers WHO", "auth grant admin WHO", "auth grant staff WHO --scope write",
	"auth revoke user WHO", "auth revoke staff WHO", "auth revoke readers WHO", "auth revoke admin WHO",
	"auth mode open", "auth mode observe", "auth mode enforce", "auth mode enforce", "auth mode enforce",
}

var personalSubjects = []string{"user:corp#p", "email:corp#p@example.org", "group:corp#red", "group:corp#blue"}

// TestAPersonsTokenAllowsWhatBothItsRolesAndItsUserAllow changes grants, groups and the mode at random. After
// each step, a token for the person must make exactly the calls that both the person's JWT and a service token
// with the same roles can make. auth can-i and auth who-can must agree.
func TestAPersonsTokenAllowsWhatBothItsRolesAndItsUserAllow(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		seed, _ := seedRange(t)
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		c.Must("auth", "roles", "put", "readers", "--permissions", "tools.call", "--on", "server/*,!tool/crm/count", "--when", "tool.read_only")
		c.tokens = map[string]string{"p": c.sign("p", audience, "red")}
		for i, flags := range tokenFlags {
			for name, user := range map[string]string{fmt.Sprint("personal-", i): " --for corp#p", fmt.Sprint("service-", i): ""} {
				c.tokens[name] = strings.TrimSpace(c.Must(strings.Fields("token create " + name + " " + flags + user)...))
			}
		}
		for range personalSteps {
			for range 2 {
				command := strings.ReplaceAll(personalChanges[random.IntN(len(personalChanges))], "WHO", personalSubjects[random.IntN(len(personalSubjects))])
				_, _, code := c.Run(strings.Fields(command)...)
				t.Log(command, code)
			}
			groups := [][]string{nil, {"red"}, {"blue"}, {"blue", "red"}}[random.IntN(4)]
			t.Log("groups:", groups)
			c.tokens["p"] = c.sign("p", audience, groups...)
			c.must(c.adminAs(c.tokens["p"]).WhoAmI(c.ctx, &adminapi.WhoAmIRequest{}))
			time.Sleep(groupsTime)
			if c.checkPersonalTokens(); t.Failed() {
				return
			}
		}
	})
}

func (c *company) checkPersonalTokens() {
	calls := make(map[string][]string)
	for _, call := range c.callAll() {
		holder, label, _ := strings.Cut(call, " ")
		calls[holder] = append(calls[holder], label)
	}
	for i, flags := range tokenFlags {
		name, service := fmt.Sprint("personal-", i), calls[fmt.Sprint("service-", i)]
		want := slices.DeleteFunc(service, func(label string) bool { return !slices.Contains(calls["p"], label) })
		if !slices.Equal(calls[name], want) {
			c.t.Errorf("the token with the flags %q makes the calls %q, want %q", flags, calls[name], want)
		}
		for label, on := range map[string]string{"crm__count@": "tool/crm/count", "wiki__echo@": "tool/wiki/echo"} {
			c.checkExplanations(name, on, slices.Contains(want, label))
		}
	}
}

func (c *company) checkExplanations(token, on string, allowed bool) {
	e, _, err := c.admin.Explain(c.ctx, &adminapi.ExplainRequest{Permission: "tools.call", On: on, As: &adminapi.Somebody{Token: token}})
	if c.check(err); allowed != (e.Allowed || strings.Contains(e.Why, "allowed anyway")) {
		c.t.Errorf("the call of %s by %s is allowed: %t, but can-i reports: %s", on, token, allowed, e.Why)
	}
	page, _, err := c.admin.Who(c.ctx, &adminapi.WhoRequest{Permission: "tools.call", On: on})
	c.check(err)
	i := slices.IndexFunc(page.Items, func(h adminapi.Holder) bool { return h.Subject == "token/"+token })
	reaches := e.Allowed || strings.Contains(e.Why, "only through the virtual server")
	if reaches && i < 0 || !reaches && i >= 0 && page.Items[i].When == "" {
		c.t.Errorf("who-can %s disagrees about %s with: %s", on, token, e.Why)
	}
}

func TestSuggestedCommandsAdmitAPersonsToken(t *testing.T) {
	withoutGrants(t, func(t *testing.T, c *company) {
		for name, flags := range map[string]string{"a": "", "b": "--role metrics"} {
			c.Says(0, "token create laptop-"+name+" --for "+name+" "+flags)
			c.Says(0, "token show laptop-"+name, "limited to the current access")
			out, commands := c.suggested("crm__echo --as token/laptop-" + name)
			if len(commands) != 1 || !strings.Contains(out, "limited to the access of its user") {
				t.Fatal(out)
			}
			c.follow(commands[0])
			c.Says(0, "auth can-i crm__echo --as token/laptop-"+name)
		}
	})
}

func TestANewTokenNeedsAKnownOrExplicitUser(t *testing.T) {
	withoutGrants(t, func(t *testing.T, c *company) {
		applyOffline := func(name, user string) string {
			file := filepath.Join(t.TempDir(), "token.yaml")
			if err := os.WriteFile(file, []byte(c.Must("token", "create", name, "--offline", "--for", user)), 0o600); err != nil {
				t.Fatal(err)
			}
			return "apply -f " + file + " --owner " + name
		}
		for _, user := range []string{"laptop", "stranger", "A", "user:a", "crop#a", "group:corp#sales", "https://other.example#a"} {
			c.Says(2, "token create laptop --for "+user, "corp#SUBJECT", "mcpraft#NAME")
			c.Says(2, applyOffline("laptop", user), "corp#SUBJECT", "mcpraft#NAME")
		}
		c.Says(2, applyOffline("laptop", "a"), "cannot look up a name")
		c.Says(2, "token create laptop --for 90", "--expires")

		c.MustAll("token create a --for a", "token create early --for corp#stranger", applyOffline("declared", "corp#a"))
		for _, name := range []string{"a", "early", "declared"} {
			c.Says(0, "token show "+name, "limited to the current access")
		}
		c.MustAll("token create guest --for mcpraft#guest-1", "token rotate guest", applyOffline("visitor", "mcpraft#guest-2"))
	})
}
