package people

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// This file adds the SCIM directory to the operations on users and rules.

// directoryCursor starts the cursor of a provisioned user who was never seen. No other cursor starts with it.
const directoryCursor = "\x00"

func isDirectoryCursor(cursor string) bool { return strings.HasPrefix(cursor, directoryCursor) }

// searchUsers lists the users who were seen, and then the other provisioned users in the order of their SCIM
// IDs. It sets only the User and the Cursor of those.
func searchUsers(ctx context.Context, view *fsm.View, query, behind string) iter.Seq2[fsm.UserMatch, error] {
	return func(yield func(fsm.UserMatch, error) bool) {
		rest, inDirectory := strings.CutPrefix(behind, directoryCursor)
		if !inDirectory {
			rest = ""
			for m, err := range view.SearchUsers(0, query, behind) {
				if !yield(m, err) {
					return
				}
			}
		}
		words := strings.Fields(strings.ToLower(query))
		for u, err := range view.DirectoryUsersAfter(0, rest) {
			text := strings.ToLower(u.Names.Display() + " " + u.Names.UserName + " " + u.Subject)
			if err = cmp.Or(err, ctx.Err()); err == nil && (u.Subject == "" || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })) {
				continue
			}
			stored, unread := view.UserOrNew(0, u.Principal())
			listed := stored.FirstSeen != 0 && hasWords(&stored, words)
			if err = cmp.Or(err, unread); (err != nil || !listed) && !yield(fsm.UserMatch{User: u.Principal(), Cursor: directoryCursor + u.Issuer + "\x00" + u.ID.String()}, err) {
				return
			}
		}
	}
}

// hasWords reports whether fsm.View.SearchUsers finds u.
func hasWords(u *record.User, words []string) bool {
	text := strings.ToLower(strings.Join([]string{u.Identity.Name, u.Identity.Username, u.Identity.Email, u.Principal.Subject}, " "))
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}
