package roles

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// next returns commands, the narrowest first, any one of which would give who the permission and no more.
func (q *permissionQuery) next(who string, c *exchange.Caller, e *access.Explanation) (list []string) {
	if e.Why == access.Blocked && (e.Block.Subject == who || slices.Contains(q.Spellings(q.OwnerOf(e.Block.Subject)), who)) {
		return []string{"mcpraft auth unblock " + shell.Quote(q.Short(e.Block.Subject))} // another block also applies to others
	}
	on := q.act.On.String()
	token, isToken := strings.CutPrefix(who, "token/")
	if strings.Contains(on, ",") && (isToken || q.act.On.What != record.PatternResource) || q.act.On.One() && strings.Contains(q.act.On.Name, "*") {
		return nil // the command would read a list or a wildcard
	}
	for _, s := range q.policy.Suggest(c, who, q.act, e, func(role string) bool { return q.policy.Settings.Disclose || q.Call.CanSeeRole(role) }) {
		words := []string{"mcpraft", "auth", "grant", s.Role, q.Short(who), "--on", on}
		for _, scope := range s.Scopes {
			words = append(words, "--scope", scope)
		}
		if s.For != 0 {
			words = append(words, "--for", notation.Duration(s.For).String())
		}
		if isToken {
			if words = []string{"mcpraft", "token", "roles", token, "--add", s.Role + "@" + on}; len(c.Roles) == 0 {
				words = append(words, "--add", record.TokenRoles(nil, c.Admin)[0].Role) // the first role replaces this default
			}
		}
		command := shell.Join(words...)
		if s.NewOn != "" {
			command = shell.Join("mcpraft", "auth", "roles", "put", s.Role, "--permissions", q.permission(), "--on", s.NewOn) + " && " + command
		}
		list = append(list, command)
	}
	return list
}

// nextForUser is like next, for a token whose user lacks the permission. The token can lack it too.
func (q *permissionQuery) nextForUser(who string, token exchange.Caller, e *access.Explanation) []string {
	list := q.next(record.UserOf(token.Principal).String(), token.TokenUser(), e)
	token.Limited = false
	own := q.policy.ExplainHeld(&token, q.act)
	if own.OK {
		return list
	}
	more := q.next(who, &token, &own)
	if len(more) == 0 {
		return nil
	}
	for i := range list {
		list[i] += " && " + more[0]
	}
	return list
}
