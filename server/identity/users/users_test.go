package users

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

const issuer = "https://id.example"

var node = record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}

type alarms map[string]string

func (a alarms) Raise(name, message string) { a[name] = message }
func (a alarms) Clear(name string)          { delete(a, name) }

func newDirectory(t *testing.T) (*Directory, *solo.Replica, alarms) {
	replica, raised := solo.New(t), make(alarms)
	tokenWorks := func(*fsm.View, *record.Token) (bool, error) { return true, nil }
	return New(replica, raised, tokenWorks, Config{Actor: node, Issuers: map[string]string{"corp": issuer}}), replica, raised
}

func user(subject string) record.Principal { return record.Principal{Issuer: issuer, Subject: subject} }

func seen(subject, name, email string, issued record.LogTime) fsm.Observation {
	return fsm.Observation{User: user(subject), Identity: record.Identity{Name: name, Email: email, Status: record.EmailVerified, Issued: issued}}
}

func flushed(t *testing.T, d *Directory, use func(*fsm.View) error) {
	t.Helper()
	if err := d.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := d.read(t.Context(), use); err != nil {
		t.Fatal(err)
	}
}

func TestTheFirstUserOwnsAnAddressAndTheNewestNameWins(t *testing.T) {
	d, _, _ := newDirectory(t)
	d.Observe(seen("z", "New", "a@example.org", 2))
	d.Observe(seen("a", "Second", "a@example.org", 1))
	d.Observe(seen("z", "Old", "old@example.org", 1))
	flushed(t, d, func(view *fsm.View) error {
		names := Names(view, d.c.Issuers, map[record.Principal]bool{user("z"): true, user("a"): true}, nil)
		if got, want := fmt.Sprint(names), "map[user:https://id.example#a:Second (corp#a) user:https://id.example#z:New <a@example.org>]"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		return nil
	})
}

func TestAQuickRenameRetainsThePreviousAddress(t *testing.T) {
	d, _, _ := newDirectory(t)
	d.Observe(seen("u", "", "a@example.org", 2))
	d.Observe(seen("u", "", "b@example.org", 3))
	flushed(t, d, func(view *fsm.View) error {
		owner, err := view.AddressOwner(0, record.AddressOf(issuer, "a@example.org"))
		if owner != user("u") {
			t.Errorf("the owner is %v", owner)
		}
		return err
	})
}

func TestTheQueueIsBounded(t *testing.T) {
	d, _, _ := newDirectory(t)
	for n := range maxQueue + 1 {
		d.Observe(fsm.Observation{User: user(fmt.Sprint(n))})
	}
	flushed(t, d, func(view *fsm.View) error {
		n, err := view.UserCount(0)
		if n != maxQueue {
			t.Errorf("%d users were recorded", n)
		}
		return err
	})
}

func TestRulesAndRevocationsRetainIdleUsers(t *testing.T) {
	d, replica, _ := newDirectory(t)
	for _, name := range []string{"idle", "granted", "revoked", "creator"} {
		d.Observe(seen(name, "", name+"@example.org", 1))
	}
	replica.Must(t, node, tokenBy("ci", user("creator")))
	replica.Must(t, node, &fsm.ChangeAccess{Revoke: new(user("revoked")), PutGrants: []record.Grant{{Subject: "email:" + issuer + "#granted@example.org", Role: "user"}}})
	flushed(t, d, func(view *fsm.View) error {
		active, _ := idleUsers(view, view.Meta().LogTime.Add(-time.Hour))
		idle, err := idleUsers(view, view.Meta().LogTime.Add(time.Hour))
		if len(active) > 0 || !slices.Equal(idle, []record.Principal{user("idle")}) {
			t.Errorf("idle now: %v; idle later: %v", active, idle)
		}
		return err
	})
}

func TestAnAlarmNamesTheFormerIDWhileRulesDo(t *testing.T) {
	d, replica, raised := newDirectory(t)
	check := func(id string, want bool) {
		t.Helper()
		d.c.Issuers["corp"] = id
		if !d.checkIssuers(context.Background()) || strings.Contains(raised[AlarmIssuer], "auth.issuers.corp.id to "+issuer) != want {
			t.Errorf("with the ID %s, the alarms are %v", id, raised)
		}
	}
	check(issuer, false)
	check("https://new.example", false)
	replica.Must(t, node, &fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: record.UserOf(user("bob")).String()}}})
	check("https://new.example", true)
	check(issuer, false)
}

func TestANodeThatStopsRecordsItsNewUsers(t *testing.T) {
	d, _, _ := newDirectory(t)
	d.Observe(seen("a", "Ann", "a@example.org", 1))
	stopped, stop := context.WithCancel(t.Context())
	stop()
	_ = d.Run(stopped)
	if err := d.read(t.Context(), func(view *fsm.View) error { _, err := view.User(0, user("a")); return err }); err != nil {
		t.Error(err)
	}
}
