package trail

import (
	"encoding/binary"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Sealer has the data keys of a node. It may be called from any goroutine.
type Sealer interface {
	// Sealing reports whether new rows are to be sealed.
	Sealing() bool
	// Seal appends the sealed plaintext to dst; Open needs the same aad.
	Seal(dst, plaintext, aad []byte) ([]byte, error)
	Open(sealed, aad []byte) ([]byte, error)
	// Current reports whether Seal would use the key that sealed has.
	Current(sealed []byte) bool
}

// A Disk says how rows rest in the files of one node. Blocks are plain everywhere else: in memory, and on
// their way to another node, which has keys of its own.
type Disk struct {
	Keys Sealer // nil: nothing is sealed
}

// Plain is the Disk of a node that does not encrypt.
var Plain Disk

const (
	// sealedMark begins the packed rows of a sealed block, and a sealed row of a journal. Neither a
	// frame of zstd nor the number of a row begins with it.
	sealedMark = 0

	// maxSealing is more than sealing adds to either.
	maxSealing = 64

	// maxPacked bounds the packed rows of a block on the disk, which may be another block, sealed.
	maxPacked = maxPlain + maxHead + maxSealing
)

// anyUser is the filter of a sealed block: the real one would confirm a guess at a user.
const anyUser userFilter = "\xff\xff\xff\xff\xff\xff\xff\xff"

var journalAAD = []byte("audit row")

func blockAAD(h *Head) []byte {
	return append(binary.BigEndian.AppendUint64([]byte("audit block"), h.Number), h.Hash[:]...)
}

func isSealed(stored []byte) bool { return len(stored) > 0 && stored[0] == sealedMark }

func (d Disk) sealing() bool { return d.Keys != nil && d.Keys.Sealing() }

// stale reports whether packed rows, or a row of a journal, are not as new ones would be stored.
func (d Disk) stale(stored []byte) bool {
	if isSealed(stored) {
		return d.Keys == nil || !d.Keys.Current(stored[1:])
	}
	return d.sealing()
}

// store is b as it is written: sealed as a whole, in the place of the rows of a block with the same
// numbers, times and hashes. So all that finds its way by heads needs no key.
func (d Disk) store(b *Block) (*Block, error) {
	if !d.sealing() {
		return b, nil
	}
	outer := &Block{Head: b.Head}
	outer.users = anyUser
	start := fixedHead + len(anyUser) + 4
	raw, err := d.Keys.Seal(append(make([]byte, start, start+maxSealing+len(b.raw)), sealedMark), b.raw, blockAAD(&b.Head))
	if err != nil {
		return nil, err
	}
	outer.frame(raw)
	return outer, nil
}

// open undoes store.
func (d Disk) open(b *Block) (*Block, error) {
	if !isSealed(b.packed) {
		return b, nil
	}
	raw, err := d.unseal(b.packed, blockAAD(&b.Head), b)
	if err != nil {
		return nil, err
	}
	inner, err := ParseBlock(raw)
	if err != nil {
		return nil, err
	}
	head := inner.Head
	if head.users = anyUser; head != b.Head {
		return nil, damaged("%v was altered: it has another head than what is sealed in it", b)
	}
	return inner, nil
}

func (d Disk) unseal(stored, aad []byte, what any) ([]byte, error) {
	if d.Keys == nil {
		return nil, fault.New(fault.Forbidden, "%v is encrypted, and the data keys of its node are not at hand", what).
			WithHint("give the whole data directory, and the configuration of a node with --config")
	}
	plain, err := d.Keys.Open(stored[1:], aad)
	if err != nil {
		return nil, damaged("%v does not open: %v", what, err)
	}
	return plain, nil
}

// storeRow is an encoded row as a journal holds it.
func (d Disk) storeRow(row []byte) ([]byte, error) {
	if !d.sealing() {
		return row, nil
	}
	return d.Keys.Seal(append(make([]byte, 0, maxSealing+len(row)), sealedMark), row, journalAAD)
}

// openRow undoes storeRow.
func (d Disk) openRow(stored []byte) ([]byte, error) {
	if !isSealed(stored) {
		return stored, nil
	}
	return d.unseal(stored, journalAAD, "a row of a journal")
}
