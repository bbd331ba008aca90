package lookup

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

// This file protects the literal meaning of text that can also be a user's name or address.

// eventSearchTimeout limits the search of the audit log for an ID that nothing else names.
const eventSearchTimeout = 2 * time.Second

// acceptsTokenUsers reports whether the operation can apply to the identity of an API token.
func (n *Resolver) acceptsTokenUsers() bool {
	noun, _, _ := strings.Cut(n.Call.Route.Op.Name, ".")
	return noun != "users" && noun != "signins"
}

// literalIDs returns the IDs whose subject is text.
func (n *Resolver) literalIDs(text string) (ids []record.Principal) {
	if n.acceptsTokenUsers() {
		ids = append(ids, record.Principal{Issuer: record.TokenIssuer, Subject: text})
	}
	for _, issuer := range slices.Sorted(maps.Values(n.Names.Issuers)) {
		ids = append(ids, record.Principal{Issuer: issuer, Subject: text})
	}
	return ids
}

// idsInUse returns the IDs that have an API token, a rule or an audit event.
func (n *Resolver) idsInUse(view *fsm.View, ids []record.Principal) ([]record.Principal, error) {
	used, err := view.TokenUsers(0)
	if err != nil {
		return nil, err
	}
	rules, err := view.RuleSubjects(0)
	if err != nil {
		return nil, err
	}
	for _, s := range rules {
		used[s.Principal()] = used[s.Principal()] || s.Kind == record.SubjectUser
	}
	if !slices.ContainsFunc(ids, func(id record.Principal) bool { return used[id] }) && n.Call.AllowedAny(record.Pattern{What: record.PatternCluster}, adminapi.OpAudit) {
		ctx, cancel := context.WithTimeout(n.Ctx, eventSearchTimeout)
		defer cancel()
		if found, err := n.Names.Audit.Find(ctx, view, &audit.Query{Filter: audit.Filter{Users: SubjectsOf(ids)}, Limit: 1}); err == nil && len(found.Rows) > 0 {
			s, _ := record.ParseSubject(found.Rows[0].Row.User)
			used[s.Principal()] = true
		}
	}
	return slices.DeleteFunc(ids, func(id record.Principal) bool { return !used[id] }), nil
}

// CheckOneMeaning returns an error if an address is the subject of the ID literal, which is in use, and
// also names a user of an identity provider: one of owners, or the subject of a rule.
func (n *Resolver) CheckOneMeaning(literal record.Principal, owners []record.Principal) error {
	return n.Read(func(view *fsm.View) error {
		others := SubjectsOf(owners)
		rules, err := view.RuleSubjects(0)
		for _, s := range rules {
			if (s.Kind == record.SubjectUser || s.Kind == record.SubjectEmail) && s.Issuer != record.TokenIssuer && record.FoldASCII(s.Name) == record.FoldASCII(literal.Subject) {
				others = append(others, s.Subject.String())
			}
		}
		if err != nil || len(others) == 0 {
			return err
		}
		used, err := n.idsInUse(view, []record.Principal{literal})
		if err != nil || len(used) == 0 {
			return err
		}
		other := strings.TrimPrefix(n.Short(others[0]), string(record.SubjectUser)+":")
		return fault.InvalidValue("user", "%.100q: it can mean %s or %s, and both are in use", literal.Subject, literal, other).
			WithHint("replace it with %s for the identity of API tokens (in the API, also set literal_user), or with %s for the provider's user", shell.Quote(literal.String()), shell.Quote(other))
	})
}
