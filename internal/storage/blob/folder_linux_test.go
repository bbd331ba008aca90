package blob

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestARenameWithoutLinksNeverReplaces(t *testing.T) {
	dir := t.TempDir()
	for i, want := range []error{nil, fs.ErrExist} {
		from := filepath.Join(dir, "from")
		if err := os.WriteFile(from, []byte{byte(i)}, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := renameNew(from, filepath.Join(dir, "to")); !errors.Is(err, want) {
			t.Errorf("rename %d: %v, want %v", i, err, want)
		}
	}
	if data, err := os.ReadFile(filepath.Join(dir, "to")); err != nil || data[0] != 0 {
		t.Errorf("the file holds %v, %v", data, err)
	}
}
