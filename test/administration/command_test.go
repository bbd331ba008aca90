package administration

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// commands lists single changes. USER stands for a random user.
var commands = []string{
	"auth grant user USER",
	"auth grant reader USER --on server/billing --for 24h",
	"auth grant reader USER --on server/wiki --for 48h",
	"auth revoke reader USER --on server/billing",
	"auth grant user email:USER@example.org",
	"auth revoke reader group:corp#sales --force",
	"auth block USER",
	"auth block USER --reason audit --for 24h --force",
	"auth block email:USER@example.org",
	"auth sign-out --all USER",
	"auth mode enforce --force",
	"users release email:USER@example.org --yes",
	"token revoke ci",
	"tools hide wiki__edit",
	"tools override wiki__* --set amount=900 --yes --force",
	"tools override wiki__read --set amount=5 --force",
	"tools override wiki__* --read-only --force",
	"tools override wiki__* --remove --force",
	"tools reject wiki edit",
	"upstreams disable billing",
	"upstreams enable billing",
	"limits put stop --limit 0 --window 1h --on server/billing --for user:USER",
	"guardrails put stop --on wiki__read --action block",
	"guardrails put stop --on server/billing --who user:USER --action block",
	"guardrails rm stop",
	"listings put wiki --visible-to issuer:corp --force",
	"listings put wiki --visible-to group:corp#sales,user:USER --force",
}

func (s *sequence) randomUser() string { return pick(s, []client{alice, alice, dana, bob}).user }

// command runs one command as an administrator.
func (s *sequence) command() {
	token, creator := s.admin()
	switch user := s.randomUser(); s.random.IntN(8) {
	case 0, 1:
		s.createToken(token, creator)
	case 2:
		if _, code := s.cli(token, "", "auth", "unblock", "corp#"+user, "--force"); code == 0 {
			delete(s.offboarded, user)
			s.counts["unblocks"]++
		}
	default:
		if _, code := s.cli(token, "", strings.Fields(strings.ReplaceAll(pick(s, commands), "USER", "corp#"+user))...); code == 0 {
			s.counts["commands"]++
		}
	}
	s.settle()
}

func (s *sequence) createToken(token, creator string) {
	name := fmt.Sprint("deploy-", len(s.secrets))
	if out, code := s.cli(token, "", "token", "create", name, pick(s, []string{"--admin", "--role=user@server/wiki"})); code == 0 {
		s.secrets = append(s.secrets, secret{name, strings.TrimSpace(out), creator})
	}
}

// applyRules applies an earlier output of auth export.
func (s *sequence) applyRules() {
	if _, code := s.cli(s.cluster.Token, s.rules, "auth", "apply", "-", "--force"); code == 0 {
		s.counts["auth applies"]++
	}
	if s.random.IntN(2) == 0 {
		s.rules = s.must(s.cluster.Token, "auth", "export")
	}
	s.settle()
}

// expire adds a rule that expires, and waits until it has.
func (s *sequence) expire() {
	rule := pick(s, []string{"auth block", "auth block", "auth grant user"})
	s.cli(s.cluster.Token, "", append(strings.Fields(rule), "corp#"+s.randomUser(), "--for", "1s", "--force")...)
	time.Sleep(time.Second)
	s.settle()
	s.counts["expirations"]++
}

func (s *sequence) offboard() {
	user := s.randomUser()
	if user == alice.user && s.random.IntN(2) == 0 {
		s.createToken(alice.token("admin"), user)
	}
	working := slices.DeleteFunc(slices.Clone(s.secrets), func(t secret) bool { return t.creator != user && !s.authenticates(t.text) })
	var result adminapi.Offboarded
	s.decode(s.must(s.cluster.Token, append([]string{"users", "offboard", "corp#" + user, "--yes", "--force", "-o", "json"}, pick(s, [][]string{nil, {"--reason", "left"}})...)...), &result)
	// Only the product knows which apply first stored a declared secret.
	created := slices.DeleteFunc(working, func(t secret) bool { return t.creator != user && !slices.Contains(result.Stopped, t.name) })
	s.offboarded[user] = append(s.offboarded[user], created...)
	s.counts["offboardings"]++
	s.settle()
}

func (s *sequence) checkOffboarded() {
	for user, created := range s.offboarded {
		s.counts["checks of offboarded users"]++
		if s.authenticates(client{user: user, name: "editor"}.token("mcp")) {
			s.violate("an offboarded user has access", "%s", user)
		}
		for _, t := range created {
			if s.authenticates(t.text) {
				s.violate("a token of an offboarded user has access", "%s of %s", t.name, user)
			}
		}
	}
}
