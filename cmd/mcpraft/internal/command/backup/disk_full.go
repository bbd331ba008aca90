package backup

import (
	"errors"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

func diskFullError(cause error) error {
	return fault.New(fault.Conflict, "cannot restore: %v", cause).WithHint("enlarge the data volume, or move its previous.N directories to another disk")
}

// exitIfFull returns the file system on which a recovery builds its state. If the disk fills, it
// discards the staged files and ends the process with an error. The database cannot return that error:
// it panics after some failed writes, and retries others forever.
func exitIfFull(a *cli.App, s *raftnode.Staging, fs vfs.FS) vfs.FS {
	if a.Abort == nil {
		return fs
	}
	return &exitingFS{FS: fs, exit: func(cause error) { a.Abort(errors.Join(diskFullError(cause), s.Close())) }}
}

// An exitingFS calls exit when a file cannot be written for lack of space. vfs.OnDiskFull does not
// check SyncData, in which an encrypted file writes its last page.
type exitingFS struct {
	vfs.FS
	exit func(cause error)
	once sync.Once
	full atomic.Bool
}

// check returns err, unless the disk is or was full. Then every caller blocks until the process ends,
// so that the database does not see its files disappear.
func (fs *exitingFS) check(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		fs.once.Do(func() {
			fs.full.Store(true)
			fs.exit(err)
		})
	} else if fs.full.Load() {
		fs.once.Do(func() {})
	}
	return err
}

func (fs *exitingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.watch(fs.FS.Create(name, category))
}

func (fs *exitingFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.watch(fs.FS.ReuseForWrite(oldname, newname, category))
}

func (fs *exitingFS) watch(f vfs.File, err error) (vfs.File, error) {
	if fs.check(err) != nil {
		return nil, err
	}
	return exitingFile{f, fs}, nil
}

type exitingFile struct {
	vfs.File
	fs *exitingFS
}

func (f exitingFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, f.fs.check(err)
}

func (f exitingFile) SyncTo(length int64) (fullSync bool, err error) {
	fullSync, err = f.File.SyncTo(length)
	return fullSync, f.fs.check(err)
}

func (f exitingFile) Sync() error     { return f.fs.check(f.File.Sync()) }
func (f exitingFile) SyncData() error { return f.fs.check(f.File.SyncData()) }
func (f exitingFile) Close() error    { return f.fs.check(f.File.Close()) }
