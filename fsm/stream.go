package fsm

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"hash/crc32"
	"io"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// The snapshot stream format (docs/format/snapshot.md):
//
//	header   magic [8], format u16, n u32, meta [n], CRC32C u32
//	block    n u32, pairs [n], CRC32C u32 of {block number u64, n, pairs}
//	…
//	trailer  0 u32, number of pairs u64, digest [16], SHA-256 [32] of all preceding bytes
//
// A pair consists of the key length and value length as uvarints, then the key and the value. Keys
// are strictly increasing. All fixed-size integers are big-endian.
const (
	streamMagic   = "mcpraftS"
	streamFormat  = 1
	blockTarget   = 256 << 10 // a pair that would exceed this starts a new block
	maxBlockBytes = 1 << 20   // a single pair may exceed blockTarget
	maxMetaBytes  = 128 << 10

	headerOverhead = len(streamMagic) + 2 + 4 + 4
	blockOverhead  = 4 + 4
	trailerBytes   = 4 + 8 + 16 + sha256.Size
)

func pairBytes(key, value []byte) int {
	return uvarintBytes(len(key)) + uvarintBytes(len(value)) + len(key) + len(value)
}

func uvarintBytes(n int) int {
	size := 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}

// A blockSizer computes the total size of a stream's blocks. streamWriter uses the same block
// boundaries.
type blockSizer struct {
	total int64 // bytes in closed blocks
	open  int   // bytes of pairs in the open block
}

func (b *blockSizer) add(n int) (closed bool) {
	if b.open > 0 && b.open+n > blockTarget {
		b.close()
		closed = true
	}
	b.open += n
	return closed
}

func (b *blockSizer) close() {
	if b.open > 0 {
		b.total += int64(b.open + blockOverhead)
		b.open = 0
	}
}

// A streamWriter writes a snapshot stream.
type streamWriter struct {
	w      *bufio.Writer
	sha    hash.Hash
	out    io.Writer // writes to both w and sha
	sizer  blockSizer
	block  []byte
	blocks uint64
	count  uint64
	sum    sum
	hash   hasher
}

func newStreamWriter(w io.Writer) *streamWriter {
	s := &streamWriter{w: bufio.NewWriterSize(w, 64<<10), sha: sha256.New()}
	s.out = io.MultiWriter(s.w, s.sha)
	return s
}

func encodeHeader(m Meta) ([]byte, error) {
	meta, err := record.Marshal(m)
	if err != nil {
		return nil, err
	}
	b := binary.BigEndian.AppendUint16([]byte(streamMagic), streamFormat)
	b = binary.BigEndian.AppendUint32(b, uint32(len(meta)))
	b = append(b, meta...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)), nil
}

func (s *streamWriter) header(m Meta) error {
	b, err := encodeHeader(m)
	if err != nil {
		return err
	}
	_, err = s.out.Write(b)
	return err
}

func (s *streamWriter) pair(key, value []byte) error {
	if s.sizer.add(pairBytes(key, value)) {
		if err := s.flushBlock(); err != nil {
			return err
		}
	}
	s.block = binary.AppendUvarint(s.block, uint64(len(key)))
	s.block = binary.AppendUvarint(s.block, uint64(len(value)))
	s.block = append(append(s.block, key...), value...)
	s.count++
	s.sum.add(s.hash.pair(key, value))
	return nil
}

func (s *streamWriter) flushBlock() error {
	if len(s.block) == 0 {
		return nil
	}
	var head [4]byte
	binary.BigEndian.PutUint32(head[:], uint32(len(s.block)))
	tail := binary.BigEndian.AppendUint32(nil, blockChecksum(s.blocks, s.block))
	for _, part := range [][]byte{head[:], s.block, tail} {
		if _, err := s.out.Write(part); err != nil {
			return err
		}
	}
	s.blocks++
	s.block = s.block[:0]
	return nil
}

// blockChecksum returns the CRC32C of a block. It includes the block number, so that reordered
// blocks are detected.
func blockChecksum(number uint64, pairs []byte) uint32 {
	var head [12]byte
	binary.BigEndian.PutUint64(head[:8], number)
	binary.BigEndian.PutUint32(head[8:], uint32(len(pairs)))
	return crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, pairs)
}

func (s *streamWriter) trailer() error {
	if err := s.flushBlock(); err != nil {
		return err
	}
	d := s.sum.digest()
	b := binary.BigEndian.AppendUint64(make([]byte, 4), s.count)
	if _, err := s.out.Write(append(b, d[:]...)); err != nil {
		return err
	}
	if _, err := s.w.Write(s.sha.Sum(nil)); err != nil {
		return err
	}
	return s.w.Flush()
}

// A streamReader reads and verifies an untrusted snapshot stream. Its memory use is bounded by
// maxBlockBytes.
type streamReader struct {
	r      *bufio.Reader
	sha    hash.Hash
	block  []byte // unread pairs in the current block
	buf    []byte
	blocks uint64
	count  uint64
	sum    sum
	hash   hasher
	last   []byte // previous key
}

