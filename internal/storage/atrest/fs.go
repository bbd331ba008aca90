package atrest

import (
	"errors"
	"path/filepath"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A sealingFS is a file system whose files are written once, sequentially. It tracks open files,
// renames and removals so that a file can be resealed while it is in use.
type sealingFS struct {
	vfs.FS
	store *Store

	removing sync.RWMutex // read-locked during removals, so that no copy starts in the middle of one

	// mu is held while a file is created, renamed or linked. It is never held during a sync.
	mu      sync.Mutex
	open    map[*file]bool // true if open for writing
	moves   uint64         // number of renames and links
	copying string         // file being resealed; "" if none, or if it was removed or renamed
}

func newSealingFS(inner vfs.FS, s *Store) *sealingFS {
	return &sealingFS{FS: inner, store: s, open: make(map[*file]bool)}
}

func (fs *sealingFS) Unwrap() vfs.FS { return fs.FS }

func (fs *sealingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.create(name, category)
	if err != nil || !fs.store.Sealing() {
		return f, err
	}
	if err := f.SyncData(); err != nil { // make the header durable
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (fs *sealingFS) create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.markRemoved(name)
	inner, err := fs.FS.Create(name, category)
	if err != nil || !fs.store.Sealing() {
		return inner, err
	}
	sink, err := fs.store.newSink(inner)
	if err != nil {
		return nil, errors.Join(err, fs.FS.Remove(name))
	}
	f := &file{fs: fs, name: filepath.Clean(name), sink: sink}
	fs.open[f] = true
	return f, nil
}

// ReuseForWrite removes oldname and creates newname, because pages are never overwritten.
func (fs *sealingFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := fs.Remove(oldname); err != nil {
		return nil, err
	}
	return fs.Create(newname, category)
}

func (fs *sealingFS) OpenReadWrite(string, vfs.DiskWriteCategory, ...vfs.OpenOption) (vfs.File, error) {
	return nil, errInPlace
}

func (fs *sealingFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	// Register the file before opening it, and keep it locked until it is open, so that a
	// concurrent reseal finds it and can switch it to the copy.
	f := &file{fs: fs, name: filepath.Clean(name)}
	f.mu.Lock()
	defer f.mu.Unlock()
	fs.mu.Lock()
	fs.open[f] = false
	fs.mu.Unlock()
	var err error
	if f.source, err = fs.source(name, options...); err != nil {
		f.closed = true
		fs.untrack(f)
		return nil, err
	}
	return f, nil
}

func (fs *sealingFS) source(name string, options ...vfs.OpenOption) (*source, error) {
	inner, err := fs.FS.Open(name, options...)
	if err != nil {
		return nil, err
	}
	return fs.store.openSource(name, inner)
}

func (fs *sealingFS) untrack(f *file) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	delete(fs.open, f)
}

// Stat returns file information with the size of the plaintext.
func (fs *sealingFS) Stat(name string) (vfs.FileInfo, error) {
	info, err := fs.FS.Stat(name)
	if err != nil || info.IsDir() || info.Size() == 0 { // opening and closing a lock file would release the lock
		return info, err
	}
	src, err := fs.source(name)
	if err != nil {
		return nil, err
	}
	return plainInfo{info, src.size}, src.file.Close()
}

func (fs *sealingFS) Remove(name string) error { return fs.remove(name, fs.FS.Remove) }

func (fs *sealingFS) RemoveAll(name string) error { return fs.remove(name, fs.FS.RemoveAll) }

// remove deletes name using by. It releases mu first, because freeing a large file is slow and
// would block Open.
func (fs *sealingFS) remove(name string, by func(string) error) error {
	fs.removing.RLock()
	defer fs.removing.RUnlock()
	fs.mu.Lock()
	fs.markRemoved(name)
	fs.mu.Unlock()
	return by(name)
}

func (fs *sealingFS) Rename(oldname, newname string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if err := fs.FS.Rename(oldname, newname); err != nil {
		return err
	}
	fs.markRemoved(newname)
	oldname, newname = filepath.Clean(oldname), filepath.Clean(newname)
	for f := range fs.open {
		if within(f.name, oldname) {
			f.name = newname + f.name[len(oldname):]
		}
	}
	fs.markRemoved(oldname)
	fs.moves++
	return nil
}

func (fs *sealingFS) Link(oldname, newname string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.moves++
	return fs.FS.Link(oldname, newname)
}

// markRemoved records that path, and everything below it, was removed, renamed or replaced. The
// caller must hold fs.mu.
func (fs *sealingFS) markRemoved(path string) {
	path = filepath.Clean(path)
	if within(fs.copying, path) {
		fs.copying = ""
	}
	for f := range fs.open {
		if within(f.name, path) {
			f.name = ""
		}
	}
}

// within reports whether name is path or is below path.
func within(name, path string) bool {
	rest, ok := strings.CutPrefix(name, path)
	return ok && (rest == "" || rest[0] == filepath.Separator)
}
