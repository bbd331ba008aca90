package fsm

import (
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// walFS reports a failed write to Pebble's write-ahead log immediately. Commits do not wait for
// that log, so Pebble would otherwise hold the error and panic in a later commit, possibly long
// after disk space was freed.
type walFS struct {
	vfs.FS
	store *store // not a func, because Pebble compares file systems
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

// preallocationShare is the inverse of the largest share of the free space that a WAL reserves.
const preallocationShare = 8

// Preallocate does nothing unless the disk has plenty of free space. Pebble reserves more than a memtable
// for each WAL, and ext4 retains a partial reservation, so an empty WAL could fill the disk.
func (f walFile) Preallocate(offset, length int64) error {
	if disk, err := f.store.o.FS.GetDiskUsage(f.store.dir); err != nil || disk.AvailBytes/preallocationShare < uint64(length) {
		return nil
	}
	return f.File.Preallocate(offset, length)
}
