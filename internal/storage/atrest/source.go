package atrest

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// runPages is the maximum number of pages read or written in one system call.
const runPages = 32

// buffers is the scratch space for one read or write.
type buffers struct {
	pages [runPages * pageBytes]byte
	plain [payloadBytes]byte
	aad   [aadBytes]byte
}

var spareBuffers = sync.Pool{New: func() any { return new(buffers) }}

// A source reads the plaintext of a sealed or unsealed file, up to the size the file had when it
// was opened.
type source struct {
	name  string
	file  vfs.File
	key   *fileKey // nil if the file is plaintext
	pages int64    // number of pages, excluding the header
	size  int64    // plaintext size
	hint  int64    // page at which the last call to next ended
}

// openSource takes ownership of file and closes it on error.
func (s *Store) openSource(name string, file vfs.File) (*source, error) {
	src := &source{name: name, file: file}
	if err := src.measure(s); err != nil {
		if e := fault.As(err); e.Kind == fault.Integrity || e.Kind == fault.Unsupported {
			err = fault.New(e.Kind, "%s: %v", name, err).WithHint("%s", e.Hint)
		}
		_ = file.Close() // read-only
		return nil, err
	}
	return src, nil
}

// measure determines whether the file is sealed and the size of its plaintext.
func (src *source) measure(s *Store) error {
	info, err := src.file.Stat()
	if err != nil {
		return err
	}
	b := spareBuffers.Get().(*buffers)
	defer spareBuffers.Put(b)
	head := b.pages[:min(info.Size(), pageBytes)]
	if err := readFull(src.file, head, 0); err != nil {
		return err
	}
	sealed := bytes.HasPrefix(head, []byte(fileMagic))
	switch {
	case sealed && len(head) == pageBytes:
	case !sealed && s.set.Load().plain:
		src.size = info.Size()
		return nil
	case info.Size() <= pageBytes && (sealed || isZero(head)):
		return nil // crashed before the header was synced; treat the file as empty
	default:
		return damaged("the file is not encrypted, but all files on this node must be: it is damaged or was copied from elsewhere")
	}
	if src.key, err = s.parseHead(head); err != nil {
		return err
	}
	src.pages = info.Size()/pageBytes - 1
	last, err := src.lastValidLabel(b, 0)
	src.size = last.end()
	return err
}

func readFull(f vfs.File, p []byte, offset int64) error {
	if len(p) == 0 {
		return nil
	}
	n, err := f.ReadAt(p, offset)
	if n == len(p) {
		return nil
	}
	return err
}

// lastValidLabel returns the label of the last valid page at or after page first, or the zero
// label.
func (src *source) lastValidLabel(b *buffers, first int64) (label, error) {
	page := b.pages[:pageBytes]
	for number := src.pages - 1; number >= first; number-- {
		if err := readFull(src.file, page, (number+1)*pageBytes); err != nil {
			return label{}, err
		}
		if l, ok := src.key.openPage(b, number, page); ok {
			return l, nil
		}
	}
	return label{}, nil
}

// keyID returns the ID of the file's data key, or zero if the file is plaintext.
func (src *source) keyID() seal.KeyID {
	if src.key == nil {
		return seal.KeyID{}
	}
	return src.key.id()
}

// errBadPage is returned by read for a page that fails verification.
var errBadPage = errors.New("bad page")

// read fills p starting at offset, which must be in or after the page with the given number. It
// also returns the number of the last page that it examined.
func (src *source) read(p []byte, offset, number int64) (n int, last int64, err error) {
	if offset >= src.size {
		return 0, number, io.EOF
	}
	want := int(min(int64(len(p)), src.size-offset))
	if src.key == nil {
		if err := readFull(src.file, p[:want], offset); err != nil {
			return 0, 0, err
		}
		n = want
	}
	b := spareBuffers.Get().(*buffers)
	defer spareBuffers.Put(b)
	var run []byte // pages already read, starting at page number
	for last = number; n < want; {
		at := offset + int64(n)
		if len(run) == 0 {
			count := min((at%payloadBytes+int64(want-n-1))/payloadBytes+1, runPages, src.pages-number)
			if count <= 0 {
				return n, number, errBadPage
			}
			run = b.pages[:count*pageBytes]
			if err := readFull(src.file, run, (number+1)*pageBytes); err != nil {
				return n, number, err
			}
		}
		l, ok := src.key.openPage(b, number, run[:pageBytes])
		if last = number; !ok || l.offset > at {
			return n, number, errBadPage
		}
		step := int64(1)
		if at < l.end() {
			n += copy(p[n:want], b.plain[at-l.offset:l.n])
		} else { // skip ahead after short pages; cannot overshoot, as a page holds at most payloadBytes
			step += (at - l.end()) / payloadBytes
		}
		number, run = number+step, run[min(step*pageBytes, int64(len(run))):]
	}
	if n < len(p) {
		return n, last, io.EOF
	}
	return n, last, nil
}

// ReadAt reads a file that was completely synced. It reports an invalid page as corruption.
func (src *source) ReadAt(p []byte, offset int64) (int, error) {
	n, page, err := src.read(p, offset, offset/payloadBytes)
	if errors.Is(err, errBadPage) {
		err = src.badPage(page)
	}
	return n, err
}

// next reads sequentially from a file whose writer may have crashed. Unsynced pages reach the disk
// in any order, so an invalid page marks the end of the file, unless a later page records that it
// had been synced. next is not safe for concurrent use, and offsets must not decrease.
func (src *source) next(p []byte, offset int64) (n int, err error) {
	n, src.hint, err = src.read(p, offset, max(src.hint, offset/payloadBytes))
	if !errors.Is(err, errBadPage) {
		return n, err
	}
	b := spareBuffers.Get().(*buffers)
	defer spareBuffers.Put(b)
	last, err := src.lastValidLabel(b, src.hint+1)
	switch {
	case err != nil:
		return n, err
	case last.synced > src.hint:
		return n, src.badPage(src.hint)
	}
	return n, io.EOF
}

func (src *source) badPage(number int64) error {
	return damaged("%s: the page at byte %d failed authentication: it was modified or moved", src.name, (number+1)*pageBytes)
}
