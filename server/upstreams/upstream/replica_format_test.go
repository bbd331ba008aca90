package upstream

import (
	"encoding/base64"
	"net/netip"
	"testing"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestReplicaIDsArePermanent(t *testing.T) {
	for addr, want := range map[netip.Addr]string{
		{}:                              "34a80df1d32e730f",
		netip.MustParseAddr("10.0.0.1"): "8adb658404b0e54b",
	} {
		if got := replicaIDOf("http://crm.example/mcp", addr); got.String() != want {
			t.Errorf("the ID at %v is %v, want %s", addr, got, want)
		}
	}
}

// NamingState returns the request state with which releases before 0.5 named the replica of a tool call.
func (u *Upstreams) NamingState(alias string, c *Caller, tool string, replica uint64, state string) string {
	binding := appendTexts(nil, alias, c.Principal.Issuer, c.Principal.Subject, mcp.ToolsCall, tool, "", state)
	sealed, _ := u.keys.(fakeKeys).Keys.Seal(replicaStatePurpose, binding, []byte(replicaID(replica).String()))
	return replicaStatePrefix + base64.RawURLEncoding.EncodeToString(sealed) + "." + state
}

func FuzzReplicaState(f *testing.F) {
	key, err := seal.NewKey()
	if err != nil {
		f.Fatal(err)
	}
	up := &upstream{common: &common{ups: NewTest(TestConfig{Keys: seal.NewRing(key)})}}
	retry := func(state string) *mcp.Message {
		return mcp.Request(mcp.NumberID(1), mcp.ToolsCall, mcp.WithField(nil, mcp.Quote(state), "requestState"))
	}
	for _, state := range []string{"", "a.b", replicaStatePrefix, replicaStatePrefix + "AQID.a"} {
		f.Add(state)
	}
	f.Fuzz(func(t *testing.T, state string) {
		c := new(Caller)
		if id, _ := up.namedReplica(c, retry(state)); id != 0 {
			t.Errorf("a forged state names replica %v", id)
		}
		state, _ = mcp.RequestState(retry(state).Params())
		wrapped := up.ups.NamingState("", c, "", 7, state)
		id, m := up.namedReplica(c, retry(wrapped))
		if id != 7 {
			t.Fatalf("the state names replica %v", id)
		}
		if got, ok := mcp.RequestState(m.Params()); !ok || got != state {
			t.Errorf("the upstream receives %q, want %q", got, state)
		}
	})
}
