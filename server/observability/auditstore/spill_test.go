package auditstore

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A frozenFile blocks each write until thawed is closed.
type frozenFile struct {
	writableFile
	thawed chan struct{}
}

func (f frozenFile) WriteAt(p []byte, offset int64) (int, error) {
	<-f.thawed
	return f.writableFile.WriteAt(p, offset)
}

// freeze blocks the writes of r. The returned function ends that, and waits for the writer.
func freeze(r *Running) (thaw func()) {
	awaitWriter(r)
	frozen := frozenFile{r.file, make(chan struct{})}
	r.file = frozen
	return func() {
		close(frozen.thawed)
		awaitWriter(r)
	}
}

func withSpillDir(t testing.TB, dir, spillDir string) *Running {
	t.Helper()
	r, _ := Plain.OpenRunning(dir, "n1", spillDir)
	if err := r.Reserve(true); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

func callOf(user string) *Row { return &Row{User: user, Action: "tools.call"} }

// wantLeft checks the calls that the next process finds in dir.
func wantLeft(t *testing.T, dir string, wantCounted int, wantUsers ...string) {
	t.Helper()
	rows, counted := leftIn(dir)
	var users []string
	for _, row := range rows {
		users = append(users, row.User)
	}
	slices.Sort(users)
	if counted != wantCounted || !slices.Equal(users, wantUsers) {
		t.Errorf("found %q and %d counted calls, want %q and %d", users, counted, wantUsers, wantCounted)
	}
}

func wantNoFiles(t *testing.T, dir string) {
	t.Helper()
	if files := must(os.ReadDir(dir)); len(files) > 0 {
		t.Errorf("%v remains", files)
	}
}

func TestCallsOnAFrozenDiskSurviveInTheSpillFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, spillDir := t.TempDir(), t.TempDir()
		r := withSpillDir(t, dir, spillDir)
		must(r.Add(callOf("alice"), addLimit))
		ended := must(r.Add(callOf("ended"), addLimit))
		thaw := freeze(r)
		must(r.Add(callOf("bob"), addLimit))
		r.Release(ended)
		wantLeft(t, dir, 0, "alice", "bob")
		must(r.Add(callOf("carol"), addLimit))
		must(r.Add(callOf(string(make([]byte, slotBytes))), addLimit))
		wantLeft(t, dir, 1, "alice", "bob", "carol")
		if bytes.Contains(must(os.ReadFile(r.spill.path)), []byte("alice")) {
			t.Error("the spill file names a user")
		}

		imported := t.TempDir()
		if err := Plain.importRunning(dir, imported); err != nil {
			t.Error(err)
		}
		thaw()
		wantNoFiles(t, spillDir)
		wantLeft(t, dir, 1, "alice", "bob", "carol")
		wantLeft(t, imported, 1, "alice", "bob", "carol")
	})
}

func TestNextProcessMovesTheSpillFileToTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, spillDir := t.TempDir(), t.TempDir()
		killed := withSpillDir(t, dir, spillDir)
		first := must(killed.Add(callOf("ended"), addLimit))
		second := must(killed.Add(callOf("ended"), addLimit))
		defer freeze(killed)()
		killed.Release(second, first)
		must(killed.Add(callOf("bob"), addLimit))

		withSpillDir(t, dir, "")
		wantNoFiles(t, spillDir)
		wantLeft(t, dir, 0, "bob")
	})
}

func TestCallOnAFrozenDiskIsRejectedWithoutASpillFile(t *testing.T) {
	for name, spillDir := range map[string]string{"none": "", "missing": filepath.Join(t.TempDir(), "missing")} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			r := withSpillDir(t, dir, spillDir)
			thaw := freeze(r)
			time.AfterFunc(addLimit/2, thaw)
			must(r.Add(callOf("alice"), addLimit))

			thaw = freeze(r)
			for range 2 {
				if _, err := r.Add(callOf("rejected"), addLimit); err == nil {
					t.Errorf("%s: a call was accepted without an entry", name)
				}
			}
			thaw()
			must(r.Add(callOf("bob"), addLimit))
			wantLeft(t, dir, 0, "alice", "bob")
		})
	}
}

// goldenSpill returns a spill file with one entry, and the means to read it.
func goldenSpill(t testing.TB) (*spill, []byte) {
	r := reserved(t, t.TempDir())
	must(r.Add(goldenRows()[0], addLimit))
	header := make([]byte, slotBytes)
	nameSpill(header, t.TempDir())
	copy(header[spillKeyAt:], "0123456789abcdef0123456789abcdef")
	s := spillOf(header)
	if err := s.create(r.image); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.remove() })
	return s, golden(t, "spill.hex", must(s.read()))
}

func TestSpillFileKeepsItsFormat(t *testing.T) {
	s, data := goldenSpill(t)
	list, counted := Plain.parseRunning(must(s.decode(data)))
	if len(list) != 1 || counted != 0 || !reflect.DeepEqual(list[0].Row, goldenRows()[0]) {
		t.Errorf("found %+v and %d counted calls", list, counted)
	}
	data[spillRecord+50]++
	if list, counted := Plain.parseRunning(must(s.decode(data))); len(list) != 0 || counted != 1 {
		t.Errorf("with an altered entry, found %+v and %d counted calls", list, counted)
	}
	clear(data[:spillRecord])
	if must(s.decode(data)) != nil {
		t.Error("a file without a header was used")
	}
}

// Nobody can forge an entry without the key.
func FuzzSpill(f *testing.F) {
	s, data := goldenSpill(f)
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		file, _ := s.decode(data)
		if file == nil {
			return
		}
		list, _ := Plain.parseRunning(file)
		for _, u := range list {
			if u.Entry != 1 || !reflect.DeepEqual(u.Row, goldenRows()[0]) {
				t.Errorf("found %+v in slot %d", u.Row, u.Entry)
			}
		}
	})
}
