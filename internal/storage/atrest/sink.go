package atrest

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A sink writes a sealed file sequentially. It is not safe for concurrent use. After an error it
// stops writing, because the state on disk is unknown and a page must never be written twice.
type sink struct {
	file    vfs.File
	key     *fileKey
	pending []byte // buffered plaintext; less than one page
	offset  int64  // plaintext offset of pending
	pages   int64  // number of pages written
	synced  int64  // number of pages known to be durable
	err     error
}

// newSink takes ownership of an empty file and writes its header. The caller must sync the file
// before writing more, because pages without a header would look like a plaintext file.
func (s *Store) newSink(file vfs.File) (*sink, error) {
	key, err := newFileKey(s.set.Load().current())
	if err == nil {
		_, err = file.Write(key.headPage())
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &sink{file: file, key: key}, nil
}

func (k *sink) size() int64 { return k.offset + int64(len(k.pending)) }

func (k *sink) Write(p []byte) (int, error) {
	total := len(p)
	b := spareBuffers.Get().(*buffers)
	defer spareBuffers.Put(b)
	run := b.pages[:0]
	for k.err == nil && len(k.pending)+len(p) >= payloadBytes {
		take := payloadBytes - len(k.pending)
		plain := p[:take]
		if len(k.pending) > 0 {
			plain = append(k.pending, plain...)
			k.pending = plain[:0]
		}
		if p, run = p[take:], k.appendPage(b, run, plain); len(run) == cap(run) {
			k.write(run)
			run = run[:0]
		}
	}
	if k.write(run); k.err != nil {
		return 0, k.err
	}
	k.pending = append(k.pending, p...)
	return total, nil
}

func (k *sink) appendPage(b *buffers, run, plain []byte) []byte {
	if k.pages == maxPages {
		k.err = fault.New(fault.TooLarge, "encrypted file exceeds the limit of %d pages", int64(maxPages))
	}
	run = k.key.appendPage(run, &b.aad, k.pages, label{len(plain), k.synced, k.offset}, plain)
	k.pages, k.offset = k.pages+1, k.offset+int64(len(plain))
	return run
}

func (k *sink) write(run []byte) {
	if k.err == nil && len(run) > 0 {
		_, k.err = k.file.Write(run)
	}
}

// shortPage writes the pending bytes as a partial page, even if there are none. The next write
// starts a new page.
func (k *sink) shortPage() {
	b := spareBuffers.Get().(*buffers)
	defer spareBuffers.Put(b)
	k.write(k.appendPage(b, b.pages[:0], k.pending))
	k.pending = k.pending[:0]
}

// sync makes all written data durable, using the given sync method of vfs.File.
func (k *sink) sync(by func(vfs.File) error) error {
	if len(k.pending) > 0 {
		k.shortPage()
	}
	if k.err == nil {
		k.err = by(k.file)
	}
	if k.err == nil {
		k.synced = k.pages
	}
	return k.err
}

// Close flushes and closes the file. If the file is fully synced, Close appends an empty page that
// records this, so that a reader can distinguish corruption of the last pages from a crash.
func (k *sink) Close() error {
	if len(k.pending) > 0 || k.pages > 0 && k.synced == k.pages {
		k.shortPage()
	}
	return errors.Join(k.err, k.file.Close())
}
