package atrest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

const (
	copyFile  = "sealing.tmp" // temporary file in the data directory for the copy in progress
	copyChunk = 64 * payloadBytes
	syncEvery = 16 * copyChunk // keeps a write-back backlog from delaying Raft log syncs
	maxRounds = 8              // maximum passes over all files if renames keep occurring
	maxDepth  = 8              // maximum directory depth
)

// Files returns the Part for the files in dirs, which must be written through FS.
func (s *Store) Files(dirs ...string) Part {
	return Part{
		Measure: func(tally Tally) { s.fs.measure(dirs, tally) },
		Reseal:  func(did Did) error { return s.fs.resealAll(dirs, did) },
	}
}

// measure reports the size and key of each file to tally. It skips unreadable files; Reseal reports
// those errors.
func (fs *sealingFS) measure(dirs []string, tally Tally) {
	_ = fs.walk(dirs, maxDepth, func(name string, info vfs.FileInfo) error {
		if info.IsDir() || info.Size() == 0 { // opening and closing a lock file would release the lock
			return nil
		}
		if src, err := fs.source(name); err == nil {
			id := src.keyID()
			tally(id[:], info.Size())
			_ = src.file.Close() // read-only
		}
		return nil
	})
}

// walk visits paths recursively, each directory after its contents. It skips files that disappear
// during the walk.
func (fs *sealingFS) walk(paths []string, depth int, visit func(string, vfs.FileInfo) error) error {
	if depth == 0 && len(paths) > 0 {
		return fmt.Errorf("%s is nested more than %d directories deep", paths[0], maxDepth)
	}
	for _, path := range paths {
		info, err := fs.FS.Stat(path)
		if err == nil && info.IsDir() {
			var names []string
			names, err = fs.FS.List(path)
			for i := range names {
				names[i] = fs.PathJoin(path, names[i])
			}
			err = cmp.Or(err, fs.walk(names, depth-1, visit))
		}
		if err == nil {
			err = visit(filepath.Clean(path), info)
		}
		if err != nil && !errors.Is(err, iofs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// resealAll reseals all files. A pass can miss a file that is renamed concurrently, so resealAll
// repeats until a pass completes without a rename.
func (fs *sealingFS) resealAll(dirs []string, did Did) error {
	visit := func(name string, info vfs.FileInfo) error {
		switch {
		case info.IsDir(): // a removed file must not reappear after a crash, once its key is dropped
			return durable.SyncDir(fs.FS, name)
		case info.Size() == 0: // opening and closing a lock file would release the lock
			return nil
		}
		return fs.reseal(name, info.Size(), did)
	}
	for range maxRounds {
		before := fs.moved() // also waits for a file that is being created with the old key
		if err := fs.walk(dirs, maxDepth, visit); err != nil {
			return err
		}
		if fs.moved() == before {
			return nil
		}
	}
	return fault.New(fault.Unavailable, "files were renamed during each of %d scans", maxRounds)
}

func (fs *sealingFS) moved() uint64 {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.moves
}

// reseal replaces a file with a rewritten copy, unless the file already matches the current mode
// and key.
func (fs *sealingFS) reseal(name string, size int64, did Did) (err error) {
	writer := fs.beginCopy(name)
	src, err := fs.source(name)
	if err != nil {
		return err
	}
	defer src.file.Close()
	if src.keyID() == fs.store.target() {
		return did(size, 0)
	}
	c, err := fs.newCopy(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.end()) }()
	if err := c.take(src, did); err != nil {
		return err
	}
	if err := c.sync(); err != nil {
		return err
	}
	if err := failpoint.Eval("atrest/copied"); err != nil {
		return err
	}
	if writer != nil {
		return c.succeed(writer)
	}
	return c.replace()
}

// beginCopy records that name is being copied. It returns the file's open writer, or nil.
func (fs *sealingFS) beginCopy(name string) (writer *file) {
	fs.removing.Lock()
	defer fs.removing.Unlock()
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.copying = name
	for f, writes := range fs.open {
		if writes && f.name == name {
			return f
		}
	}
	return nil
}

// A fileCopy is the replacement for a file that is being resealed. The copy is written to a
// temporary path, synced, and renamed over the original. Open readers and any writer then switch to
// the copy.
type fileCopy struct {
	fs        *sealingFS
	name      string // path of the original
	path      string // temporary path, until the rename
	file      vfs.File
	sink      *sink // nil if the copy is plaintext
	size      int64 // plaintext bytes copied so far
	replaced  bool  // the copy has been renamed over the original
	handedOff bool  // the original's writer now owns the copy
}

func (fs *sealingFS) newCopy(name string) (c *fileCopy, err error) {
	c = &fileCopy{fs: fs, name: name, path: fs.PathJoin(fs.store.place.Dir, copyFile)}
	if c.file, err = fs.FS.Create(c.path, vfs.WriteCategoryUnspecified); err != nil || !fs.store.Sealing() {
		return c, err
	}
	if c.sink, err = fs.store.newSink(c.file); err != nil {
		return nil, errors.Join(err, fs.FS.Remove(c.path))
	}
	return c, nil
}

func (c *fileCopy) writer() io.WriteCloser {
	if c.sink == nil {
		return c.file
	}
	return c.sink
}

func (c *fileCopy) sync() error {
	if c.sink == nil {
		return c.file.Sync()
	}
	return c.sink.sync(vfs.File.Sync)
}

// take copies the part of src that has not been copied yet.
func (c *fileCopy) take(src *source, did Did) error {
	chunk := make([]byte, min(copyChunk, max(1, src.size-c.size)))
	for {
		n, failure := src.next(chunk, c.size)
		if failure != nil && failure != io.EOF {
			return failure
		}
		if _, err := c.writer().Write(chunk[:n]); err != nil {
			return err
		}
		if c.size += int64(n); n > 0 && c.size%syncEvery == 0 {
			if err := c.sync(); err != nil {
				return err
			}
		}
		if err := did(int64(n), int64(n)); err != nil || failure == io.EOF {
			return err
		}
	}
}

// succeed replaces a file that is open for writing. It blocks the writer w, copies the bytes
// written since the copy began, and switches w to the copy.
func (c *fileCopy) succeed(w *file) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.sink.err != nil {
		return w.sink.err
	}
	src, err := c.fs.source(c.name)
	if err != nil {
		return err
	}
	defer src.file.Close()
	if err := c.take(src, func(int64, int64) error { return nil }); err != nil {
		return err
	}
	if c.size != w.sink.offset {
		if !c.wanted() {
			return nil
		}
		return damaged("%s: only %d of the %d bytes written can be read", c.name, c.size, w.sink.offset)
	}
	if err := c.sync(); err != nil {
		return err
	}
	err = c.replace()
	if !c.replaced || w.closed {
		return err
	}
	former := w.sink
	c.sink.pending, c.sink.err = former.pending, err // if the rename may not be durable, the writer's next sync must fail
	w.sink, c.handedOff = c.sink, true
	_ = former.file.Close() // already unlinked, and the copy has all its data
	return err
}

func (c *fileCopy) wanted() bool {
	c.fs.mu.Lock()
	defer c.fs.mu.Unlock()
	return c.fs.copying == c.name
}

// replace renames the copy over the original, unless the original was removed or renamed. It
// switches open readers to the copy so that the original's disk space is freed immediately.
func (c *fileCopy) replace() error {
	readers, err := c.rename()
	if !c.replaced {
		return err
	}
	if err := failpoint.Eval("atrest/renamed"); err != nil {
		return err
	}
	if err := durable.SyncDir(c.fs.FS, c.fs.PathDir(c.name)); err != nil {
		return err
	}
	for _, f := range readers {
		c.moveOver(f)
	}
	return nil
}

func (c *fileCopy) rename() (readers []*file, err error) {
	fs := c.fs
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.copying != c.name {
		return nil, nil
	}
	if err := fs.FS.Rename(c.path, c.name); err != nil {
		return nil, err
	}
	c.replaced = true
	for f, writes := range fs.open {
		if !writes && f.name == c.name {
			readers = append(readers, f)
		}
	}
	return readers, nil
}

// moveOver switches f to the copy. On failure, f keeps reading the original.
func (c *fileCopy) moveOver(f *file) {
	src, err := c.fs.source(c.name)
	if err != nil {
		return
	}
	f.mu.Lock()
	if !f.closed && c.wanted() { // otherwise the name may now refer to another file
		f.source, src = src, f.source
	}
	f.mu.Unlock()
	_ = src.file.Close() // read-only
}

// end closes the copy, and removes it if it did not replace the original.
func (c *fileCopy) end() error {
	if c.handedOff {
		return nil
	}
	err := c.writer().Close()
	if c.replaced {
		return err
	}
	return c.fs.FS.Remove(c.path)
}
