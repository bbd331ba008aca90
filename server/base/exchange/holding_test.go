package exchange

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestARecordBelongsToOneHolder(t *testing.T) {
	ann := record.Principal{Issuer: "corp", Subject: "ann"}
	ops := []record.Principal{{Issuer: "corp", Subject: "ops"}}
	root := []record.Principal{{Issuer: record.TokenIssuer, Subject: "bootstrap"}}
	delegate := func(creators []record.Principal, holder record.Holder) *Caller {
		return &Caller{Principal: ann, Creators: creators, Delegated: true, Holding: record.Holding{Holder: holder}}
	}
	// The callers of each row are one holder.
	holders := [][]*Caller{
		{{Principal: record.Principal{Issuer: "corp", Subject: "bob"}}},
		{{Principal: ann, Holding: record.Holding{Holder: record.Holder{Term: 7}}}},
		{delegate(ops, record.ImpliedDelegate(ops)), delegate(root, record.ImpliedDelegate(ops))},
		{delegate(root, record.ImpliedDelegate(root))},
		{delegate(ops, record.Holder{Delegate: 3}), delegate(root, record.Holder{Delegate: 3})},
	}
	for i, writers := range holders {
		for _, writer := range writers {
			by := record.Party{Principal: writer.Principal, Creators: writer.Creators}
			for j, readers := range holders {
				for _, reader := range readers {
					if got := reader.Holds(by, writer.StoredHolder(), 10); got != (i == j) {
						t.Errorf("holder %d holds a record of holder %d: %t", j, i, got)
					}
				}
			}
		}
	}
	later := &Caller{Principal: ann, Holding: record.Holding{Since: 11}}
	if later.Holds(record.Party{Principal: ann}, record.Holder{}, 10) {
		t.Error("a caller holds a record from before it got its ID")
	}
}
