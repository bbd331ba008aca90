package fsm

import (
	"github.com/cockroachdb/pebble/v2"
	"github.com/zeebo/xxh3"
)

// A keyFilter identifies keys that are definitely not in the state, so that a command that creates
// a record can skip the database lookup. On a busy node that lookup costs more than the rest of the
// command: each step through a memtable of tens of megabytes is a cache miss.
//
// It is a blocked Bloom filter in which each query touches one cache line. Keys are never removed,
// so a deleted key costs a read that finds nothing. The false positive rate is about one in a
// million at a million keys, and one in ten at ten million keys. Only apply uses the filter.
//
// Keys spread over all pages of the filter, so a small state has a set of hashes instead.
type keyFilter struct {
	few    map[uint64]struct{} // nil once there are blocks
	blocks []filterBlock
}

type filterBlock [8]uint64

const (
	filterBlockBits = 17 // 131,072 blocks of 64 bytes: 8 MiB
	filterProbes    = 4
	maxFewKeys      = 1 << 14
)

func newKeyFilter() *keyFilter {
	return &keyFilter{few: make(map[uint64]struct{})}
}

// isWriteOnly reports whether commands never read a table's keys, which is true of indexes and
// producer windows. All other tables, including new ones, are loaded into the filter. If a key were
// missing from the filter, this node alone would fail to find it.
func isWriteOnly(id tableID) bool {
	switch id {
	case tableSessionByUser, tableSessionByClient, tableSessionByState, tableSessionByOwner,
		tableIdempotencyByExpiry, tableWindow:
		return true
	}
	return false
}

// loadFilter builds a filter from the keys in r.
func loadFilter(r pebble.Reader) (*keyFilter, error) {
	f := newKeyFilter()
	for id := tableMeta + 1; id < tableLocal; id++ {
		if isWriteOnly(id) {
			continue
		}
		for kv, err := range scan(r, []byte{byte(id)}) {
			if err != nil {
				return nil, err
			}
			f.add(xxh3.Hash(kv.key))
		}
	}
	return f, nil
}

// add inserts a key, given its hash.
func (f *keyFilter) add(h uint64) {
	if f.blocks != nil {
		f.setBits(h)
		return
	}
	if f.few[h] = struct{}{}; len(f.few) > maxFewKeys {
		f.blocks = make([]filterBlock, 1<<filterBlockBits)
		for h := range f.few { // order: the bits are the same in any order
			f.setBits(h)
		}
		f.few = nil
	}
}

func (f *keyFilter) setBits(h uint64) {
	block := &f.blocks[h>>(64-filterBlockBits)]
	for range filterProbes {
		block[h&7] |= 1 << (h >> 3 & 63)
		h >>= 9
	}
}

// mayContain reports whether the key with hash h may have been added. There are no false negatives.
func (f *keyFilter) mayContain(h uint64) bool {
	if f.blocks == nil {
		_, ok := f.few[h]
		return ok
	}
	block := &f.blocks[h>>(64-filterBlockBits)]
	for range filterProbes {
		if block[h&7]&(1<<(h>>3&63)) == 0 {
			return false
		}
		h >>= 9
	}
	return true
}
