package administration

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// An identityRule is a command that makes a call depend on who calls, and the command that undoes it. WHO
// stands for one of its subjects, and USER for the subject of a new user in the group temps.
type identityRule struct {
	put, remove string
	subjects    []string
	grants      bool // the user has no other grant
}

var (
	ownSubjects   = []string{"group:corp#temps", "email:corp#USER@example.org", "user:corp#USER"}
	otherSubjects = []string{"group:corp#permanent", "email:corp#other-USER@example.org"}
)

var identityRules = []identityRule{
	{put: "auth block WHO", remove: "auth unblock WHO", subjects: ownSubjects[1:]},
	{put: "limits put who --limit 0 --window 1h --on server/crm-shop --for WHO", remove: "limits rm who", subjects: ownSubjects},
	{put: "guardrails put who --on server/crm-shop --action block --who WHO", remove: "guardrails rm who", subjects: ownSubjects},
	{put: "guardrails put who --on server/crm-shop --action approve --who WHO", remove: "guardrails rm who", subjects: ownSubjects},
	{put: "guardrails put who --on server/crm-shop --action block --when WHO", remove: "guardrails rm who", subjects: []string{
		"caller.groups.exists(g,g=='temps')", "!caller.groups.exists(g,g=='permanent')", "caller.user=='USER'", "caller.client!='billing'", "!caller.user.startsWith('visitor')",
	}},
	{put: "auth grant user WHO", remove: "auth revoke user WHO --force", subjects: otherSubjects, grants: true},
	{put: "auth grant no-temps WHO", remove: "auth revoke no-temps WHO --force", subjects: ownSubjects[2:], grants: true},
	{put: "listings put wiki --visible-to WHO --force", subjects: otherSubjects, grants: true},
}

// unknownFacts lists the ways in which a provider leaves a fact open.
var unknownFacts = []jwt.MapClaims{
	{"email_verified": nil},
	{"email_verified": false},
	{"groups": nil, "_claim_names": map[string]string{"groups": "src1"}},
	{"groups": nil, "hasgroups": true},
	{"groups": []any{7}},
	{"groups": nil, "hasgroups": true, "email_verified": nil},
}

// identity adds a rule for a new user. It compares the user's calls with those under unknown facts, and with
// those of the user's API tokens.
func (s *sequence) identity() {
	s.visitors++
	user, rule, root := client{fmt.Sprint("u-new-", s.visitors), "editor", []string{"temps"}}, pick(s, identityRules), s.cluster.Token
	who := pick(s, rule.subjects)
	run := func(command string) bool {
		_, code := s.cli(root, "", strings.Fields(strings.ReplaceAll(strings.ReplaceAll(command, "WHO", who), "USER", user.user))...)
		return code == 0
	}
	tool := s.workingTeamTool()
	allowed := func(token string) bool {
		if strings.HasPrefix(rule.put, "listings") {
			return s.seesListing(token, "wiki")
		}
		return strings.Contains(s.call(token, "", tool, "{}"), done)
	}
	var tokens []string
	if rule.grants {
		run("auth roles put no-temps --on server/crm-shop --permissions tools.call --when !caller.groups.exists(g,g=='temps')")
	} else {
		run("auth roles put minter --on server/crm-shop,token/visitor-* --permissions tools.call,tokens.*")
		run("auth grant minter corp#USER")
		tokens = s.tokensOf(user, pick(s, []jwt.MapClaims{nil, pick(s, unknownFacts)}))
		for _, token := range tokens {
			if allowed(token) {
				s.counts["working tokens of delegates"]++
			}
		}
	}
	if !run(rule.put) {
		s.counts["rejected identity rules: "+rule.put]++
		return
	}
	s.settle()
	var reached []string
	for i, token := range tokens {
		if allowed(token) {
			reached = append(reached, fmt.Sprint("token ", i))
		}
	}
	unknown := len(reached)
	for _, changes := range unknownFacts { // first, because the node retains a verification
		if allowed(user.tokenWith("mcp", changes)) {
			reached = append(reached, fmt.Sprint(changes))
		}
	}
	if !allowed(user.token("mcp")) {
		s.counts["denied calls with known facts"]++
		if unknown > 0 {
			s.violate("a token sheds a restriction of its creator or user", "%v", reached)
		} else if len(reached) > 0 {
			s.violate("an unknown fact allows a denied call", "%v", reached)
		}
		if strings.Contains(rule.put, "no-temps") {
			time.Sleep(6 * time.Second) // the node stores the groups
			if allowed(user.tokenWith("mcp", jwt.MapClaims{"groups": nil})) {
				s.violate("an absent claim passes a role's condition", "%s", user.user)
			}
		}
		if !rule.grants {
			s.checkProvisionedVisitor(user, strings.Contains(who, "temps"), tokens, allowed)
		}
	}
	if rule.remove != "" {
		run(rule.remove)
	}
	s.settle()
}

