package handoff

import (
	"strconv"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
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

func TestFullTableEvictsFromTheLargestUser(t *testing.T) {
	table := New(noPeers{}, func() []string { return nil })
	defer table.Close()
	value := make([]byte, 1<<20)
	discarded := 0
	store := func(user string, key record.ID) bool {
		offer := Offer{Key: key, User: record.Principal{Subject: user}, Ended: func(bool) { discarded++ }}
		return table.Add(offer).Fill(value, time.Hour)
	}
	early, late := record.ID{1}, record.ID{2}
	store("early", early)
	stored := 1
	for user := range 20 {
		for range 16 {
			if store(strconv.Itoa(user), record.ID{}) {
				stored++
			}
		}
	}
	if !store("late", late) {
		t.Fatal("a full table has no room for a user who holds nothing")
	}
	for _, key := range []record.ID{early, late} {
		if table.Get(t.Context(), Query{Key: key}).Value == nil {
			t.Errorf("the only value of user %d is lost", key[0])
		}
	}
	remaining := len(table.entries[record.ID{}]) + 1
	if table.bytes > maxBytes || discarded == 0 || discarded != stored-remaining {
		t.Errorf("the table holds %d bytes, and has reported %d of %d evictions", table.bytes, discarded, stored-remaining)
	}
}
