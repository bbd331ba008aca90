package atrest

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
)

// runPages is how many pages one request to the system reads or writes at most.
const runPages = 32

// buffers are what one read or write needs.
type buffers struct {
	pages [runPages * pageBytes]byte
	plain [payloadBytes]byte
	aad   [aadBytes]byte
}

var spareBuffers = sync.Pool{New: func() any { return new(buffers) }}

// A source is the plaintext of one file on the disk, sealed or not, as it was when it was opened.
type source struct {
	name  string
	file  vfs.File
	key   *fileKey // nil: it is plain
	pages int64    // behind the head
	size  int64    // of the plaintext
	hint  int64    // page in which next ended
}

// openSource takes file over; after an error it is closed.
func (s *Store) openSource(name string, file vfs.File) (*source, error) {
	src := &source{name: name, file: file}
	if err := src.measure(s); err != nil {
		if e := fault.As(err); e.Kind == fault.Integrity || e.Kind == fault.Unsupported {
			err = fault.New(e.Kind, "%s: %v", name, err).WithHint("%s", e.Hint)
		}
		_ = file.Close() // was only read
		return nil, err
	}
	return src, nil
}

// measure finds out what kind of file it is, and how long its plaintext.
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
		return nil // a crash came before its head was synced: it is empty
	default:
		return damaged("it is not sealed, and all files of this node are: it is damaged, or was put there from elsewhere")
	}
	if src.key, err = s.parseHead(head); err != nil {
		return err
	}
	src.pages = info.Size()/pageBytes - 1
	last, err := src.lastGood(b, 0)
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

// lastGood is the label of the last page that verifies, from page first on; zero if none does.
func (src *source) lastGood(b *buffers, first int64) (label, error) {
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

// keyID is the data key that it is sealed by; zero if it is plain.
func (src *source) keyID() seal.KeyID {
	if src.key == nil {
		return seal.KeyID{}
	}
	return src.key.id()
}

// errBadPage is what read says of a page that does not verify.
var errBadPage = errors.New("bad page")

// read fills p from offset on, which lies in page number or behind it. It returns the page that it
// looked at last.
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
	var run []byte // pages that were read, from number on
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
		} else { // short pages came before; no page holds more than payloadBytes, so this never overshoots
			step += (at - l.end()) / payloadBytes
		}
		number, run = number+step, run[min(step*pageBytes, int64(len(run))):]
	}
	if n < len(p) {
		return n, last, io.EOF
	}
	return n, last, nil
}

// ReadAt is for files that were synced as a whole: a page that does not verify is damage.
func (src *source) ReadAt(p []byte, offset int64) (int, error) {
	n, page, err := src.read(p, offset, offset/payloadBytes)
	if errors.Is(err, errBadPage) {
		err = src.badPage(page)
	}
	return n, err
}

// next is for files that are read from the front and may have been written to until a crash. Unsynced
// pages reach the disk in any order, so a page that does not verify is the end, unless one behind it
// says that it had been synced. One goroutine calls it, with offsets that do not go back.
func (src *source) next(p []byte, offset int64) (n int, err error) {
	n, src.hint, err = src.read(p, offset, max(src.hint, offset/payloadBytes))
	if !errors.Is(err, errBadPage) {
		return n, err
	}
	b := spareBuffers.Get().(*buffers)
	defer spareBuffers.Put(b)
	last, err := src.lastGood(b, src.hint+1)
	switch {
	case err != nil:
		return n, err
	case last.synced > src.hint:
		return n, src.badPage(src.hint)
	}
	return n, io.EOF
}

func (src *source) badPage(number int64) error {
	return damaged("%s: the page at byte %d does not verify: it was changed or moved", src.name, (number+1)*pageBytes)
}
