package atrest

import (
	"errors"
	"io"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A file is open for either reading or writing. Settle may replace the underlying disk file with
// another that has the same plaintext.
type file struct {
	fs   *sealingFS
	name string // guarded by fs.mu

	mu       sync.RWMutex // held exclusively for writes, for Read, and to replace source or sink
	source   *source      // nil if open for writing
	sink     *sink        // nil if open for reading
	position int64        // offset of the next Read
	closed   bool
}

var (
	errNotReadable = errors.New("atrest: the file is open for writing")
	errNotWritable = errors.New("atrest: the file is open for reading")
	errInPlace     = errors.New("atrest: a sealed file is never written in place")
)

func (f *file) inner() vfs.File {
	if f.sink != nil {
		return f.sink.file
	}
	return f.source.file
}

func (f *file) Read(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.source == nil {
		return 0, errNotReadable
	}
	n, err := f.source.next(p, f.position)
	f.position += int64(n)
	if n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

func (f *file) ReadAt(p []byte, offset int64) (int, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.source == nil {
		return 0, errNotReadable
	}
	return f.source.ReadAt(p, offset)
}

// writing calls use with the sink while holding f.mu.
func (f *file) writing(use func(*sink) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.sink == nil {
		return errNotWritable
	}
	return use(f.sink)
}

func (f *file) Write(p []byte) (n int, err error) {
	err = f.writing(func(k *sink) error { n, err = k.Write(p); return err })
	return n, err
}

func (f *file) WriteAt([]byte, int64) (int, error) { return 0, errInPlace }

func (f *file) Sync() error {
	return f.writing(func(k *sink) error { return k.sync(vfs.File.Sync) })
}

func (f *file) SyncData() error {
	return f.writing(func(k *sink) error { return k.sync(vfs.File.SyncData) })
}

// SyncTo starts write-back of whole pages. It never reports a full sync, because the last bytes may
// still be buffered.
func (f *file) SyncTo(length int64) (fullSync bool, err error) {
	return false, f.writing(func(k *sink) error {
		_, err := k.file.SyncTo(min(onDisk(length), (k.pages+1)*pageBytes))
		return err
	})
}

// onDisk returns the disk offset of the page that holds the given plaintext offset, assuming that
// all earlier pages are full.
func onDisk(offset int64) int64 { return (offset/payloadBytes + 1) * pageBytes }

func (f *file) Preallocate(offset, length int64) error {
	return f.writing(func(k *sink) error { return k.file.Preallocate(onDisk(offset), onDisk(length)) })
}

func (f *file) Prefetch(offset, length int64) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.source != nil && f.source.key != nil {
		offset, length = onDisk(offset), onDisk(length)
	}
	return f.inner().Prefetch(offset, length)
}

// Fd returns the descriptor of the underlying file, for I/O hints to the kernel. Without a
// descriptor, Pebble would sync when it only intends to start write-back.
func (f *file) Fd() uintptr {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.inner().Fd()
}

func (f *file) Stat() (vfs.FileInfo, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	info, err := f.inner().Stat()
	if err != nil {
		return nil, err
	}
	if f.sink != nil {
		return plainInfo{info, f.sink.size()}, nil
	}
	return plainInfo{info, f.source.size}, nil
}

func (f *file) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return fs.ErrClosed
	}
	f.closed = true
	defer f.fs.untrack(f) // must run last, after all bytes are written to the file
	if f.sink != nil {
		return f.sink.Close()
	}
	return f.source.file.Close()
}

// plainInfo is a FileInfo that reports the size of the plaintext.
type plainInfo struct {
	vfs.FileInfo
	size int64
}

func (i plainInfo) Size() int64 { return i.size }
