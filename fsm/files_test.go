package fsm

import (
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// fillFiles raises an upstream's count of users with files to its limit.
func (s *script) fillFiles(d *datadriven.TestData) string {
	t := s.m.begin()
	defer pebbleBatch(t.batch).Close()
	t.index, t.term = t.meta.Index, t.meta.Term
	t.setCount(tableFilesCount.textKey(0, text(d, "files")), record.MaxFileUsers)
	if err := s.m.commit(t); err != nil {
		d.Fatalf(s.t, "%v", err)
	}
	return "ok\n"
}

func TestSlotNamesTheOwnerOfItsHome(t *testing.T) {
	ann := record.FilesID{User: record.Principal{Issuer: "corp", Subject: "ann"}}
	for _, variant := range []string{"", "7"} {
		slot := record.HomeSlot(ann, variant)
		if record.FilesOwner(slot) != ann.Owner() || record.SlotOwner(slot) != record.OwnerOf(ann.User) || record.SharedSlot(slot) {
			t.Errorf("slot %q does not belong to %s", slot, ann.Owner())
		}
	}
}
