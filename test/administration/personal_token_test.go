package administration

import (
	"fmt"
	"strings"
	"time"
)

// personalRequests are requests to the admin API that change nothing else in the model.
var personalRequests = []string{"token ls", "upstreams show billing", "upstreams show crm-shop", "audit ls --limit 1"}

// personalToken gives a new user random groups and API tokens, and then other groups. Each time, it compares the
// tokens with the user's newest JWT, under whatever rules the sequence has reached.
func (s *sequence) personalToken() {
	s.visitors++
	user, name := client{user: fmt.Sprint("u-new-", s.visitors), name: "unnamed"}, fmt.Sprint("personal-", s.visitors)
	flags := pick(s, []string{"", "--admin", "--admin", "--role=viewer", "--role=team", "--role=user@server/wiki"})
	args := strings.Fields("token create " + name + " --for corp#" + user.user + " " + flags)
	token, code := s.cli(s.cluster.Token, "", args...)
	if code != 0 {
		return
	}
	if s.random.IntN(2) == 0 {
		token = s.must(s.cluster.Token, "token", "rotate", name)
	}
	token = strings.TrimSpace(token)
	for range 2 {
		user.groups = pick(s, [][]string{{"platform"}, {"crm"}, {"sales"}, {"hr"}, {}})
		s.logf("%s is in %v", user.user, user.groups)
		s.authenticates(user.token("mcp"))
		time.Sleep(12 * time.Second) // API tokens follow their user's groups
		for _, to := range targets {
			runs := func(token string) bool {
				return to.name != "" && strings.Contains(s.call(token, to.via, to.name, `{"amount":900}`), done)
			}
			if runs(token) && !runs(user.token("mcp")) {
				s.violate("a person's token makes a call that the person cannot", "%s", to.name)
			}
		}
		for _, request := range personalRequests {
			_, byToken := s.cli(token, "", strings.Fields(request)...)
			_, byUser := s.cli(user.token("admin"), "", strings.Fields(request)...)
			if s.counts["checks of a person's token"]++; byToken == 0 && byUser != 0 || flags == "--admin" && byToken != byUser {
				s.violate("a person's token and the person have different permissions", "%s: exit %d and %d", request, byToken, byUser)
			}
		}
	}
	s.cli(s.cluster.Token, "", "token", "revoke", name)
}
