// Package bytecache provides a cache with a size limit in bytes, and scales the limits of a node's
// caches to its memory. Call [SetMemoryLimit] at startup.
package bytecache

import (
	"cmp"
	"sync"
	"sync/atomic"
)

const (
	fullMemory = 1536 << 20 // the memory limit from which caches have their full size
	entryBytes = 128        // overhead of an entry with a small key
)

var memory atomic.Int64

// SetMemoryLimit sets the memory limit of the process, for Scale.
func SetMemoryLimit(bytes int64) { memory.Store(min(max(bytes, fullMemory/4), fullMemory)) }

// Scale reduces the limit of a cache in proportion to a small memory limit, down to a quarter.
func Scale(limit int) int {
	return int(int64(limit) * cmp.Or(memory.Load(), fullMemory) / fullMemory)
}

// Strings estimates the memory that the strings use, including headers and the allocator's rounding.
func Strings(list ...string) int {
	bytes := 16 * cap(list)
	for _, s := range list {
		bytes += len(s) + len(s)/8
	}
	return bytes
}

// A Cache is a map that evicts entries that have not been read recently. It is safe for concurrent use,
// and starts no goroutines.
type Cache[K comparable, V any] struct {
	Limit int // in bytes, before Scale; set it before the first Put

	mu      sync.RWMutex
	entries map[K]*entry[V]
	bytes   int
}

type entry[V any] struct {
	value V
	bytes int
	used  atomic.Bool // read since the last eviction pass
}

// Get returns the value of k.
func (c *Cache[K, V]) Get(k K) (value V, ok bool) {
	c.mu.RLock()
	e := c.entries[k]
	c.mu.RUnlock()
	if e == nil {
		return value, false
	}
	if !e.used.Load() {
		e.used.Store(true)
	}
	return e.value, true
}

// Fits reports whether an entry of the given size can be cached.
func (c *Cache[K, V]) Fits(bytes int) bool { return bytes+entryBytes <= Scale(c.Limit) }

// Put caches v unless k is already present, and returns the value to use. bytes is the memory that k and
// v retain.
func (c *Cache[K, V]) Put(k K, v V, bytes int) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.entries[k]; old != nil {
		return old.value
	}
	bytes += entryBytes
	room := Scale(c.Limit) - bytes
	if room < 0 {
		return v
	}
	for c.bytes > room {
		for other, old := range c.entries { // the second pass can evict any entry
			if c.bytes <= room {
				break
			}
			if !old.used.Swap(false) {
				c.remove(other)
			}
		}
	}
	if c.entries == nil {
		c.entries = make(map[K]*entry[V])
	}
	c.entries[k] = &entry[V]{value: v, bytes: bytes}
	c.bytes += bytes
	return v
}

// Replace is like Put, but first removes the previous value. A concurrent Get can miss both values.
func (c *Cache[K, V]) Replace(k K, v V, bytes int) {
	c.Delete(k)
	c.Put(k, v, bytes)
}

// Delete removes k.
func (c *Cache[K, V]) Delete(k K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(k)
}

// DeleteFunc removes the values for which del returns true. del must not use c.
func (c *Cache[K, V]) DeleteFunc(del func(V) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, e := range c.entries {
		if del(e.value) {
			c.remove(k)
		}
	}
}

func (c *Cache[K, V]) remove(k K) {
	if e := c.entries[k]; e != nil {
		delete(c.entries, k)
		c.bytes -= e.bytes
	}
}

// Clear removes all entries.
func (c *Cache[K, V]) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries, c.bytes = nil, 0
}

// Len returns the number of entries.
func (c *Cache[K, V]) Len() int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.entries)
}
