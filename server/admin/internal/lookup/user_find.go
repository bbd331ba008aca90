package lookup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// This file finds users by name or email address. Its results depend on what is stored only if the
// caller has record.MayReadUsers.

const (
	maxRulesListed = 1000
)

var ErrNoUser = fault.New(fault.Invalid, "invalid request: user is missing").
	AtField("user").
	WithReason(fault.ReasonMissing).
	WithHint("to see the users, run: mcpraft users ls")

func ErrUnknownUser(text string) *fault.Error {
	return fault.New(fault.NotFound, "user %.100q not found", text).WithHint("to search the users, run: mcpraft users ls %s", shell.Quote(text[strings.Index(text, "#")+1:]))
}

// IsUserName reports whether text is an address or a name, as opposed to an ID or another subject.
func IsUserName(text string) bool {
	return strings.HasPrefix(text, string(record.SubjectEmail)+":") || text != "" && !strings.ContainsAny(text, ":#") && !strings.HasPrefix(text, TokenPrefix)
}

// AddressesNamed returns the addresses that text can mean, or nil if it is not an address.
func (n *Resolver) AddressesNamed(text string) (list []record.Subject, err error) {
	if strings.HasPrefix(text, string(record.SubjectEmail)+":") {
		subject, err := n.Subject("user", text)
		s, _ := record.ParseSubject(subject)
		return []record.Subject{s}, err
	}
	for _, id := range slices.Sorted(maps.Values(n.Names.Issuers)) {
		if IsBareAddress(text) {
			list = append(list, record.Subject{Kind: record.SubjectEmail, Issuer: id, Name: record.FoldASCII(text)})
		}
	}
	return list, nil
}

// FindUsers returns the known users with the subject text, or else the owners of that address. If there
// are none and byName is set, it returns the users with that name, username or word in their name.
func (n *Resolver) FindUsers(text string, byName bool) (found []record.Principal, err error) {
	addresses, err := n.AddressesNamed(text)
	if err = cmp.Or(err, n.Call.CheckReadsUsers()); err != nil {
		return nil, err
	}
	n.Names.FlushUsers(n.Ctx, n.Call)
	err = n.Read(func(view *fsm.View) error {
		for _, id := range slices.Sorted(maps.Values(n.Names.Issuers)) {
			if u, err := view.UserOrNew(0, record.Principal{Issuer: id, Subject: text}); err != nil {
				return err
			} else if u.Known() || IsInDirectory(view, u.Principal) {
				found = append(found, u.Principal)
			}
		}
		for _, s := range addresses {
			if owner, err := view.AddressOwner(0, s.Address()); err != nil {
				return err
			} else if owner.Subject != "" && !slices.Contains(found, owner) {
				found = append(found, owner)
			}
		}
		if byName && len(found) > 0 && found[0].Subject != text && IsBareAddress(text) && n.acceptsTokenUsers() {
			return n.CheckOneMeaning(record.Principal{Issuer: record.TokenIssuer, Subject: text}, found)
		} else if len(found) > 0 || !byName {
			return nil
		}
		if found, err = UsersCalled(view, text); len(found) == 0 && err == nil {
			found, err = n.Names.provisionedUsersCalled(view, text)
		}
		if len(found) > 0 && err == nil {
			ids, err := n.idsInUse(view, n.literalIDs(text))
			if len(ids) > 0 { // users choose their own names
				found = ids
			}
			return err
		}
		return err
	})
	return found, err
}

// FindUser returns the only user with a name or address. A change accepts only a verified address,
// because users choose their own names.
func (n *Resolver) FindUser(text string) (none record.Principal, err error) {
	changes := n.Call.Route.Op.Write
	found, err := n.FindUsers(text, !changes)
	if err == nil && changes && n.Call.Route.Op.Name != adminapi.OpReleaseAddress.String() {
		found, err = n.withPresenters(text, found)
	}
	switch {
	case err != nil:
		return none, err
	case len(found) > 1:
		return none, n.errAmbiguous(text, found)
	case len(found) == 1:
		return found[0], nil
	case !changes:
		return none, ErrUnknownUser(text)
	}
	e := ErrUnknownUser(text)
	e.Message = fmt.Sprintf("no known user has the ID or the verified address %.100q", text)
	return none, e
}

