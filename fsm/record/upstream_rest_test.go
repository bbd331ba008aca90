package record

import (
	"encoding/hex"
	"reflect"
	"testing"
)

// goldenOperations is the example in docs/format/operations.md.
const goldenOperations = "0182a201616102427b7da201616202427b7d"

func TestOperationsHaveOneEncoding(t *testing.T) {
	a, b := Operation{"a", []byte("{}")}, Operation{"b", []byte("{}")}
	if got := hex.EncodeToString(EncodeOperations([]Operation{b, a})); got != goldenOperations {
		t.Errorf("got %s", got)
	}
	for name, list := range map[string][]Operation{"unsorted": {b, a}, "duplicate": {a, a}, "large": {{"a", make([]byte, MaxOperationBytes+1)}}} {
		encoded, _ := Marshal(list)
		if _, err := DecodeOperations(encoded); err == nil {
			t.Errorf("%s operations are accepted", name)
		}
	}
}

func FuzzDecodeOperations(f *testing.F) {
	golden, _ := hex.DecodeString(goldenOperations)
	f.Add(golden)
	f.Fuzz(func(t *testing.T, data []byte) {
		list, err := DecodeOperations(data)
		if err != nil {
			return
		}
		if again, err := DecodeOperations(EncodeOperations(list)); err != nil || !reflect.DeepEqual(again, list) {
			t.Errorf("%v became %v, %v", list, again, err)
		}
	})
}
