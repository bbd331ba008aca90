package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// showDirectory prints a directory through its indexes.
func showDirectory(t *testing.T, v *View, issuer string) string {
	t.Helper()
	d, err := v.Directory(0, issuer)
	var b strings.Builder
	fmt.Fprintf(&b, "users=%d inactive=%d deleted=%d unlinked=%d groups=%d\n", d.Users, d.Inactive, d.Deleted, d.Unlinked, d.Groups)
	each(v.DirectoryUsers(0, issuer, 0), &err, func(u record.DirectoryUser) {
		names, _ := v.DirectoryGroupNames(0, &u, false)
		fmt.Fprintf(&b, "user %s subject=%s active=%t login=%s groups=%v\n", u.ID.Short(), u.Subject, u.State == record.DirectoryActive, u.Names.UserName, names)
	})
	each(v.DirectoryGroups(0, issuer, "", 0), &err, func(g record.DirectoryGroup) {
		b.WriteString("group " + g.DisplayName + ":")
		each(v.DirectoryMembers(0, issuer, g.ID), &err, func(id record.ID) { b.WriteString(" " + id.Short()) })
		b.WriteString("\n")
	})
	each(v.DeactivatedUsers(0), &err, func(p record.Principal) { fmt.Fprintln(&b, "deactivated", p) })
	each(v.DormantUsers(0), &err, func(p record.Principal) { fmt.Fprintln(&b, "dormant", p) })
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// fillDirectory puts user #1 in the most groups, and raises the counts of a directory to their limits.
func (s *script) fillDirectory(d *datadriven.TestData) string {
	issuer := text(d, "directory")
	t := s.m.begin()
	defer pebbleBatch(t.batch).Close()
	t.index, t.term = t.meta.Index, t.meta.Term
	first, _ := record.ParseID(strings.Repeat("1", 32))
	u := t.listedUser(issuer, first)
	u.Groups = nil
	for i := range record.MaxDirectoryMemberships {
		id := record.ID{0, byte(i >> 8), byte(i), 1}
		t.storeDirectoryGroup(&record.DirectoryGroup{Issuer: issuer, ID: id, DisplayName: fmt.Sprint("zz-fill-", i)})
		u.Groups = append(u.Groups, id)
	}
	t.storeDirectoryUser(u)
	full := t.directory(issuer)
	full.Users, full.Groups = MaxDirectoryUsers, MaxDirectoryGroups
	directories.put(t, nil, full)
	if err := s.m.commit(t); err != nil {
		d.Fatalf(s.t, "%v", err)
	}
	return "ok\n"
}

func directoryView(t *testing.T, m *Machine) *View {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(v.Close)
	return v
}

func provision(id byte, subject, login string, version uint64) Command {
	return &PutDirectoryUser{
		User: DirectoryRef{"corp", record.ID{id}}, Subject: subject, Active: true, IfVersion: version,
		Names: record.DirectoryNames{UserName: login, DisplayName: "Dr. " + subject},
	}
}

func TestRestoreCarriesTheDirectoryForward(t *testing.T) {
	ref := func(id byte) DirectoryRef { return DirectoryRef{"corp", record.ID{id}} }
	group := func(id byte, name string, version uint64) Command {
		return &PutDirectoryGroup{Group: record.DirectoryGroup{Issuer: "corp", ID: record.ID{id}, DisplayName: name, Stamp: record.DirectoryStamp{Version: version}}}
	}
	ann := record.Principal{Issuer: "corp", Subject: "ann"}
	erase := func() Command {
		return &EraseAudit{Erasure: record.Erasure{Of: record.ErasureOf(record.UserOf(ann).String())}, User: &ann}
	}
	history := func(steps int) *Machine {
		return stateAfter(t, []Command{
			provision(1, "ann", "a", 0), provision(2, "zoe", "z", 0), provision(3, "wrong", "w", 0), group(8, "old", 0), group(9, "sales", 0),
			&AddDirectoryMembers{Group: ref(9), Users: []record.ID{{1}, {2}, {3}}},
			// The restored point.
			provision(2, "zoe", "z2", 2), provision(4, "bob", "z", 0), provision(3, "right", "w", 2), &RemoveDirectoryGroup{ref(8)},
			// An older later state ends here.
			group(7, "old", 0), &RemoveDirectoryMembers{Group: ref(9), Users: []record.ID{{2}}}, &DeactivateDirectoryUser{User: ref(1)},
			&DeactivateDirectoryUser{User: ref(4), Delete: true}, erase(),
		}[:steps]...)
	}
	newest := directoryView(t, history(15))
	var states []*LaterState
	for _, v := range []*View{newest, directoryView(t, history(10))} {
		s, err := v.LaterState()
		if err != nil {
			t.Fatal(err)
		}
		states = append(states, s)
	}
	for i, m := range []*Machine{history(6), history(6), history(0)} {
		slices.Reverse(states)
		merge := Merge{Later: states, KeepRestrictions: i == 1}
		found, err := merge.Plan(directoryView(t, m), 0)
		if err != nil || !strings.Contains(fmt.Sprint(found), "active users: 2, inactive: 1, deleted: 2, groups: 2") {
			t.Errorf("plan %d: %v, %v", i, found, err)
		}
		if demands, err := merge.IncompleteDirectories(directoryView(t, m), "now"); err != nil || len(demands) != 1 {
			t.Errorf("demands %d: %v, %v", i, demands, err)
		}
		if err := m.Recover(Recovery{Actor: testActor, Now: 1000, Commands: []Command{erase()}, Merge: merge}); err != nil {
			t.Fatal(err)
		}
		checkDigest(t, m)
		v := directoryView(t, m)
		if got, want := showDirectory(t, v, "corp"), showDirectory(t, newest, "corp"); got != want {
			t.Errorf("restore %d has\n%swant\n%s", i, got, want)
		}
		if u, _ := v.DirectoryUserByLogin(0, "corp", "W"); u.Subject != "right" {
			t.Errorf("restore %d: the login leads to %+v", i, u)
		}
	}
}

func TestRestoreOfAnOlderVersionDemandsASynchronization(t *testing.T) {
	later, err := directoryView(t, stateAfter(t, provision(1, "ann", "a", 0))).LaterState()
	if err != nil {
		t.Fatal(err)
	}
	m := newTest(t)
	if _, err := m.Apply([]Entry{envelopeEntry(t, 1, 1, propose(&InitCluster{ID: testID(1), Name: "prod", Timeline: record.Timeline{Number: 1}}), propose(&SetClusterVersion{Version: 5}))}); err != nil {
		t.Fatal(err)
	}
	merge := Merge{Later: []*LaterState{later}}
	if found, err := merge.Plan(directoryView(t, m), 0); err != nil || !strings.Contains(fmt.Sprint(found), "needs a full synchronization") {
		t.Errorf("plan: %v, %v", found, err)
	}
	if err := m.Recover(Recovery{Actor: testActor, Merge: merge}); err != nil || m.Meta().ClusterVersion < DirectorySince {
		t.Errorf("version %d: %v", m.Meta().ClusterVersion, err)
	}
}

func TestDirectorySearchMatchesPrefixesOnce(t *testing.T) {
	v := directoryView(t, stateAfter(t, provision(1, "ann", "dr. who", 0), provision(2, "Émile", "e", 0), provision(3, "bob", "annex", 0)))
	for prefix, want := range map[string]string{"DR": "ann bob Émile", "dr. é": "Émile", "an": "bob", "dr. w": "ann", "x": ""} {
		var got []string
		var err error
		each(v.SearchDirectoryUsers(0, "corp", prefix), &err, func(u record.DirectoryUser) { got = append(got, u.Subject) })
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%q finds %v (%v), want %s", prefix, got, err, want)
		}
	}
}

