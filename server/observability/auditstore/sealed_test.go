package auditstore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func TestRowsAreSealedGivenANewKeyAndPlainAgain(t *testing.T) {
	dir, chain := t.TempDir(), Chain{Cluster: record.ID{1}, Name: "n1"}
	place := atrest.Place{FS: vfs.NewMem()}
	settings := atrest.Settings{Mode: atrest.Encrypt, Roots: seal.NewRing(must(seal.NewKey()))}
	keys := must(atrest.Create(place, settings, true))
	rows := uint64(0)
	// life leaves one more row in a block and one in a journal, after all was brought to the keys of d.
	life := func(d Disk) {
		t.Helper()
		w := must(d.Open(dir, chain))
		for step := must(w.Reseal("")); step.Segment != ""; {
			step = must(w.Reseal(step.Segment))
		}
		err := w.Append(&Row{Time: 1, User: "planted"})
		must(w.Seal())
		if err := errors.Join(err, w.Append(&Row{Time: 1, User: "planted"}), w.Close()); err != nil {
			t.Fatal(err)
		}
		rows += 2
		var want seal.KeyID
		if d.sealing() {
			want = keys.Report().Keys[len(keys.Report().Keys)-1].ID()
		}
		under := atrest.Measure(atrest.Part{Measure: func(tally atrest.Tally) { Measure(dir, tally) }})
		if under[want] != must(Size(dir)) {
			t.Errorf("the bytes are under %v, want all under %v", under, want)
		}
		if report := must(d.Verify(dir, chain, nil)); len(report.Findings) > 0 || report.Rows != rows-1 {
			t.Fatalf("%+v, want %d rows and no finding", report, rows-1)
		}
	}
	life(Plain)
	if n := plainRows(t, dir); n != 2 {
		t.Fatalf("%d plain rows are found without keys, want 2", n)
	}
	life(Disk{keys})
	if n := plainRows(t, dir); n != 0 {
		t.Errorf("%d rows are plain", n)
	}
	if _, err := Plain.Verify(dir, chain, nil); fault.Of(err) != fault.Forbidden {
		t.Errorf("without keys: %v; want to be told that they are needed", err)
	}
	if err := errors.Join(keys.Follow(1), keys.Follow(2)); err != nil {
		t.Fatal(err)
	}
	life(Disk{keys})
	if err := keys.Settle(t.Context(), 1); err != nil { // gives up the first key
		t.Fatal(err)
	}
	life(Disk{must(atrest.Open(place, settings))})
	w := must(Disk{keys}.Open(dir, chain))
	if n := must(w.Erase(func(r *Row) bool { return r.Number == 2 }, record.ErasureOf("planted"))); n != 1 || w.Close() != nil || plainRows(t, dir) != 0 {
		t.Errorf("%d rows were erased, want 1, and the others sealed", n)
	}
	settings.Mode = atrest.Decrypt
	life(Disk{must(atrest.Open(place, settings))})
	life(Plain)
}

// plainRows counts the rows that can be read from dir without a key.
func plainRows(t *testing.T, dir string) (n int) {
	for _, path := range must(filepath.Glob(filepath.Join(dir, journalPrefix+"*"))) {
		n += bytes.Count(must(os.ReadFile(path)), []byte("planted"))
	}
	for _, path := range must(segmentsOf(dir)) {
		s := must(openSegment(path))
		for b, err := s.next(nil); err != io.EOF; b, err = s.next(nil) {
			if plain, err := unpacker.DecodeAll(b.packed, nil); err == nil || b.users != anyUser {
				n += max(1, bytes.Count(plain, []byte("planted")))
			}
		}
		if err := s.close(); err != nil {
			t.Fatal(err)
		}
	}
	return n
}
