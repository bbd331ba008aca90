package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// permitted returns what the roles allow, out of a sample of subjects, permissions and resources.
func (c *company) permitted() (list []string) {
	for _, who := range []adminapi.Somebody{{User: "corp#a"}, {User: "corp#b"}, {Token: "bot"}} {
		for _, question := range []string{
			"tools.call tool/crm/echo", "tools.call tool/crm/count", "tools.call tool/desk/echo", "tools.call tool/wiki/echo", "prompts.get prompt/crm/haiku",
			"upstreams.put upstream/crm", "upstreams.remove upstream/crm", "upstreams.put upstream/wiki", "approvals.decide tool/crm/echo", "tokens.list token/*",
		} {
			permission, on, _ := strings.Cut(question, " ")
			e, _, err := c.admin.Explain(c.ctx, &adminapi.ExplainRequest{Permission: permission, On: on, As: &who})
			if c.check(err); e.Allowed {
				list = append(list, who.User+who.Token+" "+on+" "+permission)
			}
		}
	}
	return list
}

// suggested returns the output of can-i for a question that must be denied, and the commands in it.
func (c *company) suggested(question string) (out string, commands []string) {
	out = c.Says(1, "auth can-i "+question)
	return out, regexp.MustCompile(`mcpraft .*`).FindAllString(out, -1)
}

// follow runs a suggested command line whose words have no spaces.
func (c *company) follow(line string) {
	for command := range strings.SplitSeq(line, " && ") {
		c.Must(strings.Fields(strings.ReplaceAll(command, "'", ""))[1:]...)
	}
	time.Sleep(settlingTime)
}

func withoutGrants(t *testing.T, test func(*testing.T, *company)) {
	withCompany(t, func(t *testing.T, c *company) {
		c.apply(regexp.MustCompile(`(?m)^(grant|role) `).ReplaceAllString(companyFile, "# "), "")
		c.Must("token", "create", "bot", "--role", "metrics")
		c.callAll() // the nodes learn the users and their groups
		test(t, c)
	})
}

func TestSuggestedCommandsGrantOnlyWhatWasAsked(t *testing.T) {
	withoutGrants(t, func(t *testing.T, c *company) {
		for _, k := range []struct{ question, want string }{
			{"tool/desk/echo --as corp#a", "corp#a tool/desk/echo tools.call"},
			{"crm__count --as a@example.org", "corp#a tool/crm/count tools.call"},
			{"wiki__echo --as corp#a --group sales", "corp#a tool/wiki/echo tools.call"},
			{"tools.call server/crm --as corp#a", "corp#a tool/crm/echo tools.call"},
			{"upstreams.put upstream/crm --as corp#a", "corp#a upstream/crm upstreams.put"},
			{"upstreams.put upstream/wiki --as corp#b", "corp#b upstream/wiki upstreams.put"},
			{"approvals.decide tool/crm/echo --as corp#b", "corp#b tool/crm/echo approvals.decide"},
			{"upstreams.remove upstream/crm --as token/bot", "bot upstream/crm upstreams.remove"},
			{"prompt/crm/haiku --as token/bot", "bot prompt/crm/haiku prompts.get"},
		} {
			before := c.permitted()
			_, commands := c.suggested(k.question)
			if len(commands) != 1 {
				t.Fatalf("%s: %q", k.question, commands)
			}
			c.follow(commands[0])
			after := c.permitted()
			if gained := without(after, before); !slices.Equal(gained, []string{k.want}) || len(without(before, after)) > 0 {
				t.Errorf("%s: %s gave %q, and removed %q", k.question, commands[0], gained, without(before, after))
			}
		}
		c.Says(0, "token create plain")
		_, commands := c.suggested("upstreams.put upstream/crm --as token/plain")
		c.follow(commands[0])
		c.Says(0, "auth can-i wiki__echo --as token/plain")
	})
}

func TestSuggestedCommandsRetainRestrictions(t *testing.T) {
	withoutGrants(t, func(t *testing.T, c *company) {
		calls := c.callAll()
		expectGain := func(want ...string) {
			t.Helper()
			if gained := without(c.callAll(), calls); !slices.Equal(gained, want) {
				t.Errorf("the calls %q are allowed, want %q", gained, want)
			}
		}
		c.Must("auth", "grant", "user", "group:corp#sales", "--on", "server/crm", "--for", "1m", "--scope", "basic")
		c.Must("auth", "grant", "user", "user:corp#a", "--on", "server/wiki", "--for", "1m")
		time.Sleep(time.Minute + settlingTime)
		out, commands := c.suggested("crm__count --as corp#a")
		if !strings.Contains(out, "its grant expired at") || len(commands) != 1 || !strings.HasSuffix(commands[0], "--scope basic --for 1m") {
			t.Fatal(out)
		}
		c.follow(commands[0])
		expectGain("a crm__count@", "a crm__count@desk")
		_, commands = c.suggested("wiki__echo --as corp#a")
		c.follow(commands[0])
		expectGain("a crm__count@", "a crm__count@desk", "a wiki__echo@")
		time.Sleep(time.Minute + settlingTime)
		expectGain()

		c.Must("auth", "roles", "put", "small", "--on", "server/crm", "--when", "args.n < 5")
		if out, commands := c.suggested(`crm__echo --as corp#b --group x --args {"n":1}`); len(commands) != 2 || !strings.Contains(commands[0], "grant small") {
			t.Errorf("the role with a condition is not first: %s", out)
		}
		c.MustAll("auth grant small user:corp#c --for 1m", "auth block client:corp#app-b", "token create laptop --for corp#b", "auth block user:corp#b")
		for _, question := range []string{
			`crm__echo --as corp#c --args {"n":9}`, "crm__echo --as corp#c", "crm__echo --as corp#c --client app-b", "crm__echo --as token/laptop", "guardrails.put --as corp#c",
		} {
			if out, commands := c.suggested(question); len(commands) > 0 {
				t.Errorf("%s: %s", question, out)
			}
		}
		c.Says(1, "auth can-i crm__echo --as corp#b", "auth unblock")
		time.Sleep(time.Minute + settlingTime)
		c.Says(1, "auth can-i crm__echo --as corp#c", "grant small", "--for 1m")

		for _, command := range []string{"grant user user:corp#%s --on server/wiki --for 8h", "block user:corp#%s --for 1h", "sign-out corp#%s --all"} {
			stdout, stderr, _ := c.Run(strings.Fields("auth " + fmt.Sprintf(command, "c@example.org"))...)
			if out := stdout + stderr; regexp.MustCompile(`did you mean:? mcpraft`).MatchString(out) {
				t.Errorf("a command lacks the terms of the request: %s", out)
			}
		}
	})
}
