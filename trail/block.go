package trail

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

// Bounds of a block.
const (
	MaxBlockRows  = 1 << 13
	MaxBlockBytes = 3 << 20 // of its rows, before they are compressed: one message between nodes has room for it

	// maxPlain is how long the rows are with their lengths, of which none has more than three bytes.
	maxPlain = MaxBlockBytes + 3*MaxBlockRows
)

// A Head is what is known of a block without its rows.
type Head struct {
	Number uint64 // in its chain, from 1
	First  uint64 // number of its first row
	Rows   uint64 // how many it has
	From   int64  // time of its earliest row, µs since 1970
	To     int64  // time of its latest
	Former record.Hash
	Hash   record.Hash

	users userFilter
}

// Last is the number of the last row.
func (h *Head) Last() uint64 { return h.First + h.Rows - 1 }

// MayHave reports whether the block can have rows of a user, by the record.ErasureOf it: false is
// certain, true is wrong for few blocks.
func (h *Head) MayHave(user record.Hash) bool { return h.users.has(user) }

// A Block is some rows of a chain, as they lie in a segment and travel to another node.
type Block struct {
	Head
	raw    []byte // all of it
	packed []byte // the rows, compressed
}

// Bytes is the encoding of b: what ParseBlock reads.
func (b *Block) Bytes() []byte { return b.raw }

// A block begins with a mark by which the next one is found behind damage; then the lengths of the
// filter and of the compressed rows, what Head has, the CRC-32C of those rows, the filter, and the
// CRC-32C of all before. Then come the rows.
const (
	blockMagic = "MCPB"
	hashBytes  = len(record.Hash{})
	fixedHead  = len(blockMagic) + 4 + 4 + 8 + 8 + 4 + 8 + 8 + 2*hashBytes + 4
	minHead    = fixedHead + minFilter + 4
	maxHead    = fixedHead + maxFilter + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var (
	packer   = must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false)))
	unpacker = must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxPlain)))
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // only wrong options get here, at program start
	}
	return v
}

// hash is what the first block of a chain follows: no chain can be taken for another one.
func (c Chain) hash() record.Hash {
	return sha256.Sum256(append([]byte("mcpraft audit "+c.Name+" "), c.Cluster[:]...))
}

// hasher begins the hash of a block; those of its rows follow, then Former.
func (h *Head) hasher() hash.Hash {
	s := sha256.New()
	var numbers [5 * 8]byte
	for i, n := range [...]uint64{h.Number, h.First, h.Rows, uint64(h.From), uint64(h.To)} {
		binary.BigEndian.PutUint64(numbers[8*i:], n)
	}
	s.Write(numbers[:])
	return s
}

// newBlock is the block behind former that has the encoded rows, which are not empty.
func newBlock(former Head, rows [][]byte) *Block {
	b := &Block{Head: Head{
		Number: former.Number + 1, First: former.First + former.Rows, Rows: uint64(len(rows)),
		From: math.MaxInt64, To: math.MinInt64, Former: former.Hash,
	}}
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
	var sum record.Hash // one for all, as it is given away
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

// pack makes the encoding of b from its head and its rows.
func (b *Block) pack(rows []byte) {
	start := fixedHead + len(b.users) + 4
	b.frame(packer.EncodeAll(rows, make([]byte, start, start+len(rows)/4)))
}

// frame makes raw, which is room for the head and then the packed rows, the encoding of b.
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

// headLength is how long the head is that data begins with; 0: none begins there. Less than
// minHead bytes may be the beginning of one, which counts as minHead.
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

// parseHead reads a head of that length, and says how many bytes of rows follow it, and their
// CRC-32C.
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

// ParseBlock reads the encoding of one block. It does not look at the rows: Check does.
func ParseBlock(raw []byte) (*Block, error) {
	start := headLength(raw)
	if start == 0 || start > len(raw) {
		return nil, damaged("a block does not begin like one")
	}
	h, packed, sum, ok := parseHead(raw[:start])
	if !ok {
		return nil, damaged("the head of a block does not decode")
	}
	b := &Block{Head: h, raw: raw, packed: raw[start:]}
	if int64(len(b.packed)) != packed {
		return nil, damaged("%v has %d bytes, want %d", b, len(b.packed), packed)
	}
	if crc32.Checksum(b.packed, castagnoli) != sum {
		return nil, damaged("%v was altered, or the disk has damaged it: its checksum is wrong", b)
	}
	return b, nil
}

func damaged(format string, args ...any) *fault.Error {
	return fault.New(fault.Integrity, format, args...)
}

// An entry of a block is an encoded row, or the hash of one that was erased.
type entry struct {
	row  []byte // nil: erased
	hash record.Hash
}

// append adds what lies in a block: the length and the row, or 0 and its hash.
func (e entry) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(e.row)))
	if e.row == nil {
		return append(b, e.hash[:]...)
	}
	return append(b, e.row...)
}