// withPresenters adds the users who currently present the address text to found.
func (n *Resolver) withPresenters(text string, found []record.Principal) ([]record.Principal, error) {
	addresses, _ := n.AddressesNamed(text) // FindUsers has checked it
	err := n.Read(func(view *fsm.View) error {
		for _, s := range addresses {
			holders, err := view.AddressHolders(0, s.Address())
			if err != nil {
				return err
			}
			for _, p := range holders {
				if u, err := view.UserOrNew(0, p); err != nil {
					return err
				} else if u.Identity.VerifiedEmail() == s.Name && !slices.Contains(found, p) {
					found = append(found, p)
				}
			}
		}
		return nil
	})
	return found, err
}

// HidesAddress reports whether subject is an email address that the caller must not connect with a user.
func HidesAddress(c *operation.Call, subject string) bool {
	return strings.HasPrefix(subject, string(record.SubjectEmail)+":") && c.CheckReadsUsers() != nil
}

func (n *Resolver) errAmbiguous(text string, found []record.Principal) error {
	var ids []string
	for _, p := range found[:min(len(found), operation.MaxNamed)] {
		ids = append(ids, n.ShortID(p))
	}
	return fault.InvalidValue("user", "%.100q: it matches several users, such as %s", text, strings.Join(ids, ", ")).
		WithHint("use one ID; to see them all, run: mcpraft users ls %s", shell.Quote(text))
}

// FindsUser reports whether FindUser must resolve text. Other text keeps its literal meaning.
func (n *Resolver) FindsUser(text string) bool {
	return IsUserName(text) && len(n.Names.Issuers) > 0 && (strings.Contains(text, "@") || n.Call.CheckReadsUsers() == nil)
}

// AuditUsersCalled returns the users for an audit filter that is a name or an address. literal holds the
// users that it means as a subject or a token's name, which take precedence if they are known.
func (n *Resolver) AuditUsersCalled(text string, literal []string) ([]string, error) {
	if n.Call.CheckReadsUsers() != nil || n.Read(func(view *fsm.View) error { _, err := view.Token(0, text); return err }) == nil {
		return literal, nil
	}
	found, err := n.FindUsers(text, true)
	if len(found) > maxUserMatches {
		return nil, n.errAmbiguous(text, found)
	}
	all := append(literal, SubjectsOf(found)...)
	slices.Sort(all)
	return slices.Compact(all), err
}

// VisibleOwnerOf is like OwnerOf, for a result that the caller sees.
func (n *Resolver) VisibleOwnerOf(subject string) string {
	if n.Call.CheckReadsUsers() != nil {
		return subject
	}
	return n.OwnerOf(subject)
}

// Simulate completes the caller for a subject with what the cluster has stored, as authentication
// would. Groups that the request names replace the stored groups.
func (n *Resolver) Simulate(s record.Subject, c *exchange.Caller) error {
	c.OpenIssuer = slices.Contains(n.Names.OpenIssuers, s.Issuer)
	defer func() { // also for the groups that the request names
		c.Inherited = append(c.Inherited, auth.WithGroups(*c, nil)...)
		*c = c.Identified()
	}()
	if s.Kind != record.SubjectUser && s.Kind != record.SubjectEmail {
		return nil
	}
	n.Names.FlushUsers(n.Ctx, n.Call)
	if s, _ = record.ParseSubject(n.VisibleOwnerOf(s.String())); s.Kind == record.SubjectEmail { // the first user to present it
		c.Email, c.Addresses = s.Name, []record.Hash{s.Address()}
		return nil
	}
	return n.Read(func(view *fsm.View) error {
		u, err := n.Names.ReadUser(view, s.Principal())
		named := c.Groups
		if c.Principal = u.Principal; len(c.Groups) == 0 {
			c.ClaimedGroups = u.Caller.ClaimedGroups
		}
		if err = cmp.Or(err, n.Names.Binder.BindUser(view, &u.User, c)); c.DirectoryGroups && len(named) > 0 {
			c.Groups = named
		}
		return err
	})
}

// RulesNaming returns the rules with a subject that matches, if the caller is allowed to read them.
func RulesNaming(c *operation.Call, view *fsm.View, matches func(record.Subject) bool) (rules []string, err error) {
	rules = []string{}
	if !c.CanSeeRule(record.Pattern{What: record.PatternAll}) {
		return rules, nil
	}
	subjects, err := view.RuleSubjects(0)
	for _, s := range subjects {
		if matches(s.Subject) && len(rules) < maxRulesListed {
			rules = append(rules, s.Rule.String())
		}
	}
	return slices.Compact(rules), err
}

// OwnsAddress reports whether s is an address that u owns.
func OwnsAddress(u *record.User, s record.Subject) bool {
	return s.Kind == record.SubjectEmail && slices.Contains(u.Addresses, s.Address())
}
