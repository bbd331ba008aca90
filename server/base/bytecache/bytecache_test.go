package bytecache

import (
	"math"
	"testing"
)

func TestAFullCacheEvictsUnreadEntries(t *testing.T) {
	c := Cache[int, int]{Limit: 10 * (entryBytes + 1)}
	for i := range 110 {
		c.Get(3)
		c.Put(i, i, 1)
	}
	if _, ok := c.Get(3); !ok || c.Len() != 10 || c.bytes != c.Limit {
		t.Errorf("%d entries have %d bytes; the entry in use is cached: %v", c.Len(), c.bytes, ok)
	}
	if c.Put(-1, 70, c.Limit); c.Len() != 10 || c.bytes != c.Limit || c.Fits(c.Limit) {
		t.Errorf("%d bytes are cached after an entry that is too large", c.bytes)
	}
	if got := c.Put(3, 4, 1); got != 3 {
		t.Errorf("Put replaced a value with %d", got)
	}
	c.Replace(3, 4, c.Limit-entryBytes)
	if got, _ := c.Get(3); got != 4 || c.Len() != 1 {
		t.Errorf("after Replace, the value is %d, among %d entries", got, c.Len())
	}
	if c.DeleteFunc(func(v int) bool { return v == 4 }); c.bytes != 0 {
		t.Errorf("an empty cache has %d bytes", c.bytes)
	}
}

func TestLimitsScaleWithTheMemoryLimit(t *testing.T) {
	defer memory.Store(0)
	for limit, want := range map[int64]int{math.MaxInt64: 40, 1536 << 20: 40, 768 << 20: 20, 0: 10} {
		SetMemoryLimit(limit)
		c := Cache[int, int]{Limit: 40 * entryBytes}
		for i := range 100 {
			c.Put(i, i, 0)
		}
		if c.Len() != want {
			t.Errorf("%d entries at a memory limit of %d, want %d", c.Len(), limit, want)
		}
	}
}
