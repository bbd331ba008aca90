package upstream

import (
	"net/netip"
	"testing"
	"unicode/utf8"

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

func FuzzReplicaState(f *testing.F) {
	key, err := seal.NewKey()
	if err != nil {
		f.Fatal(err)
	}
	up := &upstream{common: &common{ups: New(Config{Keys: seal.NewRing(key)})}}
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
		wrapped, err := up.wrapState(c, retry(""), 7, retry(state).Params())
		id, m := up.namedReplica(c, retry(wrapped))
		if err != nil || id != 7 {
			t.Fatalf("the state names replica %v: %v", id, err)
		}
		if got, ok := mcp.RequestState(m.Params()); !ok || got != state && utf8.ValidString(state) {
			t.Errorf("the upstream receives %q, want %q", got, state)
		}
	})
}
