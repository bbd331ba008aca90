package auditstore

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"iter"
	"math"
	"math/bits"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Block size limits.
const (
	MaxBlockRows  = 1 << 13
	MaxBlockBytes = 3 << 20 // total uncompressed size of the events; fits in one peer message

	// maxPlain is the maximum size of the events including their length prefixes, each of which is
	// at most three bytes.
	maxPlain = MaxBlockBytes + 3*MaxBlockRows
)

// A Head is the header of a block. Former is the hash of the previous block.
type Head struct {
	Number uint64 // position in the chain, starting at 1
	First  uint64 // number of the first event
	Rows   uint64 // number of events
	From   int64  // time of the earliest event, in Unix microseconds
	To     int64  // time of the latest event
	Former record.Hash
	Hash   record.Hash

	users userFilter
}

// Last returns the number of the last event.
func (h *Head) Last() uint64 { return h.First + h.Rows - 1 }

// MayHave reports whether the block may contain events of a user, identified by record.ErasureOf.
// There are occasional false positives but no false negatives.
func (h *Head) MayHave(user record.Hash) bool { return h.users.has(user) }

// A Block is a run of consecutive events in a chain. It is the unit of storage in a segment and of
// replication to other nodes.
type Block struct {
	Head
	raw    []byte // the complete encoding
	packed []byte // the compressed events
}

// Bytes returns the encoding of b, which ParseBlock accepts.
func (b *Block) Bytes() []byte { return b.raw }

// A block starts with a magic string that lets a reader resynchronize after corruption. It is
// followed by the lengths of the filter and of the compressed events, the Head fields, the CRC-32C
// of the compressed events, the filter, and the CRC-32C of all preceding bytes. The compressed
// events come last.
const (
	blockMagic = "MCPB"
	hashBytes  = len(record.Hash{})
	fixedHead  = len(blockMagic) + 4 + 4 + 8 + 8 + 4 + 8 + 8 + 2*hashBytes + 4
	minHead    = fixedHead + minFilter + 4
	maxHead    = fixedHead + maxFilter + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// packWindow is how far back the encoder looks for a repetition. Events resemble their neighbors, and the default
// retains 8 MiB.
const packWindow = 256 << 10

var (
	packer   = must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false), zstd.WithWindowSize(packWindow)))
	unpacker = must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxPlain)))
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // only invalid options cause this, at program start
	}
	return v
}

// hash returns the hash that precedes the first block, which prevents one chain from being mistaken
// for another.
func (c Chain) hash() record.Hash {
	return sha256.Sum256(append([]byte("mcpraft audit "+c.Name+" "), c.Cluster[:]...))
}

// hasher starts the hash of a block. The caller then adds the hash of each event, followed by
// Former.
func (h *Head) hasher() hash.Hash {
	s := sha256.New()
	var numbers [5 * 8]byte
	for i, n := range [...]uint64{h.Number, h.First, h.Rows, uint64(h.From), uint64(h.To)} {
		binary.BigEndian.PutUint64(numbers[8*i:], n)
	}
	s.Write(numbers[:])
	return s
}

// newBlock returns the block that follows former and holds the encoded events in rows, which must
// not be empty.
func newBlock(former Head, rows [][]byte) *Block {
	b := &Block{
		Number: former.Number + 1, First: former.First + former.Rows, Rows: uint64(len(rows)),
		From: math.MaxInt64, To: math.MinInt64, Former: former.Hash,
	}
	users := newUserSet()
	defer users.release()
	size := 0
	for _, row := range rows {
		at, user := Peek(row)
		b.From, b.To = min(b.From, at), max(b.To, at)
		users.add(user)
		size += binary.MaxVarintLen32 + len(row)
	}
	b.users = users.filter()
	plain := make([]byte, 0, size)
	s := b.hasher()
	var sum record.Hash // declared once because it escapes to the heap
	for _, row := range rows {
		plain = entry{row: row}.append(plain)
		sum = hashOf(row)
		s.Write(sum[:])
	}
	s.Write(b.Former[:])
	s.Sum(b.Hash[:0])
	b.pack(plain)
	return b
}

