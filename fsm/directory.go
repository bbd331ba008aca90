package fsm

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// DirectorySince is the cluster version from which identity providers can provision users and groups.
const DirectorySince = 6

// Limits on the directory of one issuer. Tombstones do not count.
const (
	MaxDirectoryUsers  = 200_000
	MaxDirectoryGroups = 50_000
)

// Directory records are replaced by tombstones and never removed, so that a restore can take the newest
// state of each record from any timeline.
var (
	directories = table[record.DirectorySummary]{
		key: func(scope record.Scope, d *record.DirectorySummary) []byte {
			return tableDirectory.textKey(scope, d.Issuer)
		},
	}
	directoryUsers = table[record.DirectoryUser]{
		key: func(scope record.Scope, u *record.DirectoryUser) []byte {
			return textIndex(tableDirectoryUser, scope, slotOf(u), u.Issuer)
		},
	}
	directoryGroups = table[record.DirectoryGroup]{
		key: func(scope record.Scope, g *record.DirectoryGroup) []byte {
			return textIndex(tableDirectoryGroup, scope, g.ID.String(), g.Issuer)
		},
	}
)

// A directoryIndex is the first part of a key in tableDirectoryIndex. The issuer follows it.
type directoryIndex string

const (
	// These keys are unique, and their value is the slot of a user or the ID of a group.
	userByID    directoryIndex = "i"
	userByLogin directoryIndex = "u"
	groupByName directoryIndex = "g" // folded name, externalId

	groupsWithName directoryIndex = "c" // folded name; the value is a counter

	// These keys have no value.
	userByName        directoryIndex = "n" // folded name, slot
	userByGroup       directoryIndex = "m" // group ID, user ID, slot
	groupByExternalID directoryIndex = "x" // externalId, ID
	userDeactivated   directoryIndex = "d" // slot
	userDormant       directoryIndex = "r" // slot; the user is active again
)

func (i directoryIndex) key(scope record.Scope, issuer string, parts ...string) []byte {
	return textIndex(tableDirectoryIndex, scope, strings.Join(parts, "\x00"), string(i), issuer)
}

// slotOf returns the end of a user's key: the folded subject, or else NUL and the ID.
func slotOf(u *record.DirectoryUser) string {
	if u.Subject == "" {
		return "\x00" + u.ID.String()
	}
	return FoldedID(u.Principal()).Subject
}

func (t *tx) directory(issuer string) *record.DirectorySummary {
	return cmp.Or(directories.get(t, tableDirectory.textKey(t.scope, issuer)), &record.DirectorySummary{Issuer: issuer})
}

// directoryUser returns the record of a subject, or of an ID if the subject is empty. It never returns nil.
func (t *tx) directoryUser(issuer, subject string, id record.ID) *record.DirectoryUser {
	absent := &record.DirectoryUser{Issuer: issuer, Subject: subject, ID: id}
	return cmp.Or(directoryUsers.get(t, directoryUsers.key(t.scope, absent)), absent)
}

// listedUser returns the user who has a SCIM ID, or nil.
func (t *tx) listedUser(issuer string, id record.ID) *record.DirectoryUser {
	slot := t.pointer(userByID.key(t.scope, issuer, id.String()))
	if slot == "" {
		return nil
	}
	return directoryUsers.get(t, textIndex(tableDirectoryUser, t.scope, slot, issuer))
}

// directoryGroup never returns nil.
func (t *tx) directoryGroup(issuer string, id record.ID) *record.DirectoryGroup {
	absent := &record.DirectoryGroup{Issuer: issuer, ID: id}
	return cmp.Or(directoryGroups.get(t, directoryGroups.key(t.scope, absent)), absent)
}

func (t *tx) pointer(key []byte) string {
	return *cmp.Or(decodeRecord[string](t, key, t.get(key)), new(string))
}

// movePointer replaces the unique key was with is. Either can be nil. It retains a key that another
// record has taken, because a restore merges records in any order.
func (t *tx) movePointer(was, is []byte, target string) {
	if was != nil && !bytes.Equal(was, is) && t.pointer(was) == target {
		t.remove(was)
	}
	if is != nil {
		t.put(is, t.encode(target))
	}
}

// moveIndex replaces the index key was with is. Either can be nil.
func (t *tx) moveIndex(was, is []byte) {
	if bytes.Equal(was, is) {
		return
	}
	if was != nil {
		t.removeIndex(was)
	}
	if is != nil {
		t.putIndex(is)
	}
}

// directoryUserKeys holds the index keys of a user. Those that do not apply are nil.
type directoryUserKeys struct{ id, login, name, state []byte }

func keysOfUser(scope record.Scope, u *record.DirectoryUser) (k directoryUserKeys) {
	if u.State.Listed() {
		k.id = userByID.key(scope, u.Issuer, u.ID.String())
	}
	if u.Names.UserName != "" {
		k.login = userByLogin.key(scope, u.Issuer, record.Lower(u.Names.UserName))
	}
	if name := u.Names.Display(); name != "" {
		k.name = userByName.key(scope, u.Issuer, record.Lower(name), slotOf(u))
	}
	switch {
	case u.Subject == "":
	case u.State.Denies():
		k.state = userDeactivated.key(scope, u.Issuer, slotOf(u))
	case u.Dormant:
		k.state = userDormant.key(scope, u.Issuer, slotOf(u))
	}
	return k
}

func compareIDs(a, b record.ID) int { return bytes.Compare(a[:], b[:]) }

func countUser(d *record.DirectorySummary, u *record.DirectoryUser, n int64) {
	switch {
	case u.State.Listed():
		if d.Users += n; u.State == record.DirectoryInactive {
			d.Inactive += n
		}
		if u.Subject == "" {
			d.Unlinked += n
		}
	case u.State == record.DirectoryDeleted && u.Subject != "":
		d.Deleted += n
	}
}

