package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestOnlyExemptUsersAreObservedBeyondTheLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("it stores 200,000 users")
	}
	m := stateAfter(t)
	seen := func(n int, exempt bool) Observation {
		return Observation{User: record.Principal{Issuer: "corp", Subject: fmt.Sprintf("%06d", n)}, Exempt: exempt}
	}
	for n := 0; n < MaxUsers; {
		c := new(ObserveUsers)
		for ; len(c.Observations) < MaxUserBatch && n < MaxUsers; n++ {
			c.Observations = append(c.Observations, seen(n, false))
		}
		accepted(t, m, c)
	}
	accepted(t, m, &ObserveUsers{Observations: []Observation{seen(MaxUsers, false), seen(MaxUsers+1, true)}})
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	_, skipped := v.User(0, seen(MaxUsers, false).User)
	if n, err := v.UserCount(0); err != nil || n != MaxUsers+1 || skipped == nil {
		t.Errorf("got %d users (%v); the user beyond the limit has the error %v", n, err, skipped)
	}
}

func TestHoldersOfAnAddress(t *testing.T) {
	const email = "kim@example.org"
	kim, other := record.Principal{Issuer: "corp", Subject: "1"}, record.Principal{Issuer: "corp", Subject: "2"}
	seen := func(p record.Principal, email string, issued record.LogTime) Command {
		return &ObserveUsers{Observations: []Observation{{User: p, Identity: record.Identity{Email: email, Status: record.EmailVerified, Issued: issued}}}}
	}
	presents, renames, undated := seen(other, email, 2), seen(other, "new@example.org", 3), seen(other, email, record.Undated)
	block := func(issuer, related string) *ChangeAccess {
		return &ChangeAccess{PutBlocks: []record.Block{{Subject: "email:" + issuer + "#" + email}}, SignOut: []string{"email:" + related + "#" + email}}
	}
	unblock := &ChangeAccess{RemoveBlocks: []string{"email:corp#" + email}}
	for name, c := range map[string]struct {
		commands []Command
		holds    bool
	}{
		"rename before a block":          {[]Command{presents, renames, block("corp", "old")}, false},
		"rename during a block":          {[]Command{presents, block("corp", "old"), renames, block("corp", "old")}, true},
		"rename during an earlier block": {[]Command{presents, block("corp", "old"), renames, unblock, block("corp", "old")}, false},
		"rename during a related block":  {[]Command{presents, block("old", "corp"), renames, block("corp", "old")}, true},
		"rename after an erasure": {[]Command{
			presents, &EraseAudit{User: &other, Erasure: record.Erasure{Of: record.ErasureOf("user:corp#2")}}, seen(other, "new@example.org", 1<<50), block("corp", "old"),
		}, false},
		"undated token": {[]Command{renames, undated, block("corp", "old"), unblock, block("corp", "old")}, true},
		"undated token after a release": {[]Command{
			&ReleaseAddress{Email: email, From: kim}, presents, renames, &ReleaseAddress{Email: email, From: other}, undated,
		}, false},
	} {
		m, revision := stateAfter(t, seen(kim, email, 2)), uint64(0)
		for _, command := range c.commands {
			change, changesAccess := command.(*ChangeAccess)
			if changesAccess {
				change.IfRevision = revision
			}
			if result := accepted(t, m, command); changesAccess {
				revision = result[0].Revision
			}
		}
		v, err := m.View()
		if err != nil {
			t.Fatal(err)
		}
		holders, err := v.AddressHolders(0, record.AddressOf("corp", email))
		if v.Close(); err != nil || slices.Contains(holders, other) != c.holds {
			t.Errorf("%s: got the holders %v, %v", name, holders, err)
		}
	}
}

func TestUserSpellingsIgnoreOnlyTheCaseOfAnAddress(t *testing.T) {
	c := new(ObserveUsers)
	for _, subject := range []string{"sam@x.org", "Sam@X.org", "SAM@x.org.uk", "sam@x.or", "id", "ID"} {
		c.Observations = append(c.Observations, Observation{User: record.Principal{Issuer: "corp", Subject: subject}})
	}
	v, err := stateAfter(t, c).View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	for subject, want := range map[string]string{"SAM@x.org": "[corp#sam@x.org corp#Sam@X.org]", "id": "[]", "kim@x.org": "[]"} {
		if got, err := v.UserSpellings(0, record.Principal{Issuer: "corp", Subject: subject}); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, %v; want %s", subject, got, err, want)
		}
	}
}