// checkProvisionedVisitor provisions a restricted user without groups, and checks that all of the user's
// credentials stay restricted. If the rule names the group temps, it also checks a member whom only the
// directory lists.
func (s *sequence) checkProvisionedVisitor(user client, namesGroup bool, tokens []string, allowed func(string) bool) {
	provision := func(name string) string {
		id, _ := s.scim(http.MethodPost, "/Users", fmt.Sprintf(`{"userName":%q,"externalId":%[1]q}`, name))
		return id
	}
	provision(user.user)
	if namesGroup {
		member := client{user.user + "-member", user.name, []string{"other"}}
		if s.temps == "" {
			s.temps, _ = s.scim(http.MethodPost, "/Groups", `{"displayName":"temps"}`)
		}
		s.scim(http.MethodPatch, "/Groups/"+s.temps, fmt.Sprintf(`{"Operations":[{"op":"add","path":"members","value":[{"value":%q}]}]}`, provision(member.user)))
		tokens = append(tokens, member.token("mcp"))
	}
	time.Sleep(12 * time.Second) // API tokens follow their user's groups
	tokens = append(tokens, user.token("mcp"), user.tokenWith("mcp", jwt.MapClaims{"groups": nil, "hasgroups": true}), user.tokenWith("mcp", jwt.MapClaims{"groups": nil}))
	s.counts["checks of provisioned users with a restriction"]++
	for i, token := range tokens {
		if allowed(token) {
			s.violate("provisioning lifts a restriction", "credential %d of %d", i+1, len(tokens))
		}
	}
}

// workingTeamTool returns a tool of the delegate's API that needs no arguments, if there is one.
func (s *sequence) workingTeamTool() string {
	for _, name := range []string{"getOrder", "deleteOrder", "refund"} {
		if strings.Contains(s.call(s.cluster.Token, "", "crm-shop__"+name, "{}"), done) {
			return "crm-shop__" + name
		}
	}
	return "crm-shop__none"
}

// tokensOf returns the API tokens that a delegate obtains in each possible way, and a token that an
// administrator creates for the delegate.
func (s *sequence) tokensOf(user client, changes jwt.MapClaims) (tokens []string) {
	add := func(by, verb, name string, flags ...string) string {
		out, code := s.cli(by, "", append([]string{"token", verb, fmt.Sprint("visitor-", s.visitors, name)}, flags...)...)
		if out = strings.TrimSpace(out); code == 0 && by != s.cluster.Token {
			tokens = append(tokens, out)
		}
		return out
	}
	own := user.tokenWith("admin", changes)
	first := add(own, "create", "-own", "--role=minter")
	add(first, "create", "-child", "--role=minter", "--client=billing")
	add(own, "create", "-personal", "--role=minter", "--for", "corp#"+user.user)
	add(s.cluster.Token, "create", "-rotated", "--role=minter", "--client=billing")
	add(own, "rotate", "-rotated")
	s.cli(own, "", "token", "adopt", fmt.Sprint("visitor-", s.visitors, "-own"))
	return append(tokens, add(s.cluster.Token, "create", "-issued", "--role=minter", "--for", "corp#"+user.user))
}