// storeDirectoryUser stores u as it is, and maintains the indexes and counts.
func (t *tx) storeDirectoryUser(u *record.DirectoryUser) {
	old := t.directoryUser(u.Issuer, u.Subject, u.ID)
	was, is := keysOfUser(t.scope, old), keysOfUser(t.scope, u)
	t.movePointer(was.id, is.id, slotOf(u))
	t.movePointer(was.login, is.login, slotOf(u))
	t.moveIndex(was.name, is.name)
	t.moveIndex(was.state, is.state)
	for group := range groupsOnlyIn(old, u) {
		t.removeIndex(memberKey(t.scope, old, group))
	}
	for group := range groupsOnlyIn(u, old) {
		t.putIndex(memberKey(t.scope, u, group))
	}
	d := t.directory(u.Issuer)
	countUser(d, old, -1)
	countUser(d, u, 1)
	d.Writes++
	directories.put(t, nil, d)
	directoryUsers.put(t, nil, u)
}

// memberKey ends in the slot, so that two records that have held one ID never share a key.
func memberKey(scope record.Scope, u *record.DirectoryUser, group record.ID) []byte {
	return userByGroup.key(scope, u.Issuer, group.String(), u.ID.String(), slotOf(u))
}

func groupsOnlyIn(a, b *record.DirectoryUser) iter.Seq[record.ID] {
	return func(yield func(record.ID) bool) {
		for _, group := range a.Groups {
			if _, shared := slices.BinarySearchFunc(b.Groups, group, compareIDs); (!shared || a.ID != b.ID) && !yield(group) {
				return
			}
		}
	}
}

func groupNameKey(scope record.Scope, g *record.DirectoryGroup) []byte {
	return groupByName.key(scope, g.Issuer, record.Lower(g.DisplayName), g.ExternalID)
}

func groupCountKey(scope record.Scope, g *record.DirectoryGroup) []byte {
	return groupsWithName.key(scope, g.Issuer, record.Lower(g.DisplayName))
}

// storeDirectoryGroup stores g as it is, and maintains the indexes and the count.
func (t *tx) storeDirectoryGroup(g *record.DirectoryGroup) {
	old, d := t.directoryGroup(g.Issuer, g.ID), t.directory(g.Issuer)
	keys := func(g *record.DirectoryGroup, n int) (name, external []byte) {
		if g.Exists() {
			name = groupNameKey(t.scope, g)
			t.addCount(groupCountKey(t.scope, g), n)
			d.Groups += int64(n)
		}
		if g.ExternalID != "" {
			external = groupByExternalID.key(t.scope, g.Issuer, g.ExternalID, g.ID.String())
		}
		return name, external
	}
	oldName, oldExternal := keys(old, -1)
	name, external := keys(g, 1)
	t.movePointer(oldName, name, g.ID.String())
	t.moveIndex(oldExternal, external)
	d.Writes++
	directories.put(t, nil, d)
	directoryGroups.put(t, nil, g)
	if old.DisplayName != g.DisplayName || old.ExternalID != g.ExternalID { // members report their own changes
		t.changes = append(t.changes, Change{Kind: ChangedDirectoryGroup, Scope: t.scope, Key: g.Issuer + "\x00" + g.ID.String()})
	}
}

func (t *tx) advance(s *record.DirectoryStamp) {
	s.Created, s.Modified, s.Version = cmp.Or(s.Created, t.now), max(s.Modified, t.now), s.Version+1
}

// setDirectoryState stores u in the given state. A deactivation signs the user out.
func (t *tx) setDirectoryState(u *record.DirectoryUser, state record.DirectoryState) {
	if state.Denies() && !u.State.Denies() {
		u.Deactivated, u.Dormant = t.now, true
		if p := u.Principal(); p.Subject != "" {
			t.signOut(p, cutoffSignedOut)
			t.signOut(FoldedID(p), cutoffSignedOut)
		}
	}
	if u.State = state; !state.Listed() {
		u.Names, u.Groups, u.Stamp.Reduced = record.DirectoryNames{}, nil, t.now
	}
	t.advance(&u.Stamp)
	t.storeDirectoryUser(u)
}

// The next two functions leave the stamp alone. A restore repeats erasures at its own time, and the
// result must not hide a later deactivation.

// eraseDirectoryNames clears the names of a user, and retains the state and the groups.
func (t *tx) eraseDirectoryNames(p record.Principal) {
	if u := t.directoryUser(p.Issuer, p.Subject, record.ID{}); u.State.Listed() {
		u.Names = record.DirectoryNames{}
		t.storeDirectoryUser(u)
	}
}

// endDormancy records that a user has presented a token of the identity provider.
func (t *tx) endDormancy(p record.Principal, issued record.LogTime) {
	if u := t.directoryUser(p.Issuer, p.Subject, record.ID{}); u.Dormant && u.State == record.DirectoryActive && issued > u.Deactivated {
		u.Dormant = false
		t.storeDirectoryUser(u)
	}
}

// recordDirectoryRequest sets the time of the last request, and writes its change event unless e is nil.
func (t *tx) recordDirectoryRequest(issuer, on string, e *record.DirectoryEvent) {
	d := t.directory(issuer)
	d.LastRequest = t.now
	directories.put(t, nil, d)
	if e != nil {
		t.auditChange(tableDirectory, on, nil, e)
	}
}

func onDirectoryUser(u *record.DirectoryUser) string {
	if u.Subject == "" {
		return onCluster
	}
	return onUser(u.Principal())
}

func onDirectoryGroup(issuer string, id record.ID) string {
	return "subject/group:" + issuer + "#" + id.String()
}
