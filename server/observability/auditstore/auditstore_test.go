package auditstore

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

var testChain = Chain{Cluster: record.ID{1}, Name: "n1"}

func testRow(n int) *Row {
	return &Row{
		Time: int64(n) * 1000, User: "user:https://idp.example#" + []string{"alice", "bob"}[n%2], Action: "tools.call", Type: "tool", Resource: "crm/search",
		Address: "10.1.2.3", Agent: "tester/1", Details: Details{Outcome: "ok", Took: 1234, RequestID: fmt.Sprint(n), Arguments: []byte(`{"q":1}`)},
	}
}

func openWriter(t *testing.T, dir string) *Writer {
	t.Helper()
	w, err := Plain.Open(dir, testChain)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func rowsIn(t *testing.T, dir string) []Row {
	t.Helper()
	var rows []Row
	for b, err := range Plain.Blocks(dir, nil) {
		if err != nil {
			t.Fatal(err)
		}
		for row, err := range b.Read(nil) {
			if err != nil {
				t.Fatal(err)
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// Rows that were appended are there after the process has gone, once and in their order, whether a
// block had them or not.
func TestRowsSurviveTheProcess(t *testing.T) {
	dir := t.TempDir()
	var want []Row
	for life := range 5 {
		w := openWriter(t, dir) // the one before was left behind, as a killed process does
		for i := range 4 {
			rows := []*Row{testRow(len(want)), testRow(len(want) + 1)}
			if err := w.Append(rows...); err != nil {
				t.Fatal(err)
			}
			want = append(want, *rows[0], *rows[1])
			if (life+i)%3 == 0 {
				if _, err := w.Seal(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	w := openWriter(t, dir)
	if _, err := w.Seal(); err != nil {
		t.Fatal(err)
	}
	if got := rowsIn(t, dir); !reflect.DeepEqual(got, want) {
		t.Errorf("%d rows, want %d; the first is %+v", len(got), len(want), got[0])
	}
	if journals, _ := filepath.Glob(filepath.Join(dir, journalPrefix+"*")); len(journals) != 0 {
		t.Errorf("%v are left, and blocks have their rows", journals)
	}
	if r, err := Plain.Verify(dir, testChain, nil); err != nil || len(r.Findings) > 0 || r.Rows != uint64(len(want)) {
		t.Errorf("%+v, %v", r, err)
	}
}

// A copy takes blocks in their order and nothing else, and has the same rows.
func TestCopyFollowsItsChain(t *testing.T) {
	dir, copied := t.TempDir(), t.TempDir()
	w, c := openWriter(t, dir), openWriter(t, copied)
	var blocks []*Block
	for i := range 4 {
		if err := w.Append(testRow(i)); err != nil {
			t.Fatal(err)
		}
		sealed, err := w.Seal()
		if err != nil {
			t.Fatal(err)
		}
		blocks = append(blocks, sealed...)
	}
	for _, i := range []int{1, 3, 2, 1, 3} {
		b, err := ParseBlock(blocks[i].Bytes())
		if err != nil {
			t.Fatal(err)
		}
		if err, next := c.Put(b), c.Head().Number; (err == nil) != (next == b.Number) {
			t.Errorf("%v behind block %d: %v", b, next, err)
		}
	}
	if got, want := rowsIn(t, copied), rowsIn(t, dir)[1:]; !reflect.DeepEqual(got, want) {
		t.Errorf("the copy has %d rows, want %d", len(got), len(want))
	}
}

// What was erased is gone from the files, and the chain is whole.
func TestErasedRowsLeaveTheChainWhole(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	for i := range 6 {
		if err := w.Append(testRow(2*i), testRow(2*i+1)); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Seal(); err != nil {
			t.Fatal(err)
		}
	}
	before := w.Head()
	n, err := w.Erase(func(r *Row) bool { return r.User == "user:https://idp.example#bob" && r.Time < 8000 })
	if err != nil || n != 4 {
		t.Fatalf("%d rows were erased (%v), want 4", n, err)
	}
	if err := w.Append(testRow(12)); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Seal(); err != nil {
		t.Fatal(err)
	}
	anchor := record.AuditHead{Chain: "n1", Block: before.Number, Hash: before.Hash}
	if r, err := Plain.Verify(dir, testChain, []record.AuditHead{anchor}); err != nil || len(r.Findings) > 0 || r.Erased != 4 || r.Rows != 13 {
		t.Errorf("%+v, %v", r, err)
	}
	if got := len(rowsIn(t, dir)); got != 9 {
		t.Errorf("%d rows are left, want 9", got)
	}
}

// Whatever byte is changed, it is found.
func TestEveryChangedByteIsFound(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	for i := range 3 {
		if err := w.Append(testRow(i), testRow(i)); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Seal(); err != nil {
			t.Fatal(err)
		}
	}
	head := w.Head()
	anchors := []record.AuditHead{{Chain: "n1", Block: head.Number, Hash: head.Hash}}
	paths, err := segmentsOf(dir)
	if err != nil || len(paths) != 1 {
		t.Fatalf("%v, %v", paths, err)
	}
	data, err := os.ReadFile(paths[0])
	if err != nil {
		t.Fatal(err)
	}
	for i := range data {
		changed := slices.Clone(data)
		changed[i] ^= 1 << (i % 8)
		if err := os.WriteFile(paths[0], changed, 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := Plain.Verify(dir, testChain, anchors)
		if err == nil && len(r.Findings) == 0 {
			t.Errorf("byte %d of %d was changed, and nobody noticed", i, len(data))
		}
	}
}

// Every search skips through the newest segment, which can have hundreds of thousands of blocks.
func TestSkippingABlockAllocatesOnlyItsFilter(t *testing.T) {
	const blocks = 200
	dir := t.TempDir()
	write(t, openWriter(t, dir), blocks, 1)
	path, _ := newestSegment(t, dir)
	allocations := testing.AllocsPerRun(5, func() {
		s, err := Plain.OpenSegment(path, func(*Head) bool { return false })
		if err != nil {
			t.Fatal(err)
		}
		s.Close()
	})
	if allocations > blocks*3/2 {
		t.Errorf("got %.0f allocations for %d blocks, want about one for each", allocations, blocks)
	}
}
