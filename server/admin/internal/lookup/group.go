package lookup

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// checkGroup rejects a group that looks like a pattern and can match nobody. It accepts the name of a real group,
// and a name in a stored rule, so that the rule can be removed.
func (n *Resolver) checkGroup(field string, s record.Subject) error {
	path, withSubgroups := strings.CutSuffix(s.Name, exchange.Subgroups)
	isPath := exchange.IsPath(path)
	if !strings.Contains(path, "*") && !strings.HasSuffix(path, "...") && !strings.Contains(path, "/.../") && (isPath && !strings.HasSuffix(path, "/") || !isPath && !withSubgroups) {
		return nil
	}
	n.Names.FlushUsers(n.Ctx, n.Call)
	return n.Read(func(view *fsm.View) error {
		rules, err := view.RuleSubjects(0)
		listed, unread := view.DirectoryGroupByName(0, s.Issuer, s.Name)
		if err = cmp.Or(err, unread); err != nil || listed.DisplayName == s.Name || slices.ContainsFunc(rules, func(r fsm.RuleSubject) bool { return r.Subject == s }) {
			return err
		}
		for m, err := range view.SearchUsers(0, "", "") {
			seen, unread := view.Presence(0, m.User)
			if err = cmp.Or(err, unread); err != nil || m.User.Issuer == s.Issuer && exchange.InGroup(seen.Groups, s.Name) {
				return err
			}
		}
		example := s
		if example.Name = strings.TrimRight(path, "/*."); !exchange.IsPath(example.Name) || strings.ContainsAny(example.Name, "*.") {
			example.Name = "/PATH"
		}
		invalid := fault.New(fault.Invalid, "invalid group %.80q: no user has that group, and a group's name is not a pattern", s.Name).
			WithHint("name each group; for a group's path with its subgroups, write %s", shell.Quote(n.Short(example.String()+exchange.Subgroups)))
		return fault.At(field, invalid)
	})
}
