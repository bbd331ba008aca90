package packages

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// storedLock is the example in docs/format/packages.md.
const storedLock = "01a30168707970693a6140310264332e31320358181f8b08000000000002ff4bb4b53504003d715bb504000000"

func TestAStoredLockFileOpens(t *testing.T) {
	encoded, _ := hex.DecodeString(storedLock)
	want := record.LockFile{Package: "pypi:a@1", Python: "3.12", Data: []byte("a==1")}
	if got, err := decodeLock(encoded); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func FuzzLockFile(f *testing.F) {
	encoded, _ := hex.DecodeString(storedLock)
	f.Add(encoded)
	f.Fuzz(func(t *testing.T, encoded []byte) {
		file, err := decodeLock(encoded)
		if err != nil {
			return
		}
		if encoded, err = encodeLock(file); err != nil {
			return // it exceeds the limit
		}
		if again, err := decodeLock(encoded); err != nil || !reflect.DeepEqual(again, file) {
			t.Errorf("%+v became %+v: %v", file, again, err)
		}
	})
}

func TestTheDefaultProgramIsThatOfNpxAndUvx(t *testing.T) {
	a, b := program{Path: "a"}, program{Path: "b"}
	for _, c := range []struct {
		name, bin string
		programs  map[string]program
		want      string // a path, or a part of the error
	}{
		{"npm:@s/notes@1.0.0", "", map[string]program{"other": a}, "a"},
		{"npm:@s/notes@1.0.0", "", map[string]program{"one": a, "two": a}, "a"},
		{"npm:@s/notes@1.0.0", "", map[string]program{"cli": a, "notes": b}, "b"},
		{"npm:@s/notes@1.0.0", "cli", map[string]program{"cli": a, "notes": b}, "a"},
		{"pypi:Mcp_Time@1", "", map[string]program{"httpx": a, "mcp-time": b}, "b"},
		{"pypi:time@1", "python", nil, "venv/bin/python"},
		{"pypi:time@1", "", map[string]program{"httpx": a, "mcp": b}, "which has: httpx, mcp"},
		{"npm:notes@1.0.0", "typo", map[string]program{"notes": a}, "which has: notes"},
		{"npm:library@1.0.0", "", nil, "has no program"},
	} {
		in := installation{Package: c.name, Programs: c.programs}
		if got, err := in.program(c.bin); got.Path != c.want && (err == nil || len(c.want) == 1 || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
	}
}

func TestAPackageCannotMakeTheNodeReadOtherFiles(t *testing.T) {
	dir, key := t.TempDir(), filepath.Join(t.TempDir(), "key")
	root, err := os.OpenRoot(dir)
	for _, err := range []error{err, os.WriteFile(key, []byte("secret"), 0o600), os.Symlink(key, dir+"/link"), syscall.Mkfifo(dir+"/pipe", 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	defer root.Close()
	for _, name := range []string{"link", "pipe", key} {
		if data, err := (&workspace{Root: root}).read(name, 100); err == nil {
			t.Errorf("%s: read %q", name, data)
		}
	}
}
