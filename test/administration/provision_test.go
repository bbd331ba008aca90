package administration

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

const scimToken = "the-token-of-the-scim-client-with-enough-characters"

// A provisioned is what the identity provider has reported about one subject.
type provisioned struct {
	id       string // "" after a deletion, or after its login was reused
	inactive bool
	hasLeft  bool     // was deactivated at some time
	tokens   []string // API tokens for or by the user, only for the quiet user
}

func (s *sequence) scim(method, path, body string) (id string, ok bool) {
	status, text := s.send(scimToken, method, s.cluster.Nodes[0].MCP+"/scim/corp/v2"+path, body, "Content-Type", "application/scim+json")
	s.logf("SCIM %s %s %s: %d", method, path, body, status)
	var resource struct{ ID string }
	if ok = status < 300; ok && text != "" {
		s.decode(text, &resource)
	}
	return resource.ID, ok
}

// quiet is a user who presents no JWT after a reactivation.
var quiet = client{"u-quiet", "editor", []string{"platform"}}

// provision sends one SCIM event for a user. A restore does not undo it.
func (s *sequence) provision() {
	user := pick(s, []string{quiet.user, quiet.user, alice.user, dana.user, bob.user})
	p := s.provisioned[user]
	if p == nil {
		p = new(provisioned)
		if s.provisioned[user] = p; user == quiet.user {
			p.tokens = s.quietTokens()
		}
	}
	body := func(subject string, active bool) string {
		return fmt.Sprintf(`{"schemas":["urn:ietf:params:scim:schemas:core:2.0:User"],"userName":"%s-%d","externalId":%q,"active":%t}`, user, len(s.history), subject, active)
	}
	var ok bool
	active := s.random.IntN(3) == 0 || p.inactive && s.random.IntN(2) == 0
	switch event := s.random.IntN(5); {
	case p.id == "":
		p.id, ok = s.scim(http.MethodPost, "/Users", body(user, active))
	case event == 0:
		_, ok = s.scim(http.MethodDelete, "/Users/"+p.id, "")
		p.id, active = "", false
	case event == 1 && p.inactive: // a new employee gets the login
		_, ok = s.scim(http.MethodPut, "/Users/"+p.id, body(fmt.Sprint("u-successor-", len(s.history)), true))
		p.id, active = "", false
	case event == 2:
		_, ok = s.scim(http.MethodPut, "/Users/"+p.id, body(user, active))
	default:
		_, ok = s.scim(http.MethodPatch, "/Users/"+p.id, fmt.Sprintf(`{"schemas":["urn:ietf:params:scim:api:messages:2.0:PatchOp"],"Operations":[{"op":"replace","path":"active","value":%t}]}`, active))
	}
	if !ok {
		s.violate("a valid SCIM request failed", "%s", user)
	}
	if p.inactive && active {
		s.counts["reactivations"]++
	}
	p.inactive, p.hasLeft = !active, p.hasLeft || !active
	s.counts["SCIM events"]++
	s.settle()
}

// quietTokens returns working API tokens: for the quiet user, by that user, and by such a token.
func (s *sequence) quietTokens() (tokens []string) {
	create := func(by, name string, flags ...string) string {
		out, _ := s.cli(by, "", append([]string{"token", "create", name, "--admin"}, flags...)...)
		if out = strings.TrimSpace(out); out != "" && s.authenticates(out) {
			tokens = append(tokens, out)
		}
		return out
	}
	create(s.cluster.Token, "quiet-personal", "--for", "corp#"+quiet.user)
	if service := create(quiet.token("admin"), "quiet-service"); service != "" {
		create(service, "quiet-child")
	}
	return tokens
}

func (s *sequence) checkDeactivated() {
	for user, p := range s.provisioned {
		for i, token := range p.tokens {
			if p.hasLeft && s.random.IntN(8) == 0 {
				s.cli(s.cluster.Token, "", "token", "adopt", strings.Split(token, "_")[1])
			}
			if s.counts["checks of a leaver's tokens"]++; p.hasLeft && s.authenticates(token) {
				s.violate("a leaver's token has access before the user has authenticated again", "token %d", i)
			}
		}
		if !p.inactive {
			continue
		}
		s.counts["checks of deactivated users"]++
		if s.authenticates(client{user: user, name: "editor"}.token("mcp")) {
			s.violate("a deactivated user has access", "%s", user)
		}
		for _, t := range s.secrets {
			if t.creator == user && s.authenticates(t.text) {
				s.violate("a token of a deactivated user has access", "%s of %s", t.name, user)
			}
		}
	}
}

func (s *sequence) leavers() (users []string) {
	for user, p := range s.provisioned {
		if p.hasLeft {
			users = append(users, user)
		}
	}
	return users
}

// hasReturned reports whether a user who had left at the restored point is active again, and may be behind p.
// Only the product knows who has created a declared token.
func (s *sequence) hasReturned(p probe) bool {
	return slices.ContainsFunc(s.point.leavers, func(user string) bool {
		return !s.provisioned[user].inactive && (p.subject == "" || p.subject == issuer+"#"+user)
	})
}
