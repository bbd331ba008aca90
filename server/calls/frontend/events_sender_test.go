package frontend

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestASenderIsTheSameAfterItsCreatorChanges(t *testing.T) {
	plain := exchange.Caller{Principal: record.Principal{Issuer: record.TokenIssuer, Subject: "ci"}}
	bound := plain
	bound.Inherited, bound.Unverified = []exchange.Caller{{Groups: []string{"sales"}}}, []record.Hash{{1}}
	if bound = bound.Identified(); senderKey(&bound) != plain.Key() {
		t.Error("the key depends on a creator or an unverified address")
	}
	if bound.Admin = true; senderKey(&bound) == plain.Key() {
		t.Error("the key ignores a role")
	}
}
