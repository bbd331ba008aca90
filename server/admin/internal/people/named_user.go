package people

import (
	"iter"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
)

// This file adds the named users, who have no identity provider, to the operations on users.

// A listedUser is an item of the list of users.
type listedUser struct {
	lookup.StoredUser
	cursor string
}

// namedUsersMatching returns the named users whose names contain each word of query.
func namedUsersMatching(view *fsm.View, query string) ([]fsm.NamedUser, error) {
	all, err := view.NamedUsers(0)
	return slices.DeleteFunc(all, func(u fsm.NamedUser) bool { return !u.Matches(query) }), err
}

// withNamedUsers reads the users in others, and merges named into them. The named users precede the users
// whom only the directory has.
func (h *Handlers) withNamedUsers(view *fsm.View, named []fsm.NamedUser, others iter.Seq2[fsm.UserMatch, error]) iter.Seq2[listedUser, error] {
	return func(yield func(listedUser, error) bool) {
		// yieldNamed yields the remaining named users up to a cursor, or all of them if it is empty.
		yieldNamed := func(upTo string) bool {
			for len(named) > 0 && (upTo == "" || named[0].Cursor() < upTo) {
				u, err := h.Names.ReadNamedUser(view, named[0])
				if !yield(listedUser{u, named[0].Cursor()}, err) {
					return false
				}
				named = named[1:]
			}
			return true
		}
		for found, err := range others {
			if err != nil {
				yield(listedUser{}, err)
				return
			}
			upTo := found.Cursor
			if isDirectoryCursor(upTo) {
				upTo = ""
			}
			if !yieldNamed(upTo) {
				return
			}
			u, err := h.Names.ReadUser(view, found.User)
			if !yield(listedUser{u, found.Cursor}, err) {
				return
			}
		}
		yieldNamed("")
	}
}

// readPerson is lookup.Names.ReadUser for any result of lookup.Names.Person.
func (h *Handlers) readPerson(view *fsm.View, id record.Principal) (lookup.StoredUser, error) {
	if id.Issuer != record.TokenIssuer {
		return h.Names.ReadUser(view, id)
	}
	tokens, err := view.TokensOf(0, id)
	if err != nil {
		return lookup.StoredUser{}, err
	}
	hasToken := slices.ContainsFunc(tokens, func(t record.Token) bool { return fsm.IsNamedToken(&t) })
	return h.Names.ReadNamedUser(view, fsm.NamedUser{Principal: id, HasToken: hasToken})
}
