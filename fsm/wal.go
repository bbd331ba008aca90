package fsm

import (
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// walFS tells at once of a write to Pebble's write-ahead log that has failed. Commits do not wait
// for that log. Pebble would keep the error to itself and panic in some later commit, when the
// disk may have had room again for a long time.
type walFS struct {
	vfs.FS
	store *store // not a func: Pebble compares file systems
}

func (fs walFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	return fs.watch(name, f), err
}

func (fs walFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(oldname, newname, category)
	return fs.watch(newname, f), err
}

func (fs walFS) watch(name string, f vfs.File) vfs.File {
	if f == nil || !strings.HasSuffix(name, ".log") {
		return f
	}
	return walFile{f, fs.store}
}

type walFile struct {
	vfs.File
	store *store
}

func (f walFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	if err != nil {
		f.store.fail(err)
	}
	return n, err
}
