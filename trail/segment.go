package trail

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Format is the version of segments that this package writes, and the newest that it reads.
const Format = 1

// SegmentBytes is how large a segment gets before the next one begins; so it does each day.
const SegmentBytes = 64 << 20

// A Chain says whose rows they are.
type Chain struct {
	Cluster record.ID
	Name    string // of the node; a node that had to begin anew adds a number: n1.2
}

const (
	segmentSuffix = ".audit"
	newSuffix     = ".new"  // of a segment that Erase is writing
	lostSuffix    = ".lost" // of a journal whose rows cannot follow: the blocks before them are gone
	segmentMagic  = "MCPA"
)

// A header begins a segment: magic, format, length of the rest as 16 bits; then the cluster, the
// number of the first block and of its first row, the hash that it follows, and the name of the
// chain; then the CRC-32C of all before.
type header struct {
	chain  Chain
	former Head // of the block before the first one: number, where its rows end, hash
}

func (h *header) bytes() []byte {
	b := append([]byte(segmentMagic), Format, 0, 0)
	b = append(b, h.chain.Cluster[:]...)
	b = binary.BigEndian.AppendUint64(b, h.former.Number+1)
	b = binary.BigEndian.AppendUint64(b, h.former.First+h.former.Rows)
	b = append(append(b, h.former.Hash[:]...), h.chain.Name...)
	binary.BigEndian.PutUint16(b[5:], uint16(len(b)-headerStart))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func (h *header) length() int { return headerStart + headerFixed + len(h.chain.Name) + 4 }

const (
	headerStart = len(segmentMagic) + 1 + 2
	headerFixed = len(record.ID{}) + 8 + 8 + hashBytes
)

// maxHeader is more than a header can have behind its start.
const maxHeader = 256

// readHeader reads the first bytes of a segment. It is io.ErrUnexpectedEOF if there are less than a header has.
func readHeader(r io.Reader) (h header, err error) {
	start := make([]byte, headerStart)
	n, err := io.ReadFull(r, start)
	if magic := segmentMagic[:min(n, len(segmentMagic))]; string(start[:len(magic)]) != magic {
		return h, damaged("it does not begin like a segment of an audit log")
	}
	if err != nil {
		return h, io.ErrUnexpectedEOF
	}
	if start[4] > Format || start[4] == 0 {
		return h, fault.New(fault.Unsupported, "it has format %d, this binary reads up to %d", start[4], Format)
	}
	length := int(binary.BigEndian.Uint16(start[5:]))
	if length < headerFixed || length > maxHeader {
		return h, damaged("its header says that it has %d bytes", length)
	}
	rest := make([]byte, length+4)
	if _, err := io.ReadFull(r, rest); err != nil {
		return h, io.ErrUnexpectedEOF
	}
	body := rest[:length]
	if crc32.Update(crc32.Checksum(start, castagnoli), castagnoli, body) != binary.BigEndian.Uint32(rest[length:]) {
		return h, damaged("the checksum of its header is wrong")
	}
	copy(h.chain.Cluster[:], body)
	body = body[len(h.chain.Cluster):]
	h.former.Number, h.former.First = binary.BigEndian.Uint64(body)-1, binary.BigEndian.Uint64(body[8:])
	copy(h.former.Hash[:], body[16:])
	h.chain.Name = string(body[16+hashBytes:])
	if err := record.ValidChain(h.chain.Name); err != nil || h.former.First == 0 {
		return h, damaged("its header names no chain, or no row")
	}
	return h, nil
}

// segmentsOf are the paths of the segments of a chain, oldest first.
func segmentsOf(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var list []string
	for _, e := range entries { // sorted, and names are as long as each other
		if strings.HasSuffix(e.Name(), segmentSuffix) && e.Type().IsRegular() {
			list = append(list, filepath.Join(dir, e.Name()))
		}
	}
	return list, err
}

func segmentPath(dir string, first uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%016d%s", first, segmentSuffix))
}

// numberOf is the number of the first block by the name of a segment; 0: it has none.
func numberOf(file string) uint64 {
	number, _ := strconv.ParseUint(strings.TrimSuffix(file, segmentSuffix), 10, 64)
	return number
}

// A segmentReader goes through the blocks of one segment.
type segmentReader struct {
	header
	path   string
	file   *os.File
	buf    *bufio.Reader
	begin  int64 // of the block that was read last
	offset int64 // where the next one begins
	size   int64 // when it was opened
	cut    bool  // it ended in the middle of its header or of a block

	failure error // of the disk; nothing was read behind it
}

// openSegment reads the header. If that is damaged there is a reader beside the error: it finds the
// blocks. If that is cut off, the segment was just being begun: it has none.
func openSegment(path string) (*segmentReader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	s := &segmentReader{path: path, file: f, size: info.Size()}
	s.buf = bufio.NewReaderSize(io.NewSectionReader(f, 0, s.size), min(int(s.size), 2*maxHead)) // a head has room in it
	s.header, err = readHeader(s.buf)
	switch {
	case err == nil:
		s.offset = int64(s.length())
		return s, nil
	case errors.Is(err, io.ErrUnexpectedEOF):
		_ = s.cutOff()
		return s, nil
	case fault.Of(err) == fault.Integrity:
		s.buf.Reset(io.NewSectionReader(f, 0, s.size))
		_ = s.resume() // err says what is wrong
		return s, at(path, 0, err)
	default:
		return nil, errors.Join(at(path, 0, err), f.Close())
	}
}

func (s *segmentReader) close() error { return s.file.Close() }

// next is the next block; want says by its head whether it is needed, nil: all are. At the end it is
// io.EOF, also where a block is still being written. Behind an error of the kind fault.Integrity it
// goes on with the next block that is whole.
func (s *segmentReader) next(want func(*Head) bool) (*Block, error) {
	for s.offset < s.size {
		s.begin = s.offset
		left := s.size - s.offset
		h, head, packed := s.head()
		if head == 0 || int64(head) > left {
			err := s.resume()
			if head > 0 && s.offset == s.size { // a beginning, and nothing behind it
				return nil, s.cutOff()
			}
			return nil, err
		}
		if int64(head)+packed > left {
			return nil, s.cutOff()
		}
		if want != nil && !want(&h) {
			if err := s.skip(int64(head) + packed); err != nil {
				return nil, err
			}
			continue
		}
		raw := make([]byte, int64(head)+packed)
		if _, err := io.ReadFull(s.buf, raw); err != nil {
			return nil, s.unreadable(err)
		}
		s.offset += int64(len(raw))
		b, err := ParseBlock(raw)
		if err != nil {
			return nil, at(s.path, s.begin, err)
		}
		return b, nil
	}
	return nil, io.EOF
}

// nextOpened is next for who reads the rows.
func (s *segmentReader) nextOpened(d Disk, want func(*Head) bool) (*Block, error) {
	b, err := s.next(want)
	if err != nil {
		return nil, err
	}
	if b, err = d.open(b); err != nil {
		return nil, at(s.path, s.begin, err)
	}
	return b, nil
}

func (s *segmentReader) cutOff() error {
	s.cut, s.offset = true, s.size
	return io.EOF
}

// head is the head at offset, how long it is, and how many bytes of rows follow; length 0: none is
// there. One that is cut off has its length alone.
func (s *segmentReader) head() (h Head, length int, packed int64) {
	start, _ := s.buf.Peek(minHead)
	length = headLength(start)
	if length == 0 || int64(length) > s.size-s.offset {
		return h, length, 0
	}
	if start, _ = s.buf.Peek(length); len(start) < length {
		return h, 0, 0
	}
	h, packed, _, ok := parseHead(start)
	if !ok {
		return h, 0, 0
	}
	return h, length, packed
}

// resume looks for the next block, where none begins, and says what is damaged.
func (s *segmentReader) resume() error {
	if err := s.skip(1); err != nil {
		return err
	}
	for {
		ahead, err := s.buf.Peek(s.buf.Size())
		if err != nil && !errors.Is(err, io.EOF) {
			return s.unreadable(err)
		}
		i := bytes.Index(ahead, []byte(blockMagic))
		between := i < 0 && err == nil
		if between { // the mark can be half there
			i = len(ahead) - len(blockMagic) + 1
		} else if i < 0 {
			i = len(ahead)
		}
		if err := s.skip(int64(i)); err != nil {
			return err
		}
		if between {
			continue
		}
		if _, length, packed := s.head(); s.offset == s.size || length > 0 && int64(length)+packed <= s.size-s.offset {
			return at(s.path, s.begin, damaged("the next %d bytes are no block", s.offset-s.begin))
		}
		if err := s.skip(1); err != nil {
			return err
		}
	}
}

func (s *segmentReader) skip(n int64) error {
	for n > 0 {
		skipped, err := s.buf.Discard(int(min(n, 1<<30)))
		s.offset, n = s.offset+int64(skipped), n-int64(skipped)
		if err != nil {
			return s.unreadable(err)
		}
	}
	return nil
}

// unreadable is the error for what the disk does not give; nothing can follow it.
func (s *segmentReader) unreadable(err error) error {
	s.offset, s.failure = s.size, err
	return at(s.path, s.begin, damaged("it cannot be read from there on: %v", err))
}

// at says where something is wrong.
func at(path string, offset int64, err error) error {
	e := fault.As(err)
	return fault.New(e.Kind, "%s, byte %d: %v", filepath.Base(path), offset, e).WithHint("%s", e.Hint)
}

// Blocks lists the blocks of the chain in dir, oldest first; want says by its head which are
// needed, nil: all. What is damaged comes as an error, and what follows it after that. It reads what was
// there when it got to a segment, also while a Writer goes on.
func (d Disk) Blocks(dir string, want func(*Head) bool) iter.Seq2[*Block, error] {
	return func(yield func(*Block, error) bool) {
		paths, err := segmentsOf(dir)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, path := range paths {
			next := func(s *segmentReader) (*Block, error) { return s.nextOpened(d, want) }
			if !readSegment(path, next, yield) {
				return
			}
		}
	}
}

// readSegment is Blocks for one segment; false: that was enough.
func readSegment(path string, next func(*segmentReader) (*Block, error), yield func(*Block, error) bool) bool {
	s, err := openSegment(path)
	if errors.Is(err, fs.ErrNotExist) { // old rows have just been removed
		return true
	}
	if s != nil {
		defer func() { _ = s.close() }() // was only read
	}
	if err != nil && !yield(nil, err) {
		return false
	}
	for s != nil {
		b, err := next(s)
		if errors.Is(err, io.EOF) {
			break
		}
		if !yield(b, err) {
			return false
		}
	}
	return true
}

// Chains are the names of the folders below dir that have segments.
func Chains(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var names []string
	for _, e := range entries {
		if e.IsDir() && record.ValidChain(e.Name()) == nil {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	return names, err
}
