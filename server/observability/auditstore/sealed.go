package auditstore

import (
	"encoding/binary"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Sealer encrypts and decrypts with a node's data keys. It must be safe for concurrent use.
type Sealer interface {
	// Sealing reports whether new events should be encrypted.
	Sealing() bool
	// Seal encrypts plaintext and appends the result to dst. Open requires the same aad.
	Seal(dst, plaintext, aad []byte) ([]byte, error)
	Open(sealed, aad []byte) ([]byte, error)
	// Current reports whether sealed is encrypted with the key that Seal would use.
	Current(sealed []byte) bool
}

// A Disk specifies how one node stores events on disk. Blocks are plaintext in memory and when they
// are passed to another node, which encrypts them with different keys.
type Disk struct {
	Keys Sealer // if nil, nothing is encrypted
}

// Plain is the Disk for a node without encryption.
var Plain Disk

const (
	// sealedMark is the first byte of an encrypted block payload or journal event. Neither a zstd
	// frame nor an event number can start with it.
	sealedMark = 0

	// maxSealing is an upper bound on the encryption overhead of a block or event.
	maxSealing = 64

	// maxPacked is the maximum size of a block's payload on disk, which may be a whole encrypted
	// block.
	maxPacked = maxPlain + maxHead + maxSealing
)

// anyUser is the filter of an encrypted block. It matches all users, because the real filter would
// let a reader confirm a guessed user name.
const anyUser userFilter = "\xff\xff\xff\xff\xff\xff\xff\xff"

var journalAAD = []byte("audit row")

func blockAAD(h *Head) []byte {
	return append(binary.BigEndian.AppendUint64([]byte("audit block"), h.Number), h.Hash[:]...)
}

func isSealed(stored []byte) bool { return len(stored) > 0 && stored[0] == sealedMark }

func (d Disk) sealing() bool { return d.Keys != nil && d.Keys.Sealing() }

// stale reports whether a block payload or journal event does not match the current encryption mode
// and key.
func (d Disk) stale(stored []byte) bool {
	if isSealed(stored) {
		return d.Keys == nil || !d.Keys.Current(stored[1:])
	}
	return d.sealing()
}

// store returns b in its on-disk form. With encryption, the whole block is encrypted and becomes
// the payload of an outer block with the same numbers, times and hashes. Code that reads only
// headers therefore needs no key.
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

// open reverses store.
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
		return nil, damaged("%v was altered: its header does not match the encrypted copy", b)
	}
	return inner, nil
}

func (d Disk) unseal(stored, aad []byte, what any) ([]byte, error) {
	if d.Keys == nil {
		return nil, fault.New(fault.Forbidden, "%v is encrypted, and the data keys of its node are unavailable", what).
			WithHint("specify the whole data directory, and pass a node's configuration with --config")
	}
	plain, err := d.Keys.Open(stored[1:], aad)
	if err != nil {
		return nil, damaged("cannot decrypt %v: %v", what, err)
	}
	return plain, nil
}

// storeRow returns an encoded event in the form in which a journal stores it.
func (d Disk) storeRow(row []byte) ([]byte, error) {
	if !d.sealing() {
		return row, nil
	}
	return d.Keys.Seal(append(make([]byte, 0, maxSealing+len(row)), sealedMark), row, journalAAD)
}

// openRow reverses storeRow.
func (d Disk) openRow(stored []byte) ([]byte, error) {
	if !isSealed(stored) {
		return stored, nil
	}
	return d.unseal(stored, journalAAD, "a journal event")
}
