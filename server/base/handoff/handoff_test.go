package handoff

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/raftnode/peer"
)

type noPeers struct{ Peers }

func (noPeers) Handle(uint16, peer.Handler) {}

func TestHiddenEntryIsFoundOnlyWithAValue(t *testing.T) {
	table := New(noPeers{}, func() []string { return nil })
	defer table.Close()
	e := table.Add(Offer{})
	if e.SetHidden(true); table.Get(t.Context(), Query{}).Found {
		t.Error("a hidden entry was found")
	}
	if e.SetHidden(false); !table.Get(t.Context(), Query{}).Found {
		t.Error("the entry remains hidden")
	}
	e.SetHidden(true)
	if e.Fill([]byte("result"), time.Hour); string(table.Get(t.Context(), Query{}).Value) != "result" {
		t.Error("the value was not found")
	}
}
