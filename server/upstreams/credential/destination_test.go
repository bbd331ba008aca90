package credential

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestAKeyGoesOnlyToItsServerBeforeTheCachesNoticeAMove(t *testing.T) {
	replica := solo.New(t)
	credentials := New(replica, &sealer{key: "k"}, nil, Config{}) // it receives no changes
	var revision uint64
	store := func(address, key string) *record.Upstream {
		secret, err := credentials.Seal("header-crm", []byte(key))
		if err != nil {
			t.Fatal(err)
		}
		u := record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: address, Credential: "header-crm"}
		put := &fsm.PutCredential{Credential: record.Credential{Name: u.Credential, Kind: record.CredentialHeader, Secret: secret}}
		if revision != 0 {
			put.IfRevision = revision - 1
		}
		replica.Must(t, self, put)
		revision = replica.Must(t, self, &fsm.PutUpstream{Upstream: u, IfRevision: revision}).Revision
		u.Revision = revision
		return &u
	}
	before := store("https://first.example/mcp", "first")
	cached, err := credentials.Get(t.Context(), "header-crm")
	if err != nil {
		t.Fatal(err)
	}
	after := store("https://second.example/mcp", "second")

	if h, err := credentials.Confirm(t.Context(), after, "header-crm", cached); err != nil || h.Value != "second" {
		t.Errorf("the new server gets %q, %v", h.Value, err)
	}
	if h, err := credentials.Confirm(t.Context(), before, "header-crm", Header{Value: "second"}); fault.Of(err) != fault.Unavailable {
		t.Errorf("the former server gets %q, %v", h.Value, err)
	}
}
