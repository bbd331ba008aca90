package auditstore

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

// Format is the segment format version that this package writes, and the highest version that it
// reads.
const Format = 1

// SegmentBytes is the size at which a new segment is started. A new segment is also started each
// day.
const SegmentBytes = 64 << 20

// A Chain identifies the audit log of one node.
type Chain struct {
	Cluster record.ID
	Name    string // node name; a node that had to start a new chain adds a number, as in n1.2
}

const (
	segmentSuffix = ".audit"
	newSuffix     = ".new"  // a replacement file that is still being written
	lostSuffix    = ".lost" // a journal that cannot continue the chain because earlier blocks are missing
	segmentMagic  = "MCPA"
)

// A header is the start of a segment. It consists of the magic, the format and the 16-bit length of
// the body; the body, which holds the cluster ID, the numbers of the first block and first event,
// the previous block's hash and the chain name; and the CRC-32C of all preceding bytes.
type header struct {
	chain  Chain
	former Head // number, end event and hash of the block before the segment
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

// maxHeader is an upper bound on the length of a header's body.
const maxHeader = 256

// readHeader reads the header of a segment. It returns io.ErrUnexpectedEOF if the header is
// truncated.
func readHeader(r io.Reader) (h header, err error) {
	start := make([]byte, headerStart)
	n, err := io.ReadFull(r, start)
	if magic := segmentMagic[:min(n, len(segmentMagic))]; string(start[:len(magic)]) != magic {
		return h, damaged("not an audit log segment")
	}
	if err != nil {
		return h, io.ErrUnexpectedEOF
	}
	if start[4] > Format || start[4] == 0 {
		return h, fault.New(fault.Unsupported, "it has format %d, but this binary supports up to %d", start[4], Format)
	}
	length := int(binary.BigEndian.Uint16(start[5:]))
	if length < headerFixed || length > maxHeader {
		return h, damaged("its header has an invalid length of %d bytes", length)
	}
	rest := make([]byte, length+4)
	if _, err := io.ReadFull(r, rest); err != nil {
		return h, io.ErrUnexpectedEOF
	}
	body := rest[:length]
	if crc32.Update(crc32.Checksum(start, castagnoli), castagnoli, body) != binary.BigEndian.Uint32(rest[length:]) {
		return h, damaged("checksum mismatch in the header")
	}
	copy(h.chain.Cluster[:], body)
	body = body[len(h.chain.Cluster):]
	h.former.Number, h.former.First = binary.BigEndian.Uint64(body)-1, binary.BigEndian.Uint64(body[8:])
	copy(h.former.Hash[:], body[16:])
	h.chain.Name = string(body[16+hashBytes:])
	if err := record.ValidChain(h.chain.Name); err != nil || h.former.First == 0 {
		return h, damaged("its header has no valid chain name or first event")
	}
	return h, nil
}

// segmentsOf returns the paths of the segments of a chain, oldest first.
func segmentsOf(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var list []string
	for _, e := range entries { // sorted by number, because the names have equal length
		if strings.HasSuffix(e.Name(), segmentSuffix) && e.Type().IsRegular() {
			list = append(list, filepath.Join(dir, e.Name()))
		}
	}
	return list, err
}

func segmentPath(dir string, first uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%016d%s", first, segmentSuffix))
}

// numberOf returns the first block number from a segment's file name, or 0 if the name has no
// number.
func numberOf(file string) uint64 {
	number, _ := strconv.ParseUint(strings.TrimSuffix(file, segmentSuffix), 10, 64)
	return number
}

// A segmentReader reads the blocks of one segment sequentially.
type segmentReader struct {
	header
	path        string
	file        *os.File
	buf         *bufio.Reader
	blockOffset int64 // offset of the block last read
	blockSize   int64 // length of that block
	offset      int64 // offset of the next block
	size        int64 // file size when it was opened
	truncated   bool  // the file ends in the middle of its header or of a block
	offered     Head  // passed to the filter of next; a local variable would be allocated for each block

	failure error // I/O error that stopped the reading
}

// openSegment opens a segment and reads its header. If the header is corrupt, it returns both an
// error and a reader that can still find the blocks. A truncated header means that the segment was
// still being created and has no blocks.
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
	s.buf = bufio.NewReaderSize(io.NewSectionReader(f, 0, s.size), min(int(s.size), 2*maxHead)) // large enough for a block header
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
		_ = s.resume() // err already reports the corruption
		return s, at(path, 0, err)
	default:
		return nil, errors.Join(at(path, 0, err), f.Close())
	}
}

