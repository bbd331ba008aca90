package fsm

import (
	"fmt"
	"testing"

	"github.com/zeebo/xxh3"
)

// A filter that forgets a key makes a node create what already exists.
func TestFilterHoldsEveryKeyThatCommandsRead(t *testing.T) {
	m := smallState(t)
	again, err := loadFilter(pebbleDB(m.current.db))
	if err != nil {
		t.Fatal(err)
	}
	read := 0
	for _, p := range dump(t, m) {
		if isWriteOnly(tableID(p.key[0])) {
			continue
		}
		read++
		if !m.state.keys.mayContain(xxh3.Hash(p.key)) || !again.mayContain(xxh3.Hash(p.key)) {
			t.Errorf("key %x is not in the filter (as kept: %v, as loaded: %v)", p.key, m.state.keys.mayContain(xxh3.Hash(p.key)), again.mayContain(xxh3.Hash(p.key)))
		}
	}
	if read < 10 {
		t.Fatalf("the state has %d keys that commands read", read)
	}
}

func TestFilterRulesOutMostOtherKeys(t *testing.T) {
	f := newKeyFilter()
	for i := range 1_000_000 {
		f.add(xxh3.HashString(fmt.Sprintf("key-%d", i)))
	}
	wrong := 0
	for i := range 100_000 {
		if f.mayContain(xxh3.HashString(fmt.Sprintf("other-%d", i))) {
			wrong++
		}
	}
	if wrong > 100 {
		t.Errorf("%d of 100000 absent keys pass for present", wrong)
	}
}

func TestFilterRetainsItsKeysWhenItGrows(t *testing.T) {
	f, hash := newKeyFilter(), func(i int) uint64 { return xxh3.HashString(fmt.Sprint("key-", i)) }
	for i := range 2 * maxFewKeys {
		if f.add(hash(i)); (f.blocks != nil) != (i >= maxFewKeys) {
			t.Fatalf("%d keys have %d blocks", i+1, len(f.blocks))
		}
	}
	for i := range 2 * maxFewKeys {
		if !f.mayContain(hash(i)) {
			t.Fatalf("key %d is missing", i)
		}
	}
}
