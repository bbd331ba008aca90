package access

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestBlocksFollowAddressesAndIssuers(t *testing.T) {
	replica, actor := solo.New(t), record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}
	a := newAccess(replica, Config{Issuers: map[string]string{"corp": "new"}})
	replica.Watch(a.Changed)
	for _, c := range []fsm.Command{
		&fsm.RecordIssuer{Name: "former-name", ID: "old"},
		&fsm.RecordIssuer{Name: "former-name", ID: "new"},
		&fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: "user:old#1"}, {Subject: "user:new#4"}, {Subject: "user:old#eVe@example.org"}, {Subject: "email:old#a@example.org"}}},
		&fsm.ObserveUsers{Observations: []fsm.Observation{{
			User: record.Principal{Issuer: "old", Subject: "2"}, Identity: record.Identity{Email: "a@example.org", Status: record.EmailVerified, Issued: 1},
		}, {
			User: record.Principal{Issuer: "old", Subject: "5"}, Identity: record.Identity{Email: "a@example.org", Status: record.EmailVerified, Issued: 1},
		}}},
	} {
		replica.Must(t, actor, c)
		if err := a.reread(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	user := func(issuer, subject string) record.Principal {
		return record.Principal{Issuer: issuer, Subject: subject}
	}
	for i, c := range []struct {
		caller  exchange.Caller
		blocked bool
	}{
		{exchange.Caller{Principal: user("new", "1")}, true},
		{exchange.Caller{Principal: user("old", "4")}, true},
		{exchange.Caller{Principal: user(record.TokenIssuer, "ci"), Creators: []record.Principal{user("old", "5")}}, true},
		{exchange.Caller{Principal: user("other", "1")}, false},
		{exchange.Caller{Principal: user("old", "2")}, true},
		{exchange.Caller{Principal: user("new", "2")}, true},
		{exchange.Caller{Principal: user("new", "3")}, false},
		{exchange.Caller{Principal: user("new", "Eve@example.org")}, true},
		{exchange.Caller{Principal: user("new", "3"), Addresses: []record.Hash{record.AddressOf("new", "a@example.org")}}, true},
		{exchange.Caller{Principal: user(record.TokenIssuer, "ci"), Creators: []record.Principal{user("old", "2")}}, true},
	} {
		if blocked := a.Now().Blocked(&c.caller) != nil; blocked != c.blocked {
			t.Errorf("caller %d: blocked = %t", i, blocked)
		}
	}
}