func (s *segmentReader) close() error { return s.file.Close() }

// next returns the next block whose header want accepts. A nil want accepts all blocks. It returns
// io.EOF at the end of the file or at a partially written block. After an error of kind
// fault.Integrity, the next call continues at the next intact block.
func (s *segmentReader) next(want func(*Head) bool) (*Block, error) {
	for s.offset < s.size {
		s.blockOffset = s.offset
		left := s.size - s.offset
		h, head, packed := s.head()
		if head == 0 || int64(head) > left {
			err := s.resume()
			if head > 0 && s.offset == s.size { // a partial header at the end of the file
				return nil, s.cutOff()
			}
			return nil, err
		}
		if s.blockSize = int64(head) + packed; s.blockSize > left {
			return nil, s.cutOff()
		}
		if s.offered = h; want != nil && !want(&s.offered) {
			if err := s.skip(s.blockSize); err != nil {
				return nil, err
			}
			continue
		}
		raw := make([]byte, s.blockSize)
		if _, err := io.ReadFull(s.buf, raw); err != nil {
			return nil, s.unreadable(err)
		}
		s.offset += int64(len(raw))
		b, err := ParseBlock(raw)
		if err != nil {
			return nil, at(s.path, s.blockOffset, err)
		}
		return b, nil
	}
	return nil, io.EOF
}

// nextOpened is like next but also decrypts the block.
func (s *segmentReader) nextOpened(d Disk, want func(*Head) bool) (*Block, error) {
	b, err := s.next(want)
	if err != nil {
		return nil, err
	}
	if b, err = d.open(b); err != nil {
		return nil, at(s.path, s.blockOffset, err)
	}
	return b, nil
}

func (s *segmentReader) cutOff() error {
	s.truncated, s.offset = true, s.size
	return io.EOF
}

// head returns the block header at the current offset, its length, and the length of the payload
// that follows. The length is 0 if there is no valid header. For a truncated header, only the
// length is set.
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

// resume skips to the next block after corrupt data and returns an error that describes the
// corruption.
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
		if between { // the magic may straddle the end of the buffer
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
			return at(s.path, s.blockOffset, damaged("the next %d bytes are not a valid block", s.offset-s.blockOffset))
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

// unreadable records an I/O error, which ends the reading, and returns it as corruption.
func (s *segmentReader) unreadable(err error) error {
	s.offset, s.failure = s.size, err
	return at(s.path, s.blockOffset, damaged("cannot read the rest of the file: %v", err))
}

// at adds the file name and offset to err.
func at(path string, offset int64, err error) error {
	e := fault.As(err)
	return fault.New(e.Kind, "%s, byte %d: %v", filepath.Base(path), offset, e).WithHint("%s", e.Hint)
}

// Blocks yields the blocks of the chain in dir, oldest first. If want is not nil, it selects blocks
// by their header. Blocks yields an error for corrupt data and then continues. It may run
// concurrently with a Writer, and reads each segment up to the size that it had when opened.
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

// readSegment is like Blocks for one segment. It returns false if yield stopped the iteration.
func readSegment(path string, next func(*segmentReader) (*Block, error), yield func(*Block, error) bool) bool {
	s, err := openSegment(path)
	if errors.Is(err, fs.ErrNotExist) { // just removed by retention
		return true
	}
	if s != nil {
		defer func() { _ = s.close() }() // read-only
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

// Chains returns the sorted names of the subdirectories of dir that are valid chain names.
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