func newStreamReader(r io.Reader) *streamReader {
	return &streamReader{r: bufio.NewReaderSize(r, 64<<10), sha: sha256.New()}
}

func damaged(format string, args ...any) error {
	return fault.New(fault.Integrity, "snapshot is damaged: "+format, args...).
		WithHint("nothing was changed; use another snapshot or backup")
}

// read reads n bytes into s.buf and adds them to the stream hash.
func (s *streamReader) read(n int) ([]byte, error) {
	if cap(s.buf) < n {
		s.buf = make([]byte, n)
	}
	b := s.buf[:n]
	if _, err := io.ReadFull(s.r, b); err != nil {
		return nil, readError(err)
	}
	s.sha.Write(b)
	return b, nil
}

// readError describes a failed read. Its kind is always Integrity, so that a restore tries another backup.
func readError(err error) error {
	switch fault.Of(err) {
	case fault.Internal:
		return damaged("it is truncated: %w", err)
	case fault.Integrity:
		return damaged("%v", err)
	}
	return fault.New(fault.Integrity, "cannot read the snapshot: %w", err).
		WithHint("nothing was changed; %s", cmp.Or(fault.As(err).Hint, "try again"))
}

func (s *streamReader) header() (m Meta, err error) {
	head, err := s.read(headerOverhead - 4)
	if err != nil {
		return m, err
	}
	checksum := crc32.Checksum(head, castagnoli)
	if string(head[:len(streamMagic)]) != streamMagic {
		return m, damaged("unexpected magic bytes %x: not a snapshot", head[:len(streamMagic)])
	}
	if format := binary.BigEndian.Uint16(head[len(streamMagic):]); format != streamFormat {
		return m, fault.New(fault.Unsupported, "snapshot has format %d, but this binary supports %d", format, streamFormat)
	}
	n := binary.BigEndian.Uint32(head[len(streamMagic)+2:])
	if n > maxMetaBytes {
		return m, damaged("its metadata has an invalid length of %d bytes", n)
	}
	b, err := s.read(int(n) + 4)
	if err != nil {
		return m, err
	}
	if crc32.Update(checksum, castagnoli, b[:n]) != binary.BigEndian.Uint32(b[n:]) {
		return m, damaged("checksum mismatch in the header")
	}
	if err := record.Unmarshal(b[:n], &m); err != nil {
		return m, err
	}
	return m, m.checkVersion()
}

// next returns the next pair, which is valid until the following call, or io.EOF after verifying
// the trailer. No pair can be trusted until next has returned io.EOF.
func (s *streamReader) next() (p pair, err error) {
	if len(s.block) == 0 {
		if err := s.nextBlock(); err != nil {
			return p, err
		}
	}
	keyLen, n := binary.Uvarint(s.block)
	valueLen, k := binary.Uvarint(s.block[max(n, 0):])
	rest := s.block[max(n, 0)+max(k, 0):]
	if n <= 0 || k <= 0 || keyLen > uint64(len(rest)) || valueLen > uint64(len(rest))-keyLen {
		return p, damaged("cannot decode block %d", s.blocks-1)
	}
	p = pair{rest[:keyLen:keyLen], rest[keyLen : keyLen+valueLen : keyLen+valueLen]}
	s.block = rest[keyLen+valueLen:]
	if bytes.Compare(p.key, s.last) <= 0 || bytes.Compare(p.key, replicatedLower) < 0 || bytes.Compare(p.key, replicatedUpper) >= 0 {
		return p, damaged("key %x is out of order or out of range in block %d", p.key, s.blocks-1)
	}
	s.last = append(s.last[:0], p.key...)
	s.count++
	s.sum.add(s.hash.pair(p.key, p.value))
	return p, nil
}

func (s *streamReader) nextBlock() error {
	head, err := s.read(4)
	if err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head)
	if n == 0 {
		return s.trailer()
	}
	if n > maxBlockBytes {
		return damaged("block %d has an invalid length of %d bytes", s.blocks, n)
	}
	b, err := s.read(int(n) + 4)
	if err != nil {
		return err
	}
	if blockChecksum(s.blocks, b[:n]) != binary.BigEndian.Uint32(b[n:]) {
		return damaged("checksum mismatch in block %d", s.blocks)
	}
	s.blocks++
	s.block = b[:n]
	return nil
}

// trailer verifies the pair count, digest and hash, and checks that no data follows.
func (s *streamReader) trailer() error {
	b, err := s.read(8 + 16)
	if err != nil {
		return err
	}
	d := s.sum.digest()
	if binary.BigEndian.Uint64(b) != s.count || !bytes.Equal(b[8:], d[:]) {
		return damaged("its trailer does not match its contents")
	}
	want := s.sha.Sum(nil)
	b, err = s.read(sha256.Size)
	if err != nil {
		return err
	}
	if !bytes.Equal(b, want) {
		return damaged("its SHA-256")
	}
	switch _, err := s.r.ReadByte(); err {
	case nil:
		return damaged("unexpected data after the trailer")
	case io.EOF:
		return io.EOF
	default:
		return readError(err)
	}
}
