package auditstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

const addLimit = time.Minute

// awaitWriter waits until the file has all changes.
func awaitWriter(r *Running) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.writing {
		r.changed.Wait()
	}
}

func reserved(t testing.TB, dir string) *Running {
	t.Helper()
	r, _ := Plain.OpenRunning(dir, "n1", "")
	if err := r.Reserve(true); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

// leftIn returns what the next process finds in dir.
func leftIn(dir string) (rows []Row, counted int) {
	_, left := Plain.OpenRunning(dir, "n1", "")
	for _, u := range left {
		if u.Row == nil {
			counted -= int(u.Entry)
		} else {
			rows = append(rows, *u.Row)
		}
	}
	return rows, counted
}

// goldenRunning returns the start of a file with one entry, one counted call and a checkpoint.
func goldenRunning(t testing.TB) []byte {
	r := reserved(t, t.TempDir())
	must(r.Add(goldenRows()[0], addLimit))
	must(r.Add(&Row{User: strings.Repeat("x", slotBytes)}, addLimit))
	r.Checkpoint("n1", 7)
	awaitWriter(r)
	return must(os.ReadFile(r.path))[:slotBytes+256]
}

func padded(start []byte) []byte {
	file := make([]byte, runningBytes)
	copy(file, start)
	return file
}

func TestRunningFileKeepsItsFormat(t *testing.T) {
	made := goldenRunning(t)
	if old := golden(t, "running.hex", made); !bytes.Equal(made, old) {
		t.Errorf("the file starts with %x, want %x", made, old)
	}
	if file := padded(made); checkpointIn(file, "n1") != 7 || checkpointIn(file, "n1.2") != 0 {
		t.Error("the checkpoint is not that of its chain")
	}
}

func TestDamagedRunningFileIsCounted(t *testing.T) {
	start := goldenRunning(t)
	for name, c := range map[string]struct {
		damage        func(file []byte) []byte
		rows, counted int
	}{
		"intact":         {func(f []byte) []byte { return f }, 1, 1},
		"entry":          {func(f []byte) []byte { f[slotBytes+20]++; return f }, 0, 2},
		"torn Add":       {func(f []byte) []byte { clear(f[slotBytes:][:4]); return f }, 0, 1},
		"count":          {func(f []byte) []byte { f[countAt+1] = 9; return f }, 1, 1},
		"newer format":   {func(f []byte) []byte { putCount(f, 0); f[4] = 2; return f }, 1, 1},
		"truncated":      {func(f []byte) []byte { return f[:2*slotBytes] }, 1, 2},
		"being created":  {func([]byte) []byte { return make([]byte, 5000) }, 0, 0},
		"without a byte": {func([]byte) []byte { return nil }, 0, 0},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, runningFile), c.damage(padded(start)), 0o600); err != nil {
			t.Fatal(err)
		}
		for range 2 { // a crash before the events are written changes nothing
			rows, counted := leftIn(dir)
			if len(rows) != c.rows || counted != c.counted || len(rows) > 0 && !reflect.DeepEqual(&rows[0], goldenRows()[0]) {
				t.Errorf("%s: found %+v and %d counted calls, want %d and %d", name, rows, counted, c.rows, c.counted)
			}
			reserved(t, dir)
		}
	}
}

func TestCallsBeyondTheSlotsAreCounted(t *testing.T) {
	dir := t.TempDir()
	r, entries := reserved(t, dir), make([]Entry, runningSlots+10)
	var adding sync.WaitGroup
	for i := range entries {
		adding.Go(func() { entries[i] = must(r.Add(testRow(i), addLimit)) })
	}
	adding.Wait()
	if rows, counted := leftIn(dir); len(rows) != runningSlots || counted != 10 {
		t.Errorf("found %d entries and %d counted calls", len(rows), counted)
	}
	r.Release(entries...)
	awaitWriter(r)
	if rows, counted := leftIn(dir); len(rows)+counted > 0 || must(r.Add(testRow(0), addLimit)) < 0 {
		t.Errorf("after the release, found %d entries and %d counted calls", len(rows), counted)
	}
}

func TestClientCannotMakeItsEntryTooLarge(t *testing.T) {
	dir, long := t.TempDir(), strings.Repeat("x", 256)
	must(reserved(t, dir).Add(&Row{User: "alice", Resource: strings.Repeat(long, 4), Agent: long, Details: Details{RequestID: long, Client: long}}, addLimit))
	if rows, _ := leftIn(dir); len(rows) != 1 || rows[0].User != "alice" || rows[0].Details.RequestID != long {
		t.Errorf("found %+v", rows)
	}
}

func TestReserveRestoresTheEntriesAfterAFailedWrite(t *testing.T) {
	dir := t.TempDir()
	r := reserved(t, dir)
	released := must(r.Add(testRow(1), addLimit))
	must(r.Add(testRow(2), addLimit))
	awaitWriter(r)
	if err := errors.Join(r.file.Close(), os.Truncate(r.path, 0)); err != nil {
		t.Fatal(err)
	}
	r.Release(released)
	if _, err := r.Add(testRow(3), addLimit); !errors.Is(err, errRunningFile) {
		t.Errorf("Add = %v", err)
	}
	if err := r.Reserve(true); err != nil {
		t.Fatal(err)
	}
	must(r.Add(testRow(4), addLimit))
	if rows, counted := leftIn(dir); len(rows) != 2 || counted != 0 {
		t.Errorf("found %+v and %d counted calls", rows, counted)
	}
}

func TestEntryDoesNotAllocate(t *testing.T) {
	prereq.Inlining(t)
	r := reserved(t, t.TempDir())
	row := testRow(1)
	allocations := testing.AllocsPerRun(1000, func() { r.Release(must(r.Add(row, addLimit))) })
	if allocations > 0 {
		t.Errorf("an entry costs %v allocations", allocations)
	}
}

// BenchmarkRunning measures an entry of concurrent calls, which are released in groups as the audit log does.
func BenchmarkRunning(b *testing.B) {
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprint(callers, " callers"), func(b *testing.B) {
			r := reserved(b, b.TempDir())
			row := testRow(1)
			b.ReportAllocs()
			b.ResetTimer()
			var calling sync.WaitGroup
			for range callers {
				calling.Go(func() {
					entries := make([]Entry, 0, 128/callers)
					for range b.N / callers {
						entries = append(entries, must(r.Add(row, addLimit)))
						if len(entries) == cap(entries) {
							r.Release(entries...)
							entries = entries[:0]
						}
					}
				})
			}
			calling.Wait()
		})
	}
}

// Every slot that has a length becomes an event or is counted.
func FuzzRunning(f *testing.F) {
	f.Add(goldenRunning(f))
	f.Fuzz(func(t *testing.T, start []byte) {
		file := padded(start)
		want := int(countIn(file))
		for e := Entry(1); e <= runningSlots; e++ {
			if !isZero(slotOf(file, e)[:4]) {
				want++
			}
		}
		if list, counted := Plain.parseRunning(file); len(list)+int(counted) != want {
			t.Errorf("found %d entries and %d counted calls, want %d in all", len(list), counted, want)
		}
	})
}
