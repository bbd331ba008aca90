package fsm

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// mergePresences carries the latest stored groups of each user forward, with the time of their confirmation.
// Like a SCIM directory, they are facts of the identity provider, which a restore does not change.
func (m *merging) mergePresences() {
	prefix := string(tablePresence.key(0))
	for _, m.later = range m.Later {
		for _, key := range slices.Sorted(maps.Keys(m.later.tables[tablePresence])) {
			issuer, subject, _ := strings.Cut(strings.TrimPrefix(key, prefix), "\x00")
			m.mergePresence(record.Principal{Issuer: issuer, Subject: subject})
		}
	}
}

func (m *merging) mergePresence(p record.Principal) {
	u := m.t.user(p)
	later := laterRecord[record.Presence](m, presenceKey(0, p))
	if u == nil || !u.Known() || later == nil { // a user without a record has unknown groups, which grant nothing
		return
	}
	laterUser := laterRecord[record.User](m, tableUser.textKey(0, UserKey(p)))
	if laterUser != nil && laterUser.Erased > u.Erased { // the ID can belong to another person there
		return
	}
	own := m.t.presence(p)
	order := cmp.Or(cmp.Compare(later.Issued, own.Issued), cmp.Compare(later.Confirmed, own.Confirmed))
	predatesErasure := later.Issued != 0 && later.Issued <= u.Erased
	if order < 0 || predatesErasure {
		return
	}
	write := func() error {
		m.t.carryPresence(u, own, later)
		return nil
	}
	sameGroups := slices.Equal(later.Groups, storedGroups(u, own))
	switch {
	case !sameGroups && later.Issued != 0:
		m.id = record.ObjectID{Kind: nameUser, Name: userName(u)}
		m.preserve(Carried, "has other groups", write)
	case !sameGroups, later.Confirmed == 0 && later.Awaited == 0:
	case m.t.meta.ClusterVersion < ConfirmationsSince: // a second upgrade must not start the period again
		m.id = record.ObjectID{Kind: "stored groups"}
		m.preserve(Carried, "have a time by which they must be confirmed", write)
	default: // every active user has a newer confirmation, so the plan omits it
		m.t.carryPresence(u, own, later)
	}
}

// storedGroups returns the groups of a user's newest token. A release before 0.4 stored them in the user's record.
func storedGroups(u *record.User, seen *record.Presence) []string {
	if u.FirstSeen == 0 {
		return u.Profile.Groups
	}
	return seen.Groups
}

func (t *tx) carryPresence(u *record.User, own, later *record.Presence) {
	if u.FirstSeen == 0 {
		u.Profile.Groups = later.Groups
		t.saveUser(u)
	}
	own.Groups = later.Groups
	own.Issued = later.Issued
	own.Left = later.Left
	own.Confirmed = later.Confirmed
	own.Awaited = later.Awaited
	t.put(presenceKey(t.scope, u.Principal), t.encode(own))
}
