package fsm

import (
	"iter"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Directory returns the counts and the last request of an issuer's directory, or zero values.
func (v *View) Directory(scope record.Scope, issuer string) (d record.DirectorySummary, err error) {
	d.Issuer = issuer
	_, err = v.read(tableDirectory.textKey(scope, issuer), &d)
	return d, err
}

// Directories lists the directories of all issuers that have used SCIM.
func (v *View) Directories(scope record.Scope) iter.Seq2[record.DirectorySummary, error] {
	return viewRecords[record.DirectorySummary](v, tableDirectory.key(scope), prefixEnd(tableDirectory.key(scope)))
}

// DirectoryUser returns the record of a user, with the state record.DirectoryAbsent if there is none. A
// subject that is an email address matches in any case.
func (v *View) DirectoryUser(scope record.Scope, p record.Principal) (record.DirectoryUser, error) {
	return v.userInSlot(scope, p.Issuer, FoldedID(p).Subject)
}

func (v *View) userInSlot(scope record.Scope, issuer, slot string) (u record.DirectoryUser, err error) {
	_, err = v.read(textIndex(tableDirectoryUser, scope, slot, issuer), &u)
	return u, err
}

// DirectoryUserByID is like DirectoryUser for a SCIM ID. It finds no tombstone.
func (v *View) DirectoryUserByID(scope record.Scope, issuer string, id record.ID) (record.DirectoryUser, error) {
	return v.userAt(scope, issuer, userByID.key(scope, issuer, id.String()))
}

// DirectoryUserByLogin is like DirectoryUser for a userName in any case.
func (v *View) DirectoryUserByLogin(scope record.Scope, issuer, userName string) (record.DirectoryUser, error) {
	return v.userAt(scope, issuer, userByLogin.key(scope, issuer, record.Lower(userName)))
}

func (v *View) userAt(scope record.Scope, issuer string, pointer []byte) (record.DirectoryUser, error) {
	var slot string
	if found, err := v.read(pointer, &slot); !found || err != nil {
		return record.DirectoryUser{}, err
	}
	return v.userInSlot(scope, issuer, slot)
}

// follow lists the records for the keys that start with prefix, except the first skip. It passes the end
// of each key, or else its value, to load.
func follow[T any](v *View, prefix []byte, skip int, load func(rest string) (T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		skipped := 0
		for kv, err := range v.scan(prefix, prefixEnd(prefix)) {
			if skipped++; skipped <= skip && err == nil {
				continue
			}
			var r T
			var rest string
			if err == nil && len(kv.value) == 0 {
				rest = string(kv.key[len(prefix):])
			} else if err == nil {
				if err = record.Unmarshal(kv.value, &rest); err != nil {
					err = decodeFault(kv.key, err)
				}
			}
			if err == nil {
				r, err = load(rest)
			}
			if !yield(r, err) || err != nil {
				return
			}
		}
	}
}

// DirectoryUsers lists the active and inactive users in the order of their IDs, except the first skip.
func (v *View) DirectoryUsers(scope record.Scope, issuer string, skip int) iter.Seq2[record.DirectoryUser, error] {
	return follow(v, userByID.key(scope, issuer), skip, func(slot string) (record.DirectoryUser, error) { return v.userInSlot(scope, issuer, slot) })
}

// DirectoryUsersAfter lists the active and inactive users of all issuers whose issuer, NUL and ID sort after behind.
func (v *View) DirectoryUsersAfter(scope record.Scope, behind string) iter.Seq2[record.DirectoryUser, error] {
	prefix := textIndex(tableDirectoryIndex, scope, "", string(userByID))
	return func(yield func(record.DirectoryUser, error) bool) {
		for kv, err := range v.scan(page(prefix, behind)) {
			var u record.DirectoryUser
			if err == nil {
				issuer, _, _ := strings.Cut(string(kv.key[len(prefix):]), "\x00")
				u, err = v.userAt(scope, issuer, kv.key)
			}
			if !yield(u, err) || err != nil {
				return
			}
		}
	}
}

// DirectoryUsersByName lists the users who have a display name, in any case.
func (v *View) DirectoryUsersByName(scope record.Scope, issuer, name string) iter.Seq2[record.DirectoryUser, error] {
	return follow(v, userByName.key(scope, issuer, record.Lower(name), ""), 0, func(slot string) (record.DirectoryUser, error) { return v.userInSlot(scope, issuer, slot) })
}

// SearchDirectoryUsers lists the users whose display name starts with prefix, in any case, followed by the
// other users whose userName does. It reads only those users.
func (v *View) SearchDirectoryUsers(scope record.Scope, issuer, prefix string) iter.Seq2[record.DirectoryUser, error] {
	prefix = record.Lower(prefix)
	return func(yield func(record.DirectoryUser, error) bool) {
		if strings.Contains(prefix, "\x00") {
			return
		}
		for u, err := range follow(v, userByName.key(scope, issuer, prefix), 0, func(rest string) (record.DirectoryUser, error) {
			_, slot, _ := strings.Cut(rest, "\x00") // after the rest of the name
			return v.userInSlot(scope, issuer, slot)
		}) {
			if !yield(u, err) || err != nil {
				return
			}
		}
		for u, err := range follow(v, userByLogin.key(scope, issuer, prefix), 0, func(slot string) (record.DirectoryUser, error) { return v.userInSlot(scope, issuer, slot) }) {
			if name := u.Names.Display(); (name == "" || !strings.HasPrefix(record.Lower(name), prefix)) && !yield(u, err) {
				return
			}
		}
	}
}

// DeactivatedUsers lists the inactive and deleted users of all issuers, as FoldedID returns them.
func (v *View) DeactivatedUsers(scope record.Scope) iter.Seq2[record.Principal, error] {
	return v.principalsIn(scope, userDeactivated)
}

// DormantUsers is like DeactivatedUsers for the active users who are record.DirectoryUser.Dormant.
func (v *View) DormantUsers(scope record.Scope) iter.Seq2[record.Principal, error] {
	return v.principalsIn(scope, userDormant)
}

func (v *View) principalsIn(scope record.Scope, i directoryIndex) iter.Seq2[record.Principal, error] {
	return follow(v, textIndex(tableDirectoryIndex, scope, "", string(i)), 0, func(rest string) (p record.Principal, _ error) {
		p.Issuer, p.Subject, _ = strings.Cut(rest, "\x00")
		return p, nil
	})
}

// DirectoryGroup returns a group. The result's Exists method reports whether there is one.
func (v *View) DirectoryGroup(scope record.Scope, issuer string, id record.ID) (record.DirectoryGroup, error) {
	return v.groupLoader(scope, issuer)(id.String())
}

func (v *View) groupLoader(scope record.Scope, issuer string) func(id string) (record.DirectoryGroup, error) {
	return func(id string) (g record.DirectoryGroup, err error) {
		_, err = v.read(textIndex(tableDirectoryGroup, scope, id, issuer), &g)
		return g, err
	}
}

// DirectoryGroupByName is like DirectoryGroup for the first result of DirectoryGroupsByName.
func (v *View) DirectoryGroupByName(scope record.Scope, issuer, name string) (record.DirectoryGroup, error) {
	for g, err := range v.DirectoryGroupsByName(scope, issuer, name) {
		return g, err
	}
	return record.DirectoryGroup{}, nil
}

// DirectoryGroupsByName lists the groups that have a displayName, in any case.
func (v *View) DirectoryGroupsByName(scope record.Scope, issuer, name string) iter.Seq2[record.DirectoryGroup, error] {
	return v.DirectoryGroups(scope, issuer, name+"\x00", 0)
}

// DirectoryGroups lists the groups whose displayName starts with prefix, in any case. The list is sorted by
// name, and omits the first skip groups.
func (v *View) DirectoryGroups(scope record.Scope, issuer, prefix string, skip int) iter.Seq2[record.DirectoryGroup, error] {
	return follow(v, groupByName.key(scope, issuer, record.Lower(prefix)), skip, v.groupLoader(scope, issuer))
}

// DirectoryGroupsByExternalID lists the groups that have an externalId.
func (v *View) DirectoryGroupsByExternalID(scope record.Scope, issuer, externalID string) iter.Seq2[record.DirectoryGroup, error] {
	return follow(v, groupByExternalID.key(scope, issuer, externalID, ""), 0, v.groupLoader(scope, issuer))
}

// DirectoryMembers lists the SCIM IDs of a group's members, in order. The group must exist.
func (v *View) DirectoryMembers(scope record.Scope, issuer string, group record.ID) iter.Seq2[record.ID, error] {
	return follow(v, userByGroup.key(scope, issuer, group.String(), ""), 0, func(rest string) (record.ID, error) {
		id, _, _ := strings.Cut(rest, "\x00")
		return record.ParseID(id)
	})
}

// DirectoryGroupNames returns the sorted names of the groups of u: each displayName, or each externalId
// that is set. It reads one record for each group.
func (v *View) DirectoryGroupNames(scope record.Scope, u *record.DirectoryUser, byExternalID bool) (names []string, err error) {
	for _, id := range u.Groups {
		g, err := v.DirectoryGroup(scope, u.Issuer, id)
		if err != nil {
			return nil, err
		}
		name := g.DisplayName
		if byExternalID {
			name = g.ExternalID
		}
		if name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
