package cache

import (
	"cmp"
	"iter"

	"github.com/maypok86/otter/v2"

	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

// entryOverhead is the approximate memory use of an entry, excluding the text of its response.
const entryOverhead = 576

// syncExecutor is an otter executor that runs maintenance synchronously, so that otter starts no
// goroutines.
func syncExecutor(f func()) { f() }

// A boundedMap is an otter cache. Fields have this type because the compiler would otherwise
// instantiate otter's generic code again in every package that imports this package.
type boundedMap[V any] interface {
	GetIfPresent(key) (V, bool)
	Set(key, V) (V, bool)
	Invalidate(key) (V, bool)
	All() iter.Seq2[key, V]
}

// memory is the in-process level. A nil *memory caches nothing.
type memory struct{ entries boundedMap[*entry] }

func newMemory(bytes int64, maxSize int) *memory {
	// Each entry weighs at least bytes/maxSize, so one weight limit bounds both size and count.
	share := max(1, bytes/int64(cmp.Or(maxSize, defaults.CacheMaxSize)))
	unit := share/(1<<30) + 1 // weights are 32-bit
	return &memory{otter.Must(&otter.Options[key, *entry]{
		MaximumWeight: uint64(min(bytes/unit, share/unit*int64(cmp.Or(maxSize, defaults.CacheMaxSize)))), Executor: syncExecutor,
		Weigher: func(_ key, e *entry) uint32 {
			return uint32(max(share, int64(cap(e.response.Bytes())+entryOverhead)) / unit)
		},
	})}
}

func (m *memory) get(k key) *entry {
	if m == nil {
		return nil
	}
	e, _ := m.entries.GetIfPresent(k)
	return e
}

func (m *memory) put(k key, e *entry) {
	if m != nil {
		m.entries.Set(k, e)
	}
}

func (m *memory) remove(k key) {
	if m != nil {
		m.entries.Invalidate(k)
	}
}

func (m *memory) sweep(stays func(h *head, size int) bool) {
	if m == nil {
		return
	}
	for k, e := range m.entries.All() {
		if !stays(&e.head, len(e.result)) {
			m.entries.Invalidate(k)
		}
	}
}
