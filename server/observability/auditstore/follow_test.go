package auditstore

import (
	"slices"
	"testing"
)

func (f *Follower) take(t *testing.T) (rows []uint64) {
	t.Helper()
	for b, err := range f.Blocks() {
		if err != nil {
			t.Fatal(err)
		}
		for row, err := range b.Read(nil) {
			if err != nil {
				t.Fatal(err)
			}
			rows = append(rows, row.Number)
		}
	}
	return rows
}

// Each block comes once, also over the end of a day and after rows were erased; who begins in the
// midst of a block gets all of it.
func TestFollowerSeesEachBlockOnce(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	const day = 24 * 3600 * 1000
	write := func(numbers ...int) {
		t.Helper()
		for _, n := range numbers {
			if err := w.Append(testRow(n)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := w.Seal(); err != nil {
			t.Fatal(err)
		}
	}
	f := Plain.Follow(dir, 0)
	expect := func(f *Follower, want ...uint64) {
		t.Helper()
		if got := f.take(t); !slices.Equal(got, want) {
			t.Errorf("rows %v, want %v", got, want)
		}
	}
	expect(f)
	write(1, 2)
	write(3)
	expect(f, 1, 2, 3)
	expect(f)
	write(4)
	write(day, day+1) // another segment
	expect(f, 4, 5, 6)
	if _, err := w.Erase(func(r *Row) bool { return r.Number == 5 }); err != nil {
		t.Fatal(err)
	}
	expect(f)
	write(day + 2)
	expect(f, 7)
	expect(Plain.Follow(dir, 1), 1, 2, 3, 4, 6, 7)
	expect(Plain.Follow(dir, 4), 6, 7)
	expect(Plain.Follow(dir, 7))
}