// pack compresses rows and encodes b.
func (b *Block) pack(rows []byte) {
	start := fixedHead + len(b.users) + 4
	b.frame(packer.EncodeAll(rows, make([]byte, start, start+len(rows)/4)))
}

// frame writes the header into raw and makes raw the encoding of b. raw must consist of space for
// the header followed by the compressed events.
func (b *Block) frame(raw []byte) {
	b.raw, b.packed = raw, raw[fixedHead+len(b.users)+4:]

	h := append(raw[:0], blockMagic...)
	h = binary.BigEndian.AppendUint32(h, uint32(len(b.users)))
	h = binary.BigEndian.AppendUint32(h, uint32(len(b.packed)))
	h = binary.BigEndian.AppendUint64(h, b.Number)
	h = binary.BigEndian.AppendUint64(h, b.First)
	h = binary.BigEndian.AppendUint32(h, uint32(b.Rows))
	h = binary.BigEndian.AppendUint64(h, uint64(b.From))
	h = binary.BigEndian.AppendUint64(h, uint64(b.To))
	h = append(append(h, b.Former[:]...), b.Hash[:]...)
	h = binary.BigEndian.AppendUint32(h, crc32.Checksum(b.packed, castagnoli))
	h = append(h, b.users...)
	binary.BigEndian.PutUint32(raw[len(h):], crc32.Checksum(h, castagnoli))
}

// headLength returns the length of the block header at the start of data, or 0 if data does not
// start with one. For a possible header prefix shorter than minHead, it returns minHead.
func headLength(data []byte) int {
	if n := min(len(data), len(blockMagic)); string(data[:n]) != blockMagic[:n] {
		return 0
	}
	if len(data) < minHead {
		return minHead
	}
	filter := binary.BigEndian.Uint32(data[len(blockMagic):])
	if filter < minFilter || filter > maxFilter || bits.OnesCount32(filter) != 1 {
		return 0
	}
	return fixedHead + int(filter) + 4
}

// parseHead parses a block header that fills data exactly. It also returns the length and the
// CRC-32C of the compressed events that follow.
func parseHead(data []byte) (h Head, packed int64, sum uint32, ok bool) {
	end := len(data) - 4
	if crc32.Checksum(data[:end], castagnoli) != binary.BigEndian.Uint32(data[end:]) {
		return h, 0, 0, false
	}
	u := binary.BigEndian
	b := data[len(blockMagic)+4:]
	packed = int64(u.Uint32(b))
	h.Number, h.First, h.Rows = u.Uint64(b[4:]), u.Uint64(b[12:]), uint64(u.Uint32(b[20:]))
	h.From, h.To = int64(u.Uint64(b[24:])), int64(u.Uint64(b[32:]))
	copy(h.Former[:], b[40:])
	copy(h.Hash[:], b[40+hashBytes:])
	sum = u.Uint32(b[40+2*hashBytes:])
	h.users = userFilter(data[fixedHead:end])
	return h, packed, sum, h.Number > 0 && h.First > 0 && h.Rows > 0 && h.Rows <= MaxBlockRows && packed <= int64(maxPacked)
}

// ParseBlock parses an encoded block and verifies its checksums. It does not decode the events; use
// Check for that.
func ParseBlock(raw []byte) (*Block, error) {
	start := headLength(raw)
	if start == 0 || start > len(raw) {
		return nil, damaged("invalid start of a block")
	}
	h, packed, sum, ok := parseHead(raw[:start])
	if !ok {
		return nil, damaged("cannot decode the block header")
	}
	b := &Block{Head: h, raw: raw, packed: raw[start:]}
	if int64(len(b.packed)) != packed {
		return nil, damaged("%v has %d bytes, expected %d", b, len(b.packed), packed)
	}
	if crc32.Checksum(b.packed, castagnoli) != sum {
		return nil, damaged("%v was altered or damaged on disk: checksum mismatch", b)
	}
	return b, nil
}

func damaged(format string, args ...any) *fault.Error {
	return fault.New(fault.Integrity, format, args...)
}

// An entry is an encoded event in a block, or the hash of an erased event.
type entry struct {
	row  []byte // nil if erased
	hash record.Hash
}

