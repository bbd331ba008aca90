package roles

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// assumption returns a remark if the condition that decided e reads annotations that the node does not know.
func (q *permissionQuery) assumption(e *access.Explanation) (text string) {
	if strings.Contains(q.policy.When(e.Role), "tool.") && q.Servers[q.act.On.Server] {
		_ = q.Read(func(view *fsm.View) error { // on error, the explanation has no remark
			if lookup.RunsInClients(view, q.act.On.Server) {
				text = " (this assumes a destructive tool: the server runs in its clients, and a real call uses the tool's annotations)"
			}
			return nil
		})
	}
	return text
}

// describe returns a human-readable sentence for an explanation.
func (q *permissionQuery) describe(who string, c *exchange.Caller, e *access.Explanation) string {
	if e.OfUser {
		ofUser := *e
		ofUser.OfUser = false
		return who + " is limited to the access of its user, and " + q.describe(record.UserOf(c.Principal).String(), c, &ofUser)
	}
	who = q.Short(who)
	what := q.permission() + " on " + q.act.On.String()
	if q.act.Via != "" {
		what += " through " + q.act.Via
	}
	has := who + " has"
	if e.By != nil && q.Short(e.By.Subject) != who {
		has += " through " + q.Short(e.By.Subject)
	}
	if e.By != nil && len(e.By.On) > 0 {
		has += " on " + operation.AbbreviateList(e.By.On)
	}
	role := fmt.Sprintf("the role %s, which %s", e.Role, has)
	switch e.Why {
	case access.Allowed:
		text := fmt.Sprintf("%s, allows %s", role, what)
		if e.Pattern != string(record.PatternAll) {
			text += ": it matches " + e.Pattern
		}
		return text
	case access.Blocked:
		return fmt.Sprintf("%s is blocked by %s%s", q.Short(e.Block.Subject), e.Block.By, reason(e.Block.Reason))
	case access.Expired:
		text := fmt.Sprintf("%s, would allow %s, but its grant expired", strings.Replace(role, who+" has", who+" had", 1), what)
		if e.By != nil {
			text += " at " + adminapi.TimeAt(e.By.Expires).String()
		}
		return text
	case access.NoScope:
		return fmt.Sprintf("%s, would allow %s, but applies only to tokens with the scopes %s: request such a token from the issuer", role, what, strings.Join(e.Scopes, ", "))
	case access.NotSo:
		text := fmt.Sprintf("%s, would allow %s, but its condition is false: %s", role, what, q.policy.When(e.Role))
		if e.Err != nil {
			text = fmt.Sprintf("%s, would allow %s, but its condition cannot be evaluated: %v", role, what, e.Err)
		}
		if q.mcp && len(q.act.Args) == 0 && strings.Contains(q.policy.When(e.Role), "args") {
			text += " (no tool arguments were given; use --args)"
		}
		return text
	case access.TakenAway:
		return fmt.Sprintf("%s, excludes %s with the pattern %s", role, what, e.Pattern)
	}
	if via := q.throughVirtual(c); via != "" {
		return fmt.Sprintf("%s can use %s only through the virtual server %s, at %s/servers/%s/mcp", who, q.act.On, via, q.prefix, via)
	} else if e.Why == access.Elsewhere {
		return fmt.Sprintf("%s, does not cover %s", role, q.act.On)
	}
	return fmt.Sprintf("no role of %s allows %s", who, what)
}

func reason(text string) string {
	if text == "" {
		return ""
	}
	return ": " + text
}

func (q *permissionQuery) permission() string {
	return cmp.Or(q.act.Operation, operation.PermissionOf[q.act.On.What])
}
