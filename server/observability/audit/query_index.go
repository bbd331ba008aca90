package audit

import (
	"hash/maphash"
	"io/fs"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// The memory limit of an index, and the bytes that count against it.
const (
	maxIndexBytes = 48 << 20
	entryBytes    = 6
	overheadBytes = 80 // per key and per batch
)

var indexSeed = maphash.MakeSeed()

// An index lets searches skip batches without decrypting and decompressing them. It finds a batch
// by the hash of its stored bytes, so outdated entries never apply to a rewritten or damaged batch.
// It is not stored on disk, where an earlier release would neither erase nor reseal it.
type index struct {
	mu       sync.Mutex
	free     int                      // bytes
	segments map[string]*segmentIndex // by path
}

// A segmentIndex is the part of an index for one file.
type segmentIndex struct {
	file     fs.FileInfo
	created  time.Time
	from     int64 // time of the first event
	prebuilt bool  // used only by Reader.Run

	// index.mu guards these fields. The maps are nil after an eviction, which is permanent.
	keys    []string // append-only
	numbers map[string]uint16
	batches map[uint64][]indexEntry
	bytes   int
}

// An indexEntry describes an event by two positions in segmentIndex.keys and the hash of an ID.
type indexEntry struct{ caller, operation, id uint16 }

func hashID(id string) uint16 { return uint16(maphash.String(indexSeed, id)) }

// of returns the index of a segment, which is empty at first.
func (x *index) of(span auditstore.Span) *segmentIndex {
	file, _ := os.Stat(span.Path) // after an error, prune removes the result
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.segments[span.Path] == nil {
		x.segments[span.Path] = &segmentIndex{
			file: file, created: time.Now(), from: span.First.From,
			numbers: make(map[string]uint16), batches: make(map[uint64][]indexEntry),
		}
	}
	return x.segments[span.Path]
}

// prune removes the segments that retention has removed, or that erasure or resealing has replaced.
// A file that is replaced twice can reuse its inode, so any modified file expires after an hour.
func (x *index) prune() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for path, s := range x.segments {
		file, _ := os.Stat(path)
		if !os.SameFile(file, s.file) || !file.ModTime().Equal(s.file.ModTime()) && time.Since(s.created) > time.Hour {
			x.evict(s)
			delete(x.segments, path)
		}
	}
}

func (x *index) evict(s *segmentIndex) {
	x.free += s.bytes
	s.keys, s.numbers, s.batches, s.bytes = nil, nil, nil, 0
}

func (x *index) evicted(s *segmentIndex) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return s.batches == nil
}

// charge counts bytes against the limit, and evicts the oldest segments, possibly s, to stay within
// it. If it evicted the least recently used, a search of a long log would never find an entry.
func (x *index) charge(s *segmentIndex, bytes int) {
	for s.bytes, x.free = s.bytes+bytes, x.free-bytes; x.free < 0; {
		oldest := s
		for _, other := range x.segments {
			if other.bytes > 0 && other.from < oldest.from {
				oldest = other
			}
		}
		x.evict(oldest)
	}
}

// accepts reports whether s can take any batch. The caller must hold index.mu.
func (s *segmentIndex) accepts() bool {
	return s.batches != nil && len(s.keys) < math.MaxUint16-3*auditstore.MaxBlockRows
}

// A blockReader returns a block of a batch.
type blockReader = func(auditstore.Spot) (*auditstore.Block, error)

// load returns the entries of a batch and their keys, after indexing the batch if necessary. ok is
// false if the batch is incomplete or damaged, or does not fit.
func (x *index) load(s *segmentIndex, b *auditstore.Batch, stored []byte, read blockReader) (entries []indexEntry, keys []string, ok bool) {
	sum := maphash.Bytes(indexSeed, stored)
	x.mu.Lock()
	defer x.mu.Unlock()
	if s.batches[sum] == nil && s.accepts() && stored != nil && b.Complete() {
		x.mu.Unlock()
		events, err := keysOfBatch(b, read)
		x.mu.Lock()
		if err == nil && s.batches[sum] == nil && s.accepts() {
			x.charge(s, s.add(sum, events))
		}
	}
	entries, ok = s.batches[sum]
	return entries, s.keys, ok
}

// add adds a batch and returns the memory that it takes.
func (s *segmentIndex) add(sum uint64, events []eventKeys) (bytes int) {
	number := func(key string) uint16 {
		n, ok := s.numbers[key]
		if !ok {
			n = uint16(len(s.keys))
			s.numbers[key], s.keys, bytes = n, append(s.keys, key), bytes+len(key)+overheadBytes
		}
		return n
	}
	entries := slices.Grow([]indexEntry{}, len(events)) // the capacity shows the size of the allocation
	for _, e := range events {
		entries = append(entries, indexEntry{number(e.caller), number(e.operation), hashID(e.id)})
	}
	s.batches[sum] = entries
	return bytes + cap(entries)*entryBytes + overheadBytes
}
