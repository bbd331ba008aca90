package fsm

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestApprovalIDsAreNotReusedAfterARecovery(t *testing.T) {
	request := func(m *Machine, binding byte) record.ApprovalID {
		t.Helper()
		a := record.Approval{Binding: record.ID{binding}, Server: "crm", Tool: "refund", Guardrails: []string{"g"}, Needed: 1, DecideWithin: 1000, UseWithin: 1000}
		a.Requester.Principal = record.Principal{Issuer: "corp", Subject: "ann"}
		accepted(t, m, &RequestApproval{Approval: a, Arguments: []byte("a")})
		v, err := m.View()
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		if a, err = v.ApprovalWith(0, a.Binding); err != nil {
			t.Fatal(err)
		}
		return a.ID
	}
	original := smallState(t)
	backup := snapshotBytes(t, original)
	issued := map[record.ApprovalID]bool{request(original, 1): true}
	for salt := range uint32(2) {
		fs := vfs.NewMem()
		_, err := Seed("state", testOptions(t, fs), Origin{Stream: bytes.NewReader(backup), Settle: func(m Meta) (Meta, error) {
			m.Timeline = record.Timeline{Number: 2, Salt: salt}
			return m, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		restored := openTest(t, fs)
		first, second := request(restored, 2), request(restored, 3)
		if issued[first] || second != first+1 {
			t.Errorf("a recovery issued %v and %v after %v", first, second, issued)
		}
		issued[first] = true
		closeTest(t, restored)
	}
}
