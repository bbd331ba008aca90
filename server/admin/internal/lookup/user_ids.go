package lookup

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// This file finds the other IDs of one person.

// otherIssuerIDs returns the other IDs, former or current, of the issuer that has or had the given ID.
// It omits the IDs that another configured issuer now has.
func (ns *Names) otherIssuerIDs(view *fsm.View, id string) ([]string, error) {
	name := ns.IssuerName(id)
	ids, err := view.FormerIssuerIDs(0, name, id)
	return slices.DeleteFunc(ids, func(other string) bool { return name != "" && ns.IssuerName(other) != "" }), err
}

// OtherIDs returns the other IDs that a block of a user stops: the ID under otherIssuerIDs, and the known
// spellings of an ID that is an email address.
func (ns *Names) OtherIDs(view *fsm.View, p record.Principal) (others []record.Principal, err error) {
	issuers, err := ns.otherIssuerIDs(view, p.Issuer)
	for _, issuer := range append(issuers, p.Issuer) {
		id := record.Principal{Issuer: issuer, Subject: p.Subject}
		spellings, err := view.UserSpellings(0, id)
		if err != nil {
			return nil, err
		}
		for _, other := range append(spellings, id) {
			if other != p && !slices.Contains(others, other) {
				others = append(others, other)
			}
		}
	}
	return others, err
}

// OtherSubjects returns the OtherIDs of a user, or an address under otherIssuerIDs.
func (ns *Names) OtherSubjects(view *fsm.View, s record.Subject) (others []string, err error) {
	if s.Kind == record.SubjectUser {
		ids, err := ns.OtherIDs(view, s.Principal())
		return SubjectsOf(ids), err
	} else if s.Kind != record.SubjectEmail {
		return nil, nil
	}
	ids, err := ns.otherIssuerIDs(view, s.Issuer)
	for _, s.Issuer = range ids {
		others = append(others, s.String())
	}
	return others, err
}

// Spellings returns a subject. If it is a user whose ID is an email address, the known spellings follow.
func (n *Resolver) Spellings(subject string) []string {
	subjects := []string{subject}
	if s, _ := record.ParseSubject(subject); s.Kind == record.SubjectUser && record.IsEmail(s.Name) {
		_ = n.Read(func(view *fsm.View) error { // unreadable users count as none
			known, err := view.UserSpellings(0, s.Principal())
			for _, other := range SubjectsOf(known) {
				if !slices.Contains(subjects, other) {
					subjects = append(subjects, other)
				}
			}
			return err
		})
	}
	return subjects
}

// BlockedBy returns the spellings of a subject, followed by the users whom a block of it stops because they hold its address.
func (n *Resolver) BlockedBy(subject string) []string {
	subjects := n.Spellings(subject)
	if s, _ := record.ParseSubject(subject); s.Kind == record.SubjectEmail {
		_ = n.Read(func(view *fsm.View) error { // unreadable holders count as none
			holders, err := view.AddressHolders(0, s.Address())
			subjects = append(subjects, SubjectsOf(holders)...)
			return err
		})
	}
	return subjects
}

// WithGrantedSpellings adds to ids the other spellings of p that a grant or an API token names.
func WithGrantedSpellings(view *fsm.View, p record.Principal, ids []record.Principal) ([]record.Principal, error) {
	add := func(id record.Principal) {
		if id != p && fsm.FoldedID(id) == fsm.FoldedID(p) && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	for g, err := range view.Grants(0) {
		if err != nil {
			return nil, err
		}
		if s, _ := record.ParseSubject(g.Subject); s.Kind == record.SubjectUser {
			add(s.Principal())
		}
	}
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return nil, err
		}
		add(t.Principal)
	}
	return ids, nil
}

// WithoutOtherAccounts omits the spellings of p that belong to another account at the provider.
func WithoutOtherAccounts(view *fsm.View, p record.Principal, ids []record.Principal) (same []record.Principal, err error) {
	u, err := view.UserOrNew(0, p)
	for _, id := range ids {
		other, err := view.UserOrNew(0, id)
		if err != nil {
			return nil, err
		}
		if id.Issuer != p.Issuer || !slices.ContainsFunc(other.Accounts, u.IsOtherAccount) {
			same = append(same, id)
		}
	}
	return same, err
}
