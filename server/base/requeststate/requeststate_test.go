package requeststate

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// hashKeys authenticates without encrypting, so that its output is constant.
type hashKeys struct{}

func (hashKeys) Seal(purpose string, aad, plain []byte) ([]byte, error) {
	sum := sha256.Sum256(slices.Concat([]byte(purpose), aad, plain))
	return slices.Concat(sum[:8], plain), nil
}

func (k hashKeys) Open(purpose string, aad, sealed []byte) ([]byte, error) {
	plain := sealed[min(8, len(sealed)):]
	if want, _ := k.Seal(purpose, aad, plain); !bytes.Equal(sealed, want) {
		return nil, errors.New("forged")
	}
	return plain, nil
}

const golden = "mcpraft-state-1.YM9MA6mGdIqjAUMicyICqAFQL3efZv3B4EKwIoUz1HiL1gICA2F2BGFzBWFuBmFjBwcIYTgD9Q"

var sealer = New(hashKeys{})

func TestFormatIsPermanent(t *testing.T) {
	address := receipt.AddressID(record.UpstreamAddress{Transport: "http", URL: "u", Host: "h", TLSName: "t", Command: "c"})
	want := Contents{[]byte(`"s"`), &receipt.Instance{Address: address, Replica: 2, Version: "v", Session: "s", Node: "n", Claim: "c", Channel: 7, Call: "8"}, true, 0}
	if text, err := sealer.Seal(record.ID{1}, &want); err != nil || text != golden {
		t.Errorf("the envelope is %s: %v", text, err)
	}
	if got, ok := sealer.Open(record.ID{1}, golden); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("the contents are %+v", got)
	}
	if _, ok := sealer.Open(record.ID{2}, golden); ok {
		t.Error("the envelope opens for another call")
	}
}

func FuzzOpen(f *testing.F) {
	for _, text := range []string{"", prefix, golden, golden + "\n", golden[:len(golden)-1]} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, ok := sealer.Open(record.ID{1}, text); ok != (text == golden) {
			t.Errorf("opening %q returned %v", text, ok)
		}
	})
}