// U+A7CB, the capital of U+0264, is newer than Unicode 15. Earlier releases stored these names as two.
func TestDirectoryKeysIgnoreNewerCaseRules(t *testing.T) {
	v := directoryView(t, stateAfter(t, provision(1, "ann", "É\ua7cb", 0), provision(2, "bob", "é\u0264", 0)))
	for login, want := range map[string]string{"é\ua7cb": "ann", "É\u0264": "bob"} {
		if u, err := v.DirectoryUserByLogin(0, "corp", login); err != nil || u.Subject != want {
			t.Errorf("%+q finds %q (%v), want %s", login, u.Subject, err, want)
		}
	}
}

func TestMembersNotifyTheirUsersAndNotTheGroup(t *testing.T) {
	group := DirectoryRef{"corp", record.ID{9}}
	v := directoryView(t, stateAfter(t, provision(1, "Ann@x", "a", 0), &PutDirectoryGroup{Group: record.DirectoryGroup{Issuer: "corp", ID: group.ID, DisplayName: "g"}}))
	for _, c := range []struct {
		command Command
		want    Change
	}{
		{&AddDirectoryMembers{Group: group, Users: []record.ID{{1}}}, Change{Kind: ChangedDirectoryUser, Key: "corp\x00ann@x"}},
		{&RemoveDirectoryGroup{group}, Change{Kind: ChangedDirectoryGroup, Key: "corp\x00" + group.ID.String()}},
	} {
		tx := NewDraft(v, testActor, 100).tx
		tx.apply(c.command)
		if got := slices.DeleteFunc(tx.changes, func(c Change) bool { return c.Kind == ChangedLog }); !slices.Equal(got, []Change{c.want}) {
			t.Errorf("%T reports %v", c.command, got)
		}
	}
}

