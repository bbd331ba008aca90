package users

import (
	"crypto/sha256"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestAnAlarmNamesTheSettingForAnUnknownFact(t *testing.T) {
	d, replica, raised := newDirectory(t)
	replica.Must(t, node, &fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: "email:" + issuer + "#bob@example.org"}}})
	for _, test := range []struct {
		caller exchange.Caller
		want   string
	}{
		{exchange.Caller{}, "has sent no address"},
		{exchange.Caller{ClientID: "bob"}, ""},
		{exchange.Caller{ClientID: "Agent", Identity: &record.Identity{Username: "service-account-agent"}}, ""},
		{exchange.Caller{Addresses: []record.Hash{{1}}}, ""},
		{exchange.Caller{GroupsUnknown: true}, "auth.issuers.corp.claims.groups"},
		{exchange.Caller{Unverified: []record.Hash{record.AddressOf(issuer, "bob@example.org")}}, "auth.issuers.corp.trust_email"},
		{exchange.Caller{Unverified: []record.Hash{record.AddressOf(issuer, "unnamed@example.org")}}, ""},
	} {
		test.caller.Principal = user("bob")
		d.Admitted(&test.caller)
		err := d.read(t.Context(), d.checkIdentities)
		if got := raised[AlarmUnknown]; err != nil || !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("alarm %q, want %q; %v", got, test.want, err)
		}
	}
}

func TestNamesAddressFollowsTheRules(t *testing.T) {
	d, replica, _ := newDirectory(t)
	replica.Watch(d.Changed)
	before := d.NamesAddress(t.Context(), issuer)
	replica.Must(t, node, &fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: "email:" + issuer + "#bob@example.org"}}})
	if before || !d.NamesAddress(t.Context(), issuer) || d.NamesAddress(t.Context(), "https://other.example") {
		t.Error("only the issuer of the block has a rule by address")
	}
}

func tokenBy(name string, creator record.Principal) *fsm.PutToken {
	hash := sha256.Sum256([]byte(name))
	return &fsm.PutToken{Token: record.Token{
		Name: name, Principal: record.Principal{Issuer: record.TokenIssuer, Subject: name}, Declared: true, Hash: hash[:], Creators: []record.Principal{creator},
	}}
}

func TestAnAlarmNamesRulesForTheUsersOfAFormerSubjectClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, replica, raised := newDirectory(t)
		check := func(claim, want string) {
			t.Helper()
			time.Sleep(time.Minute)
			d.c.Claims = map[string]string{"corp": claim}
			d.checkIssuers(t.Context()) // records the claim
			done := d.checkIssuers(t.Context())
			if got := raised[AlarmIssuer]; !done || !strings.Contains(got, want) || (got == "") != (want == "") || strings.Contains(got, "bob") {
				t.Errorf("with the claim %s, the alarm is %q, want %q", claim, got, want)
			}
		}
		d.Observe(seen("ann", "", "ann@example.org", 1))
		d.Observe(seen("bob", "", "bob@example.org", 1))
		flushed(t, d, func(*fsm.View) error { return nil })
		grant := record.Grant{Subject: "email:" + issuer + "#ann@example.org", Role: "user"}
		created := replica.Must(t, node, &fsm.ChangeAccess{PutGrants: []record.Grant{grant}, PutBlocks: []record.Block{{Subject: record.UserOf(user("bob")).String()}}})
		check("sub", "")
		check("oid", "auth.issuers.corp.claims.subject has changed from sub")
		check("oid", "ann@example.org")
		check("sub", "")
		replica.Must(t, node, &fsm.ChangeAccess{IfRevision: created.Revision, RemoveGrants: []fsm.GrantID{{Subject: grant.Subject, Role: grant.Role}}})
		check("oid", "")
	})
}
