package auditstore

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
)

// writeBlocks writes a chain with one event in each block, and one more event in its journal.
func writeBlocks(t *testing.T, d Disk, dir string, chain Chain, blocks int) {
	t.Helper()
	w, err := d.Open(dir, chain)
	for i := 0; err == nil && i <= blocks; i++ {
		if err = w.Append(&Row{Time: 1, Action: "tools.call"}); err == nil && i < blocks {
			_, err = w.Seal()
		}
	}
	if err != nil || w.Close() != nil {
		t.Fatal(err)
	}
}

func TestImportKeepsEveryEventBetweenAnyTwoDisks(t *testing.T) {
	chain := Chain{Cluster: record.ID{1}, Name: "n1"}
	disk := func(encrypted bool) (Disk, *atrest.Store) {
		if !encrypted {
			return Plain, nil
		}
		keys, err := atrest.New(vfs.NewMem(), atrest.Settings{})
		if err != nil {
			t.Fatal(err)
		}
		return Disk{Keys: keys}, keys
	}
	for _, c := range []struct {
		from, to, byHand bool
		blocks           int
	}{{blocks: 2}, {to: true, blocks: 2}, {from: true, blocks: 2}, {true, true, false, 2}, {true, true, true, 2}, {true, true, true, 0}, {true, false, true, 2}} {
		former, formerKeys := disk(c.from)
		current, keys := disk(c.to)
		from, to := t.TempDir(), t.TempDir()
		writeBlocks(t, former, filepath.Join(from, "n1"), chain, c.blocks)
		if c.byHand {
			if err := os.CopyFS(to, os.DirFS(from)); err != nil {
				t.Fatal(err)
			}
			if err := current.CheckKeys(to); fault.Of(err) != fault.Precondition {
				t.Errorf("%+v: CheckKeys of a foreign chain = %v", c, err)
			}
		}
		if _, _, err := (Disk{Keys: atrest.Transfer{To: keys}}).Import(from, to); c.from && err == nil {
			t.Errorf("%+v: Import succeeds without the former keys", c)
		}
		if _, _, err := (Disk{Keys: atrest.Transfer{To: keys, From: []*atrest.Store{formerKeys}}}).Import(from, to); err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if err := Plain.CheckKeys(to); (err != nil) != c.to {
			t.Errorf("%+v: CheckKeys without keys = %v", c, err)
		}
		for dir, d := range map[string]Disk{from: former, to: current} {
			dir = filepath.Join(dir, "n1")
			writeBlocks(t, d, dir, chain, 1)
			if r, err := d.Verify(dir, chain, nil); err != nil || len(r.Findings) > 0 || r.Rows != uint64(c.blocks)+2 {
				t.Errorf("%+v: Verify = %+v, %v", c, r, err)
			}
		}
	}
}

func TestOnlyAcknowledgedBlocksMayBeMissing(t *testing.T) {
	chain, dir := Chain{Cluster: record.ID{1}, Name: "n1"}, t.TempDir()
	writeBlocks(t, Plain, dir, chain, 2)
	anchors := []record.AuditHead{{Chain: "n1", Block: 9, Hash: record.Hash{9}}}
	reports, _, err := CompareExcept(chain, anchors, []record.Range{{First: 4, Last: 7}}, Place{Dir: dir})
	if want := []record.Range{{First: 3, Last: 3}, {First: 8, Last: 9}}; err != nil || !slices.Equal(reports[0].Absent, want) || len(reports[0].Findings) != 2 {
		t.Errorf("CompareExcept = %+v, %v", reports[0], err)
	}
}
