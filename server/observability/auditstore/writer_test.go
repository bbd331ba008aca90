package auditstore

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// write appends so many rows, in blocks of as many, and gives them back.
func write(t testing.TB, w *Writer, rows, each int) (written []Row) {
	t.Helper()
	for range rows / each {
		var batch []*Row
		for range each {
			batch = append(batch, testRow(int(w.next)+len(batch)))
		}
		if err := w.Append(batch...); err != nil {
			t.Fatal(err)
		}
		for _, r := range batch {
			written = append(written, *r)
		}
		if _, err := w.Seal(); err != nil {
			t.Fatal(err)
		}
	}
	return written
}

// newestSegment is the path of the newest segment in dir, and what it has.
func newestSegment(t testing.TB, dir string) (path string, data []byte) {
	t.Helper()
	paths, err := segmentsOf(dir)
	if err != nil || len(paths) == 0 {
		t.Fatalf("%v, %v", paths, err)
	}
	path = paths[len(paths)-1]
	if data, err = os.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	return path, data
}

// Wherever the process ends while it writes a segment, the next one goes on behind the last whole block,
// and nothing seems altered.
func TestWriterGoesOnBehindATornWrite(t *testing.T) {
	dir := t.TempDir()
	written := write(t, openWriter(t, dir), 6, 2)
	path, data := newestSegment(t, dir)
	for size := 0; size < len(data); size += 7 {
		if err := os.WriteFile(path, data[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		if r, err := Plain.Verify(dir, testChain, nil); err != nil || len(r.Findings) > 0 {
			t.Fatalf("cut off at %d of %d: %+v, %v", size, len(data), r, err)
		}
		w := openWriter(t, dir)
		head := w.Head()
		left := int(head.Last())
		if size < int((&header{chain: testChain}).length()) {
			left = 0
		}
		more := write(t, w, 2, 2)
		if got, want := rowsIn(t, dir), append(written[:left:left], more...); !reflect.DeepEqual(got, want) {
			t.Fatalf("cut off at %d of %d: %d rows, want %d", size, len(data), len(got), len(want))
		}
		if r, err := Plain.Verify(dir, testChain, nil); err != nil || len(r.Findings) > 0 {
			t.Fatalf("cut off at %d of %d, gone on: %+v, %v", size, len(data), r, err)
		}
	}
}

// A damaged byte costs the block that it is in, and no other, also in the newest segment.
func TestDamageCostsOneBlock(t *testing.T) {
	dir := t.TempDir()
	written := write(t, openWriter(t, dir), 10, 2)
	path, data := newestSegment(t, dir)
	last := bytes.LastIndex(data, []byte(blockMagic))
	for i := 0; i < last; i += 3 {
		changed := bytes.Clone(data)
		changed[i] ^= 0xff
		if err := os.WriteFile(path, changed, 0o600); err != nil {
			t.Fatal(err)
		}
		if i == len(segmentMagic) { // the format
			continue
		}
		w := openWriter(t, dir)
		if head := w.Head(); head.Last() != 10 {
			t.Fatalf("byte %d: the chain ends with row %d, want 10", i, head.Last())
		}
		read, errs := 0, 0
		for b, err := range Plain.Blocks(dir, nil) {
			if err != nil {
				errs++
				continue
			}
			read += int(b.Rows)
		}
		if want := len(written) - 2; read < want || errs != 1 {
			t.Fatalf("byte %d: %d rows and %d errors, want %d and 1", i, read, errs, want)
		}
	}
}

// full is a file that takes nothing, as on a full disk.
func full(t *testing.T) *os.File {
	t.Helper()
	f, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		prereq.Missing(t, "this test needs /dev/full: %v", err)
	}
	return f
}

// Rows wait while the disk is full, and are there once when it has room.
func TestRowsWaitWhileTheDiskIsFull(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	want := write(t, w, 2, 1)
	for range 3 {
		row := testRow(9)
		if err := w.Append(row); err != nil {
			t.Fatal(err)
		}
		want = append(want, *row)
		disk := w.segment
		w.segment = full(t)
		if blocks, err := w.Seal(); err == nil || len(blocks) > 0 {
			t.Fatalf("%d blocks on a full disk, %v", len(blocks), err)
		}
		w.segment = disk
	}
	if journals, _ := filepath.Glob(filepath.Join(dir, journalPrefix+"*")); len(journals) != 2 {
		t.Errorf("%d journals, want 2 however long the disk is full", len(journals))
	}
	again := openWriter(t, dir) // as after the end of the process
	for _, w := range []*Writer{w, again} {
		if rows, size := w.Waiting(); rows != 3 || size == 0 {
			t.Errorf("%d rows wait, want 3", rows)
		}
	}
	if _, err := again.Seal(); err != nil {
		t.Fatal(err)
	}
	if got := rowsIn(t, dir); !reflect.DeepEqual(got, want) {
		t.Errorf("%d rows, want %d", len(got), len(want))
	}
}

// What Append has refused is not there, and the next rows are, also after a restart.
func TestFailedAppendLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	rows := []*Row{testRow(1), testRow(2)}
	if err := w.Append(rows[0]); err != nil {
		t.Fatal(err)
	}
	j := w.journals[0]
	disk := j.file
	j.file = full(t)
	if err := w.Append(testRow(7), testRow(8)); err == nil {
		t.Fatal("a full disk took rows")
	}
	j.file = disk
	if err := w.Append(rows[1]); err != nil {
		t.Fatal(err)
	}
	again := openWriter(t, dir)
	if _, err := again.Seal(); err != nil {
		t.Fatal(err)
	}
	if got, want := rowsIn(t, dir), []Row{*rows[0], *rows[1]}; !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// A journal that a failed Append has left longer does not bring back what another one has since.
func TestNewerJournalDecides(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	if err := w.Append(testRow(1), testRow(2), testRow(3)); err != nil {
		t.Fatal(err)
	}
	w.pending, w.next, w.writing = w.pending[:1], 2, false // rows 2 and 3 were refused, and could not be taken back
	newer := testRow(4)
	if err := w.Append(newer); err != nil {
		t.Fatal(err)
	}
	again := openWriter(t, dir)
	if _, err := again.Seal(); err != nil {
		t.Fatal(err)
	}
	if got := rowsIn(t, dir); len(got) != 2 || !reflect.DeepEqual(got[1], *newer) {
		t.Errorf("%+v", got)
	}
}

// Rows whose predecessors are gone are kept aside, and do not come back when the numbers fit by chance.
func TestRowsBehindLostBlocksAreKeptAside(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	write(t, w, 4, 2)
	if err := w.Append(testRow(5)); err != nil {
		t.Fatal(err)
	}
	path, _ := newestSegment(t, dir)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if rows, _ := openWriter(t, dir).Waiting(); rows != 0 {
		t.Errorf("%d rows wait", rows)
	}
	if r, err := Plain.Verify(dir, testChain, nil); err != nil || len(r.Findings) != 1 || !strings.HasSuffix(r.Findings[0].File, lostSuffix) {
		t.Errorf("%+v, %v", r, err)
	}
}

// A row is never refused for its length: it loses its arguments first.
func TestLongRowIsShortened(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	arguments, change, agent := testRow(1), testRow(2), testRow(3)
	arguments.Details.Arguments = bytes.Repeat([]byte("a"), MaxRow)
	change.Details.Change = bytes.Repeat([]byte("c"), MaxRow)
	agent.Agent = strings.Repeat("ä", MaxRow)
	if err := w.Append(arguments, change, agent); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Seal(); err != nil {
		t.Fatal(err)
	}
	got := rowsIn(t, dir)
	if len(got) != 3 || got[0].Details.Arguments != nil || got[0].User != arguments.User || got[1].Details.Change != nil || got[2].Agent != strings.Repeat("ä", maxText/2) {
		t.Errorf("%+v", got)
	}
}

// A block that is as full as one can be is read again.
func TestFullestBlockIsReadAgain(t *testing.T) {
	row := testRow(0)
	row.Agent = strings.Repeat("a", 100)
	rows := make([][]byte, MaxBlockRows)
	for i := range rows {
		row.Number = uint64(i) + 1
		rows[i] = row.append(nil)
		rows[i] = append(rows[i], make([]byte, MaxBlockBytes/MaxBlockRows-len(rows[i]))...)
	}
	if n := rowsPerBlock(rows); n != len(rows) {
		t.Fatalf("%d rows fit, want %d", n, len(rows))
	}
	b := newBlock(Head{First: 1}, rows)
	if b, err := ParseBlock(b.Bytes()); err != nil || b.Rows != MaxBlockRows {
		t.Fatal(err)
	}
	if _, err := b.Check(); err != nil {
		t.Error(err)
	}
}

// Old segments go while they may, also when what follows them is damaged.
func TestTrimPassesOverDamage(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	for day := range 4 {
		row := testRow(0)
		row.Time = int64(day) * 24 * 3600e6
		if err := w.Append(row); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Seal(); err != nil {
			t.Fatal(err)
		}
	}
	paths, err := segmentsOf(dir)
	if err != nil || len(paths) != 4 {
		t.Fatalf("%v, %v", paths, err)
	}
	if err := os.WriteFile(paths[1], []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if w.OldestEndsBefore(0) || !w.OldestEndsBefore(1) {
		t.Error("the oldest segment does not end at the time of its event")
	}
	removed, err := w.Trim(func(next Head, _ int64) bool { return next.Number <= 3 })
	if now, _ := segmentsOf(dir); err != nil || removed != 2 || len(now) != 2 {
		t.Errorf("%d were removed, %d are left, %v", removed, len(now), err)
	}
	if number, _, err := Floor(dir); err != nil || number != 3 {
		t.Errorf("the oldest block is %d, %v", number, err)
	}
}

// What can be erased is erased, and the damage beside it is said.
func TestEraseGoesOnBehindDamage(t *testing.T) {
	dir := t.TempDir()
	w := openWriter(t, dir)
	write(t, w, 8, 2)
	path, data := newestSegment(t, dir)
	data[bytes.Index(data, []byte(blockMagic))+fixedHead+20]++
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := w.Erase(func(r *Row) bool { return strings.HasSuffix(r.User, "alice") })
	if n != 3 || fault.Of(err) != fault.Integrity {
		t.Errorf("%d rows were erased, want 3; %v", n, err)
	}
	if r, err := Plain.Verify(dir, testChain, nil); err != nil || len(r.Findings) != 1 || r.Findings[0].Block != 1 || r.Erased != 3 {
		t.Errorf("%+v, %v", r, err)
	}
}

// Sync sees to rows that are just being made a block, and trusts no disk that has refused once until a
// block has the rows.
func TestSyncIsNotDoneBeforeAllRowsAre(t *testing.T) {
	w := openWriter(t, t.TempDir())
	if err := w.Append(testRow(1)); err != nil {
		t.Fatal(err)
	}
	w.takePending()
	j := w.journals[0]
	disk := j.file
	j.file = full(t) // cannot be synced
	if err := w.Sync(); err == nil {
		t.Error("rows that are in no block yet were not synced")
	}
	j.file = disk
	if err := w.Sync(); err == nil {
		t.Error("the disk has refused the rows, and they count as synced")
	}
	if _, err := w.Seal(); err != nil {
		t.Fatal(err)
	}
	if err := w.Sync(); err != nil {
		t.Error(err)
	}
}