// sum is the hash of the row, also of one that was erased.
func (e *entry) sum() record.Hash {
	if e.row == nil {
		return e.hash
	}
	return hashOf(e.row)
}

func hashOf(row []byte) record.Hash { return sha256.Sum256(row) }

// plains are buffers for unpacked rows: a reader of a long log needs a few.
var plains = sync.Pool{New: func() any { return new([]byte) }}

// maxKept is how large a buffer may be that is kept for the next block.
const maxKept = 4 << 20

// entries are the rows of b as they lie there, without a look at their hashes. They are gone when
// the next one comes.
func (b *Block) entries() iter.Seq2[entry, error] {
	return func(yield func(entry, error) bool) {
		buf := plains.Get().(*[]byte)
		defer func() {
			if cap(*buf) <= maxKept {
				plains.Put(buf)
			}
		}()
		plain, err := unpacker.DecodeAll(b.packed, (*buf)[:0])
		if err != nil {
			yield(entry{}, damaged("%v cannot be unpacked: %w", b, err))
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
				yield(entry{}, damaged("%v has fewer rows than it says", b))
				return
			}
			if !yield(e, nil) {
				return
			}
		}
		if len(f.rest) > 0 {
			yield(entry{}, damaged("%v has more than its rows", b))
		}
	}
}

// Read lists the rows of b that are not erased. With like only those whose encoding it takes, by
// Peek or by what must stand in it: it can pass over most of them without their being decoded. What
// it gets it may not keep.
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

// Check reads all rows and compares their hashes with that of b. It counts those that were erased.
func (b *Block) Check() (erased uint64, err error) {
	users := newUserSet()
	defer users.release()
	s := b.hasher()
	var sum record.Hash // one for all, as it is given away
	number := b.First
	for e, err := range b.entries() {
		if err != nil {
			return erased, err
		}
		if e.row == nil {
			erased++
		} else {
			if f := (fields{rest: e.row}); f.uint() != number {
				return erased, damaged("row %d is not where it belongs, in %v", number, b)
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
		return erased, damaged("%v was altered: it has another hash than it says", b)
	}
	if b.users != users.filter() {
		return erased, damaged("%v was altered: who looks for a user is told that it has none of the rows", b)
	}
	return erased, nil
}

// follows reports why b cannot be the block behind former.
func (h *Head) follows(former *Head) error {
	switch {
	case h.Number != former.Number+1:
		return damaged("block %d follows block %d", h.Number, former.Number)
	case h.Former != former.Hash:
		return damaged("block %d does not follow the block %d that is there", h.Number, former.Number)
	case h.First != former.First+former.Rows:
		return damaged("block %d begins with row %d, want %d", h.Number, h.First, former.First+former.Rows)
	}
	return nil
}

// String names the block and its rows.
func (h *Head) String() string {
	if h.Rows == 1 {
		return fmt.Sprintf("block %d (row %d)", h.Number, h.First)
	}
	return fmt.Sprintf("block %d (rows %d to %d)", h.Number, h.First, h.Last())
}
