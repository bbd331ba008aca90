package keyed

import (
	"slices"
	"strconv"
	"testing"
)

func TestPendingReportsEachKeyOnce(t *testing.T) {
	var p Pending
	for _, key := range []string{"a", "b", "a"} {
		p.Add(key)
	}
	keys, all := p.Take()
	slices.Sort(keys)
	if all || !slices.Equal(keys, []string{"a", "b"}) {
		t.Errorf("got %v and all=%v, want a and b", keys, all)
	}
	if keys, all := p.Take(); all || len(keys) > 0 {
		t.Errorf("the second call got %v and all=%v", keys, all)
	}
}

func TestPendingReportsAllKeysBeyondItsLimit(t *testing.T) {
	var p Pending
	for i := range maxPending + 2 {
		p.Add(strconv.Itoa(i))
	}
	if keys, all := p.Take(); !all || len(keys) > 0 {
		t.Errorf("got %d keys and all=%v", len(keys), all)
	}
}

func TestNotifyWakesOnlyTheSubscribersOfItsKey(t *testing.T) {
	var s Signals
	a, cancelA := s.Subscribe("a")
	b, cancelB := s.Subscribe("b")
	s.Notify("a")
	if len(a) != 1 || len(b) != 0 {
		t.Errorf("a has %d notifications, and b has %d", len(a), len(b))
	}
	s.NotifyAll()
	if len(b) != 1 {
		t.Error("NotifyAll did not wake b")
	}
	cancelA()
	cancelB()
	if len(s.subscribers) > 0 {
		t.Errorf("canceled subscriptions remain: %v", s.subscribers)
	}
}