// The second timeline began with a restore that lacked the changes of the first.
func TestRestoreKeepsTheRemovalsThatATimelineMissed(t *testing.T) {
	ref := func(id byte) DirectoryRef { return DirectoryRef{"corp", record.ID{id}} }
	group := func(id byte, name string, version uint64) Command {
		return &PutDirectoryGroup{Group: record.DirectoryGroup{Issuer: "corp", ID: record.ID{id}, DisplayName: name, Stamp: record.DirectoryStamp{Version: version}}}
	}
	join := func(group, user byte) Command {
		return &AddDirectoryMembers{Group: ref(group), Users: []record.ID{{user}}}
	}
	timeline := func(n int) *Machine {
		wait := slices.Repeat([]Command{&RecordDirectoryRequest{"corp"}}, 9)
		return stateAfter(t, slices.Concat(
			[]Command{provision(1, "ann", "a", 0), provision(2, "bob", "b", 0), group(6, "admins", 0), group(7, "old", 0), group(8, "sales", 0), join(6, 1)},
			[][]Command{
				nil,
				{&RemoveDirectoryMembers{Group: ref(6), Users: []record.ID{{1}}}, &RemoveDirectoryGroup{ref(7)}, group(8, "ex-sales", 1), group(10, "eng", 0), join(10, 1)},
				append(wait, provision(1, "ann", "a2", 2), join(7, 2), join(8, 2), group(9, "eng", 0), join(9, 2)),
			}[n],
		)...)
	}
	bob := record.ID{2}.Short()
	for _, order := range [][]int{{1, 2}, {2, 1}, {0, 1, 2}, {0, 2, 1}} {
		m := timeline(order[0])
		var merge Merge
		for _, n := range order[1:] {
			s, err := directoryView(t, timeline(n)).LaterStateBeyond(directoryView(t, m), merge.Later)
			if err != nil {
				t.Fatal(err)
			}
			merge.Later = append(merge.Later, s)
		}
		if found, err := merge.Plan(directoryView(t, m), 0); err != nil || !strings.Contains(fmt.Sprint(found), "needs a full synchronization") {
			t.Errorf("%v: the plan is %v, %v", order, found, err)
		}
		if err := m.Recover(Recovery{Actor: testActor, Now: 1000, Merge: merge}); err != nil {
			t.Fatal(err)
		}
		checkDigest(t, m)
		got := showDirectory(t, directoryView(t, m), "corp")
		if !strings.Contains(got, "login=a2 groups=[]") || !strings.Contains(got, "groups=3\n") || !strings.HasSuffix(got, "group admins:\ngroup eng: "+bob+"\ngroup ex-sales: "+bob+"\n") {
			t.Errorf("%v: the directory is\n%s", order, got)
		}
	}
}

func TestLaterStatesHoldEachChangedDirectoryRecordOnce(t *testing.T) {
	restored := directoryView(t, stateAfter(t, provision(1, "ann", "a", 0)))
	later := directoryView(t, stateAfter(t, provision(1, "ann", "a", 0), provision(2, "bob", "b", 0)))
	var states []*LaterState
	for _, want := range []int{1, 0} {
		s, err := later.LaterStateBeyond(restored, states)
		if err != nil || len(s.tables[tableDirectoryUser]) != want {
			t.Fatalf("want %d users, got %v, %v", want, s, err)
		}
		states = append(states, s)
	}
}
