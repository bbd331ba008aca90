package fsm

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// NamedUsersSince is the cluster version from which grants add to the tokens of named users.
const NamedUsersSince = 9

func grantsToNamedUser(p *Proposal) bool {
	switch c := p.Command.(type) {
	case *PutToken:
		return c.Token.Grants != record.GrantsUnchecked
	case *ChangeAccess:
		return slices.ContainsFunc(c.PutGrants, func(g record.Grant) bool {
			s, _ := record.ParseSubject(g.Subject) // validation reports the error
			return s.Issuer == record.TokenIssuer
		})
	}
	return false
}

// IsNamedToken reports whether t was created for a named user, who is a person without an identity provider.
// Below NamedUsersSince, a token for the user with its own name was stored like the token of a service.
func IsNamedToken(t *record.Token) bool {
	if t.Principal.Issuer != record.TokenIssuer || !PassesRestrictions(t.Principal) {
		return false
	}
	return !t.HasOwnName() || t.Grants != record.GrantsUnchecked
}

// ReceivesGrants reports whether the grants to the user of t add to its roles.
func ReceivesGrants(t *record.Token) bool {
	return IsNamedToken(t) && t.Grants != record.GrantsWithheld
}

// A NamedUser is a person without an identity provider. The user is derived from tokens, grants and
// revocations, so the tokens of every release have their users.
type NamedUser struct {
	Principal record.Principal
	HasToken  bool // otherwise only a grant or an offboarding names the user
}

// NamedUsers returns the named users, sorted by name without regard to case. It reads every API token.
func (v *View) NamedUsers(scope record.Scope) ([]NamedUser, error) {
	byName := make(map[string]NamedUser)
	var err error
	prefix := tableUser.textKey(scope, UserKey(record.Principal{Issuer: record.TokenIssuer}))
	each(viewRecords[record.User](v, prefix, prefixEnd(prefix)), &err, func(u record.User) {
		if u.Revoked != 0 {
			byName[u.Principal.Subject] = NamedUser{Principal: u.Principal}
		}
	})
	prefix = tableGrant.textKey(scope, record.UserOf(record.Principal{Issuer: record.TokenIssuer}).String())
	each(viewRecords[record.Grant](v, prefix, prefixEnd(prefix)), &err, func(g record.Grant) {
		s, _ := record.ParseSubject(g.Subject) // stored subjects are valid
		byName[s.Name] = NamedUser{Principal: s.Principal()}
	})
	each(v.Tokens(scope, ""), &err, func(t record.Token) {
		if IsNamedToken(&t) {
			byName[t.Principal.Subject] = NamedUser{Principal: t.Principal, HasToken: true}
		}
	})
	byCursor := func(a, b NamedUser) int { return strings.Compare(a.Cursor(), b.Cursor()) }
	return slices.SortedFunc(maps.Values(byName), byCursor), err
}

// Cursor returns the position of u among the results of SearchUsers.
func (u NamedUser) Cursor() string {
	return record.FoldASCII(u.Principal.Subject) + "\x00\x00\x00" + UserKey(u.Principal)
}

// Matches reports whether the name of u contains each word of query, in any case.
func (u NamedUser) Matches(query string) bool {
	name := record.Lower(u.Principal.Subject)
	for word := range strings.FieldsSeq(record.Lower(query)) {
		if !strings.Contains(name, word) {
			return false
		}
	}
	return true
}

// TokensOf returns the API tokens that act as user. It reads every API token.
func (v *View) TokensOf(scope record.Scope, user record.Principal) (list []record.Token, err error) {
	each(v.Tokens(scope, ""), &err, func(t record.Token) {
		if t.Principal == user {
			list = append(list, t)
		}
	})
	return list, err
}

// GrantsTo lists the grants of one subject.
func (v *View) GrantsTo(scope record.Scope, subject string) iter.Seq2[record.Grant, error] {
	prefix := grantKey(scope, GrantID{Subject: subject})
	return viewRecords[record.Grant](v, prefix, prefixEnd(prefix))
}
