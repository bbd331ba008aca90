package peerproto

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

const goldenResponse = "a202a2010202a2020705626e3103a2010102616d"

func TestCallResponseFormat(t *testing.T) {
	declined := receipt.Receipt{Status: receipt.Declined, Instance: receipt.Instance{Replica: 7, Node: "n1"}}
	want := NewCallResponse(nil, declined, fault.New(1, "m"))
	if data, err := record.Encode(want); err != nil || hex.EncodeToString(data) != goldenResponse {
		t.Errorf("the encoding is %x: %v", data, err)
	}
	data, _ := hex.DecodeString(goldenResponse)
	var got CallResponse
	if err := record.DecodeMessage(data, &got); err != nil || !reflect.DeepEqual(got, want) || got.Receipt.MayHaveRun() {
		t.Errorf("it decodes to %+v: %v", got, err)
	}
}

func FuzzCallResponse(f *testing.F) {
	data, _ := hex.DecodeString(goldenResponse)
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second CallResponse
		if record.DecodeMessage(data, &first) != nil {
			return
		}
		again, _ := record.Encode(&first)
		if err := record.DecodeMessage(again, &second); err != nil || second.Receipt != first.Receipt {
			t.Errorf("%+v became %+v: %v", first, second, err)
		}
	})
}