// append appends the stored form of e: the length and the event, or 0 and the hash.
func (e entry) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(e.row)))
	if e.row == nil {
		return append(b, e.hash[:]...)
	}
	return append(b, e.row...)
}

// sum returns the hash of the event, even if it was erased.
func (e *entry) sum() record.Hash {
	if e.row == nil {
		return e.hash
	}
	return hashOf(e.row)
}

func hashOf(row []byte) record.Hash { return sha256.Sum256(row) }

// plaintextPool pools the buffers for decompressed events, so that reading a long log needs only a
// few.
var plaintextPool = sync.Pool{New: func() any { return new([]byte) }}

// maxPooledBuffer is the size of the largest buffer that is returned to the pool.
const maxPooledBuffer = 4 << 20

// entries yields the entries of b without verifying their hashes. Each entry is valid only until
// the next iteration.
func (b *Block) entries() iter.Seq2[entry, error] {
	return func(yield func(entry, error) bool) {
		buf := plaintextPool.Get().(*[]byte)
		defer func() {
			if cap(*buf) <= maxPooledBuffer {
				plaintextPool.Put(buf)
			}
		}()
		plain, err := unpacker.DecodeAll(b.packed, (*buf)[:0])
		if err != nil {
			yield(entry{}, damaged("cannot decompress %v: %w", b, err))
			return
		}
		*buf = plain
		f := fields{rest: plain}
		for range b.Rows {
			var e entry
			if e.row = f.bytes(); len(e.row) == 0 && !f.bad {
				if f.bad = len(f.rest) < hashBytes; !f.bad {
					e.row = nil
					copy(e.hash[:], f.rest)
					f.rest = f.rest[hashBytes:]
				}
			}
			if f.bad {
				yield(entry{}, damaged("%v has fewer events than its header lists", b))
				return
			}
			if !yield(e, nil) {
				return
			}
		}
		if len(f.rest) > 0 {
			yield(entry{}, damaged("%v has unexpected data after its events", b))
		}
	}
}

// Read yields the events of b that are not erased. If like is not nil, Read decodes only the events
// whose encoding like accepts. A filter can use Peek or a substring search to skip most events
// cheaply. It must not retain its argument.
func (b *Block) Read(like func(encoded []byte) bool) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		for e, err := range b.entries() {
			if err == nil && (e.row == nil || like != nil && !like(e.row)) {
				continue
			}
			var row Row
			if err == nil {
				row, err = parseRow(e.row)
			}
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// Check verifies all events against the hash of b and returns the number of erased events.
func (b *Block) Check() (erased uint64, err error) {
	users := newUserSet()
	defer users.release()
	s := b.hasher()
	var sum record.Hash // declared once because it escapes to the heap
	number := b.First
	for e, err := range b.entries() {
		if err != nil {
			return erased, err
		}
		if e.row == nil {
			erased++
		} else {
			if f := (fields{rest: e.row}); f.uint() != number {
				return erased, damaged("event %d is out of place in %v", number, b)
			}
			_, user := Peek(e.row)
			users.add(user)
		}
		sum = e.sum()
		s.Write(sum[:])
		number++
	}
	s.Write(b.Former[:])
	if record.Hash(s.Sum(nil)) != b.Hash {
		return erased, damaged("%v was altered: its contents do not match its hash", b)
	}
	if b.users != users.filter() {
		return erased, damaged("%v was altered: its user filter does not match its events, so searches by user could miss them", b)
	}
	return erased, nil
}

// follows returns an error if h cannot be the block after former.
func (h *Head) follows(former *Head) error {
	switch {
	case h.Number != former.Number+1:
		return damaged("block %d follows block %d", h.Number, former.Number)
	case h.Former != former.Hash:
		return damaged("block %d does not link to the stored block %d", h.Number, former.Number)
	case h.First != former.First+former.Rows:
		return damaged("block %d starts with event %d, expected %d", h.Number, h.First, former.First+former.Rows)
	}
	return nil
}

// String describes the block and its range of events.
func (h *Head) String() string {
	if h.Rows == 1 {
		return fmt.Sprintf("block %d (event %d)", h.Number, h.First)
	}
	return fmt.Sprintf("block %d (events %d to %d)", h.Number, h.First, h.Last())
}
